// Package textfile decodes the text files that users write. Editors and shells on Windows add a byte order mark, or
// write UTF-16. Backup keys do not pass through it, because their bytes are the key.
package textfile

import (
	"bytes"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader returns the text of r in UTF-8, without its byte order mark. Text without a mark stays as it is.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// Decode is [NewReader] for text in memory.
func Decode(data []byte) []byte {
	text, _ := io.ReadAll(NewReader(bytes.NewReader(data))) // invalid UTF-16 becomes U+FFFD, so nothing fails
	return text
}
