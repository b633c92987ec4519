package implicitstore

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
)

// copySparse copies up to size bytes to an empty file, and leaves holes for zeros. Some databases map files that are
// larger than the disk.
func copySparse(ctx context.Context, to, from *os.File, size int64) error {
	buffer := make([]byte, min(size, 128<<10))
	var offset int64
	for offset < size {
		if err := ctx.Err(); err != nil {
			return err
		}
		n, err := from.Read(buffer[:min(int64(len(buffer)), size-offset)])
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil && bytes.Count(buffer[:n], []byte{0}) < n {
			_, err = to.WriteAt(buffer[:n], offset)
		}
		if err != nil {
			return err
		}
		offset += int64(n)
	}
	return to.Truncate(offset)
}
