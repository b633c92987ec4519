package projectfiles

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWhatEachSystemSends(t *testing.T) {
	dir := t.TempDir()
	err := errors.Join(os.Chmod(dir, 0o700), os.Symlink(`sub\conf`, filepath.Join(dir, "link")))
	for name, text := range map[string]string{".DS_Store": "", "conf": "#", "elf": "\x7fELF", "run": "#!/bin/sh\r\n"} {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	for system, want := range map[string]string{
		"linux":   `700 /.DS_Store 600 /conf 600 # /elf 600 ELF /link 777 sub\conf /run 600 #!/bin/sh`,
		"darwin":  `700 /conf 600 # /elf 600 ELF /link 777 sub\conf /run 600 #!/bin/sh`,
		"windows": `755 /.DS_Store 644 /conf 644 # /elf 755 ELF /link 777 sub/conf /run 755 #!/bin/sh`,
	} {
		var words []string
		err := walk(system, dir, nil, func(h *tar.Header, r io.Reader) (err error) {
			var text []byte
			if r != nil {
				text, err = io.ReadAll(r)
			}
			line := fmt.Sprintf("%s %o %s%s", h.Name[len(Root):], h.Mode, h.Linkname, text)
			words = append(words, strings.Fields(strings.ReplaceAll(line, "\x7f", ""))...)
			return err
		})
		if got := strings.Join(words, " "); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", system, got, err, want)
		}
	}
}
