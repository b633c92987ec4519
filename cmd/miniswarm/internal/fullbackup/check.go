package fullbackup

import (
	"context"
	"io"

	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// Until returns a reader that fails when ctx ends, even while a read of in blocks. After that or Close, its goroutine
// ends with the next read of in, or with the process.
func Until(ctx context.Context, in io.Reader) io.ReadCloser {
	r, pipe := io.Pipe()
	stop := context.AfterFunc(ctx, func() { pipe.CloseWithError(ctx.Err()) })
	go func() {
		defer stop()
		_, err := io.Copy(pipe, in)
		pipe.CloseWithError(err)
	}()
	return r
}

// Check reads all of a backup. With the zero secret it reads only a plain one, and compares only checksums.
func Check(in io.Reader, secret backup.Secret) (Result, error) {
	reader, err := archive.NewReader(in, secret.Text())
	if err != nil {
		return Result{}, err
	}
	r := Result{Taken: reader.Index().Taken, LeftOut: reader.Index().LeftOut}
	for {
		part, err := reader.Next()
		switch {
		case err == io.EOF:
			end := reader.End()
			r.Volumes, r.VolumeTimes, r.LeftOut = reader.Volumes(), end.Taken, append(r.LeftOut, end.LeftOut...)
			r.Missing, r.Inconsistent = append(end.Missing, end.Unsaved...), end.Inconsistent
			return r, nil
		case err != nil:
			return Result{}, err
		case part.Blob != nil:
			r.ImageBytes += part.Blob.Size
		case part.State && secret.Text() != "":
			if r.Manifest, _, err = backup.Read(part, secret); err != nil {
				return Result{}, err
			}
		}
	}
}
