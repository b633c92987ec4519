package daemonclient

import (
	"compress/gzip"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestCompressPassesBytesAndErrorsOn(t *testing.T) {
	text := strings.Repeat("layer", 100_000)
	for _, end := range []error{io.EOF, io.ErrNoProgress} {
		z, err := gzip.NewReader(compress(io.MultiReader(strings.NewReader(text), iotest.ErrReader(end))))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(z); string(got) != text || (err == nil) != errors.Is(end, io.EOF) {
			t.Errorf("after %v: %d bytes, %v", end, len(got), err)
		}
	}
}
