package plaincopy

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"
)

// archiveOf packs words: "dir/", "file=content", "link->target", and "name=>file" for a hard link.
func archiveOf(t *testing.T, words string) *bytes.Buffer {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for word := range strings.FieldsSeq(words) {
		h, content, is := tar.Header{Mode: 0o6555, Typeflag: tar.TypeDir}, "", false
		if h.Name, h.Linkname, is = strings.Cut(word, "->"); is {
			h.Typeflag = tar.TypeSymlink
		} else if h.Name, h.Linkname, is = strings.Cut(word, "=>"); is {
			h.Typeflag = tar.TypeLink
		} else if h.Name, content, is = strings.Cut(word, "="); is {
			h.Typeflag, h.Size = tar.TypeReg, int64(len(content))
		}
		check(t, w.WriteHeader(&h))
		fmt.Fprint(w, content)
	}
	check(t, w.Close())
	return &b
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// list returns the files in the working directory.
func list(t *testing.T) string {
	var words []string
	check(t, fs.WalkDir(os.DirFS("."), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			content, _ := os.ReadFile(name)
			words = append(words, name+"="+string(content))
			if info, _ := d.Info(); info.Mode()&(fs.ModeSetuid|fs.ModeSetgid) != 0 {
				t.Errorf("%s has the mode %s", name, info.Mode())
			}
		}
		return err
	}))
	return strings.Join(words, " ")
}

func TestMerge(t *testing.T) {
	// Before each copy there are mine/keep, the link old/in to mine, and the link old/file to mine/keep.
	for _, c := range []struct{ archive, from, to, want, failure string }{
		{"f=1", "f", "a", "a=1 mine/keep=0", ""},
		{"keep=1", "keep", "mine/keep", "mine/keep=1", ""},
		{"r/ r/d/ r/d/a=1 r/b=>r/d/a", "r", "a", "a/b=1 a/d/a=1 mine/keep=0", ""},
		{"./ ./a=1 ./mine/ ./mine/b=2", "", "", "a=1 mine/b=2 mine/keep=0", ""},
		{"/ /bin/ /bin/sh=1", "", "a", "a/bin/sh=1 mine/keep=0", ""},
		{"r/ r/file=1", "r", "old", "mine/keep=0 old/file=1", ""},
		{"r/ r/l->/etc r/z=1", "r", "a", "a/z=1 mine/keep=0", `lacks 1 file, such as "r/l"`},
		{"r/ r/l->../mine r/l/keep=1", "r", "a", "mine/keep=0", "lacks 2 files"},
		{"r/ r/in/keep=1", "r", "old", "mine/keep=0", "lacks 1 file"},
		{"r/ r/in/ r/in/keep=1", "r", "old", "mine/keep=0", "cannot replace"},
		{"r/ r/../mine/keep=1 mine/keep=1 rr=1", "r", "r", "mine/keep=0", "lacks 3 files"},
		{"r/ r/h=>mine/keep r/i=>r/file", "r", "old", "mine/keep=0", "lacks 2 files"},
		{"r=1", "r", "mine", "mine/keep=0", "cannot replace"},
		{"r/ r/a=1 r/a=2", "r", "a", "a/a=1 mine/keep=0", "lacks 1 file"}, // as a and A where case does not count
	} {
		t.Run(c.archive, func(t *testing.T) {
			t.Chdir(t.TempDir())
			check(t, os.Mkdir("mine", 0o755))
			check(t, os.Mkdir("old", 0o755))
			check(t, os.WriteFile("mine/keep", []byte("0"), 0o600))
			check(t, os.Symlink("../mine", "old/in"))
			check(t, os.Symlink("../mine/keep", "old/file"))
			_, err := Merge(t.Context(), ".", archiveOf(t, c.archive), c.from, c.to, func(int64) {})
			if (err == nil) != (c.failure == "") || !strings.Contains(fmt.Sprint(err), c.failure) {
				t.Errorf("the error is %v, want %q", err, c.failure)
			}
			if got := list(t); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestMergeFailsIfTheArchiveIsCutOff(t *testing.T) {
	for _, size := range []int{0, 512, 1024, 1025} {
		archive := archiveOf(t, "r/ r/a=123")
		archive.Truncate(size)
		if _, err := Merge(t.Context(), t.TempDir(), archive, "r", "r", func(int64) {}); err == nil {
			t.Errorf("no error after %d bytes", size)
		}
	}
}
