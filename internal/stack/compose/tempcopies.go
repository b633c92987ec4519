package compose

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// copies are temporary files that stand in for included and extended files, which compose-go reads only from the disk.
// They are written only if such a file has a short form, or variables that compose-go would read in another way.
type copies struct {
	needed    bool
	redirects []func() // each makes one include or extends name the copies
	dir       string
	files     map[string]copiedFile // by the path of the copy
}

// copiedFile is a Compose file, or else a file of variables.
type copiedFile struct {
	docs []*document
	vars map[string]string
}

// add returns the path of a copy. A Compose file has one copy, however many services extend it.
func (c *copies) add(f copiedFile) string {
	path := filepath.Join(c.dir, fmt.Sprintf("%p-%p", f.docs, f.vars))
	c.files[path] = f
	return path
}

var inDoubleQuotes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", "$$")

func (c *copies) write() (err error) {
	if c.dir, err = os.MkdirTemp("", "miniswarm-compose-"); err != nil {
		return err
	}
	c.files = make(map[string]copiedFile)
	for _, redirect := range c.redirects {
		redirect()
	}
	for path, f := range c.files {
		var text []byte
		if f.docs != nil {
			text, err = encodeDocuments(f.docs)
		}
		for name, value := range f.vars {
			text = fmt.Appendf(text, "%s=\"%s\"\n", name, inDoubleQuotes.Replace(value))
		}
		if err := errors.Join(err, os.WriteFile(path, text, 0o600)); err != nil {
			return err
		}
	}
	return nil
}

// Accept, Load and Dir implement loader.ResourceLoader, so that paths in a copy stay relative to its original.

func (c *copies) Accept(path string) bool                             { return c.files[path].docs != nil }
func (c *copies) Load(_ context.Context, path string) (string, error) { return path, nil }
func (c *copies) Dir(path string) string                              { return c.files[path].docs[0].dir }
