package fullbackup

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

func TestABackupCanBeStoppedWhileItsReaderStalls(t *testing.T) {
	for _, kind := range []string{"standard output", "named pipe", "command"} {
		t.Run(kind, func(t *testing.T) {
			name := filepath.Join(t.TempDir(), "pipe")
			if err := syscall.Mkfifo(name, 0o600); err != nil {
				t.Fatal(err)
			}
			pipe, err := os.OpenFile(name, os.O_RDWR, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer pipe.Close()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			dest, err := openDestination(ctx, map[string]Options{
				"standard output": {File: "-", Stdout: pipe}, "named pipe": {File: name}, "command": {Command: "cat > " + name},
			}[kind])
			if err != nil {
				t.Fatal(err)
			}
			defer dest.discard()
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				for err := error(nil); err == nil; {
					_, err = dest.Write(make([]byte, 4<<20))
				}
			}()
			if _, err := io.ReadFull(pipe, make([]byte, 1)); err != nil {
				t.Fatal(err)
			}
			stop()
			select {
			case <-ended:
			case <-time.After(30 * time.Second):
				t.Error("the write still waits")
			}
		})
	}
}
