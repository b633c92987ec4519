// Package inputfile reads the files that people write: Compose files, env files and scenarios. A short file can
// expand to gigabytes, so each step is counted in a [Budget] before it is done. Mistakes are named with their line.
package inputfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/miniswarm/miniswarm/internal/base/textfile"
)

// The limits of one file. A stack of 2,000 services has 1 MiB and 30,000 lines.
const (
	MaxBytes = 8 << 20
	maxLines = 500_000
)

// Error is a mistake in a file.
type Error struct {
	Line int // 0 if the line is unknown
	Text string
	// IsLimit is set if the file is too large, in any way.
	IsLimit bool
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return e.Text
	}
	return fmt.Sprintf("line %d: %s", e.Line, e.Text)
}

func limitError(line int, format string, args ...any) *Error {
	return &Error{Line: line, Text: fmt.Sprintf(format, args...), IsLimit: true}
}

// Read returns all of r, or else just enough for [CheckSize] to refuse it.
func Read(r io.Reader) ([]byte, error) { return io.ReadAll(io.LimitReader(r, MaxBytes+1)) }

// ReadFile is [Read] for a path.
func ReadFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return Read(f)
}

// CheckSize refuses a file that is too large.
func CheckSize(data []byte) error {
	if len(data) <= MaxBytes {
		return nil
	}
	line := 1 + bytes.Count(data[:MaxBytes], []byte("\n"))
	return limitError(line, "the file is larger than the limit of %d MiB", MaxBytes>>20)
}

// Text returns the text of a file in UTF-8, without a byte-order mark and with the line ends of Unix.
func Text(data []byte) (string, error) {
	if err := CheckSize(data); err != nil {
		return "", err
	}
	decoded := textfile.Decode(data)
	text, number := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(decoded)), 0
	for line := range strings.Lines(text) {
		if number++; number > maxLines {
			return "", limitError(number, "the file is longer than the limit of %d lines", maxLines)
		}
		if strings.Contains(line, "\x00") || !utf8.ValidString(line) && !IsComment(line) {
			return "", &Error{Line: number, Text: "the text is not UTF-8: save the file as UTF-8"}
		}
	}
	return text, nil
}

// IsComment reports whether a line has only a comment.
func IsComment(line string) bool { return strings.HasPrefix(strings.TrimSpace(line), "#") }
