package projectfiles

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestPackDependsOnlyOnContent(t *testing.T) {
	pack := func(content string, at time.Time) []byte {
		dir := t.TempDir()
		file, link := filepath.Join(dir, "\xffrun"), filepath.Join(t.TempDir(), "link")
		var archive bytes.Buffer
		if err := errors.Join(
			os.Chmod(dir, 0o750), os.WriteFile(file, []byte(content), 0o600), os.Chmod(file, 0o755|os.ModeSetuid),
			os.Chtimes(file, at, at), os.Symlink("/etc/passwd", filepath.Join(dir, "out")), os.Symlink(dir, link),
			os.MkdirAll(filepath.Join(dir, ".git", at.String()), 0o700),
			syscall.Mkfifo(filepath.Join(dir, "fifo"), 0o600), Pack(&archive, link),
		); err != nil {
			t.Fatal(err)
		}
		return archive.Bytes()
	}
	first := pack("one", time.Unix(1, 0))
	if !bytes.Equal(first, pack("one", time.Unix(2, 0))) || bytes.Equal(first, pack("two", time.Unix(1, 0))) {
		t.Error("the archive depends on times or places, or not on content")
	}
	var entries []string
	for r := tar.NewReader(bytes.NewReader(first)); ; {
		h, err := r.Next()
		if err != nil {
			break
		}
		content, _ := io.ReadAll(r)
		entries = append(entries, fmt.Sprintf("%s %o %s%s", h.Name, h.Mode&0o7700, h.Linkname, content))
	}
	if got := strings.Join(entries, ","); got != "content 700 ,content/out 700 /etc/passwd,content/\xffrun 700 one" {
		t.Errorf("the archive has %q", got)
	}
}

func TestInspect(t *testing.T) {
	dir := t.TempDir()
	small, large := filepath.Join(dir, "small"), filepath.Join(dir, "large")
	deep := t.TempDir()
	if err := errors.Join(
		os.MkdirAll(deep+strings.Repeat("/d", MaxDepth+1), 0o700),
		os.WriteFile(small, []byte("abc"), 0o600), os.WriteFile(large, nil, 0o600), os.Truncate(large, MaxBytes+1),
	); err != nil {
		t.Fatal(err)
	}
	for source, want := range map[string]Local{
		small: {Kind: File, Bytes: 3}, large: {Kind: File, Err: ErrTooLarge}, dir: {Kind: Directory, Err: ErrTooLarge},
		t.TempDir(): {Kind: EmptyDirectory}, small + "/below": {}, dir + "/none": {}, os.DevNull: {Kind: Other},
		deep: {Kind: Directory, Err: errTooDeep}, deep + "/d": {Kind: Directory, Placeholders: true},
	} {
		if got := Inspect(source, true); got != want {
			t.Errorf("%s: got %+v, want %+v", source, got, want)
		}
	}
}

func TestAFreshCheckoutHasOnlyPlaceholders(t *testing.T) {
	dir := t.TempDir()
	for _, file := range []string{".gitkeep", "thumbs/.gitignore", "thumbs/cat.png"} {
		path := filepath.Join(dir, file)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o644)); err != nil {
			t.Fatal(err)
		}
		if got := Inspect(dir, true); got.Placeholders == (file == "thumbs/cat.png") {
			t.Errorf("with %s: %+v", file, got)
		}
	}
}
