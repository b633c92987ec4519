package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// countAndServe serves, and writes a growing number to the beginning of the files a, big and z, in that order. At any
// one moment, a has the number of z or the next one.
func countAndServe(dir string) error {
	var files []*os.File
	for _, name := range []string{"a", "big", "z"} {
		f, err := os.Create(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		files = append(files, f)
	}
	for range 64 {
		if _, err := files[1].Write(bytes.Repeat([]byte("x"), 1<<20)); err != nil {
			return err
		}
	}
	go func() {
		for n := 0; ; n++ {
			for _, f := range files {
				_, _ = f.WriteAt(fmt.Appendf(nil, "%12d\n", n), 0) // the test finds a number that does not grow
				time.Sleep(2 * time.Millisecond)
			}
		}
	}()
	return serve()
}
