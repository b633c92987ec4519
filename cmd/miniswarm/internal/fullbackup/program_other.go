//go:build !unix

package fullbackup

import (
	"context"
	"errors"
	"io"
)

func startProgram(context.Context, string, io.Writer, io.Writer) (destination, error) {
	return nil, errors.New("--to-command needs Linux or macOS; name a FILE, or run the command on a manager")
}
