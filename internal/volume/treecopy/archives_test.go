package treecopy

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

func export(t testing.TB, dir string) []byte {
	t.Helper()
	var archive bytes.Buffer
	_, err := Export(t.Context(), dir, &archive, nil, nil)
	must(t, err)
	return archive.Bytes()
}

func unpack(t testing.TB, dir string, archive []byte, keepOutsideLinks bool) error {
	_, err := Import(t.Context(), dir, bytes.NewReader(archive), ImportOptions{KeepOutsideLinks: keepOutsideLinks})
	return err
}

func TestRandomTreesSurviveArchives(t *testing.T) {
	need.Root(t, "tar")
	fast := tmpfs(t, "")
	for _, seed := range testseed.Range(t, 10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			from, ours, theirs, back := subdir(t, fast), subdir(t, fast), subdir(t, fast), subdir(t, fast)
			mutate(seeded(seed), from, 120)
			archive := export(t, from)
			must(t, unpack(t, ours, archive, true))
			wantEqual(t, from, ours)

			must(t, os.WriteFile(fast+"/ours.tar", archive, 0o600))
			shell(t, theirs, "tar --xattrs --xattrs-include='*' --acls --delay-directory-restore -xpf ../ours.tar")
			wantEqual(t, from, theirs)

			shell(t, from, `find . \( -type c -o -type p \) -links +1 -delete`) // GNU tar would not record these links
			shell(t, from, "tar --xattrs --acls --sparse -cf ../theirs.tar .")
			archive, err := os.ReadFile(fast + "/theirs.tar")
			must(t, err)
			must(t, unpack(t, back, archive, true))
			wantEqual(t, from, back)
		})
	}
}

func TestArchivesKeepHoles(t *testing.T) {
	need.Root(t, "tar", "bsdtar")
	fast := tmpfs(t, "")
	from := subdir(t, fast)
	shell(t, from, "truncate -s 9M empty ends; printf x | dd of=ends bs=1 seek=5M conv=notrunc")
	shell(t, from, "echo x >>begins; truncate -s 3M begins")
	archive := export(t, from)
	if len(archive) > 32<<10 {
		t.Errorf("the archive has %d bytes", len(archive))
	}
	must(t, os.WriteFile(fast+"/a.tar", archive, 0o600))
	for _, program := range []string{"tar", "bsdtar", ""} {
		to := subdir(t, fast)
		if program == "" {
			must(t, unpack(t, to, archive, false))
		} else {
			shell(t, to, program+" -xpf ../a.tar")
		}
		shell(t, to, "diff -r . "+from)
		size := allocated(t, to+"/empty") + allocated(t, to+"/ends") + allocated(t, to+"/begins")
		if size != 2*pageSize {
			t.Errorf("%q: the files take %d bytes", program, size)
		}
	}
}

func TestFileWithVeryManyHolesCanBeImported(t *testing.T) {
	f, err := os.Create(tmpfs(t, "") + "/file")
	must(t, err)
	defer f.Close()
	for i := range int64(maxExtents + 10) {
		_, err := f.WriteAt([]byte{1}, 1<<50+i/2*(1<<30)+i%2*2*pageSize)
		must(t, err)
	}
	n := &node{place: place{fd: int(f.Fd())}}
	must(t, unix.Fstat(n.fd, &n.stat))
	extents := n.extents()
	size := len(makeSparse(&tar.Header{Name: "./", PAXRecords: map[string]string{}}, extents))
	if size > 1<<20 || len(extents) != maxExtents/2+5 {
		t.Errorf("the map has %d extents and %d bytes", len(extents), size)
	}
}

func TestArchivesAsPeopleMakeThem(t *testing.T) {
	need.Root(t, "tar", "bsdtar", "gzip")
	fast := tmpfs(t, "")
	from := subdir(t, fast)
	shell(t, from, `mkdir -p d/e; echo 1 >d/e/f; ln d/e/f hard; ln -s ../hard d/soft; truncate -s 2M sparse
		echo 2 >>sparse; chown 70:71 d/e/f; chmod 4750 d/e/f; chmod 1777 d
		find . -exec touch -h -d 2020-01-01 {} +`)
	must(t, unix.Setxattr(from+"/sparse", accessACL, []byte(anACL), 0))
	must(t, unix.Setxattr(from+"/d", defaultACL, []byte(anACL), 0))
	files := []string{"./d/e/f", "./hard", "./d/soft", "./sparse"}
	withDirs := append([]string{"./d", "./d/e"}, files...)
	all := append([]string{".", "./sparse " + accessACL, "./d " + defaultACL}, withDirs...)
	for command, kept := range map[string][]string{
		"tar -c .": withDirs, "tar -cS *": withDirs, "tar -cz .": withDirs,
		"tar -c . | split -b 1M --filter=gzip": withDirs,
		"tar -c --format=ustar .":              withDirs, "tar -c --format=v7 .": withDirs,
		"tar -c -V label . hard": withDirs,
		"tar -c --acls -S .":     all, "tar -c --acls -S --sparse-version=0.1 .": all, "bsdtar -cf - --format=pax .": all,
		"bsdtar -czf - .": all, "find . ! -type d | tar -c -T -": files, "tar -c -g ../snapshot .": withDirs,
		"find . -depth | tar -c --acls --no-recursion -T -": all,
	} {
		to := subdir(t, fast)
		if err := unpack(t, to, []byte(shell(t, from, command+" 2>/dev/null")), false); err != nil {
			t.Errorf("%s: %v", command, err)
			continue
		}
		want, got := listing(t, from), listing(t, to)
		for _, name := range kept {
			if got[name] != want[name] {
				t.Errorf("%s: %s is %s, want %s", command, name, got[name], want[name])
			}
		}
	}
}

// archiveOf makes entries from "name", "name -> symlink" and "name => hard link".
func archiveOf(t testing.TB, entries ...string) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, text := range entries {
		h := &tar.Header{Name: text, Mode: 0o644, Uid: os.Getuid(), Gid: os.Getgid()}
		h.ModTime, h.Format = time.Unix(1, 1), tar.FormatPAX
		if fields := strings.Fields(text); len(fields) == 3 {
			h.Name, h.Linkname = fields[0], fields[2]
			h.Typeflag = map[string]byte{"->": tar.TypeSymlink, "=>": tar.TypeLink}[fields[1]]
		} else {
			h.Size = 4
		}
		must(t, w.WriteHeader(h))
		w.Write([]byte("data")[:h.Size])
	}
	must(t, w.Close())
	return b.Bytes()
}

var outsideCases = []struct {
	entries []string
	refused string
	symlink bool
}{
	{[]string{"../neighbor"}, "../neighbor", false},
	{[]string{"a/../../neighbor"}, "a/../../neighbor", false},
	{[]string{"/nowhere/file"}, "/nowhere/file", false},
	{[]string{"h => ../neighbor"}, "h", false},
	{[]string{"l -> ..", "l/neighbor"}, "l/neighbor", false},
	{[]string{"l -> ..", "h => l/neighbor"}, "h", false},
	{[]string{"l -> /nowhere/python"}, "l", true},
	{[]string{"d/l -> ../../neighbor"}, "d/l", true},
	{[]string{"l -> missing/../../neighbor"}, "l", true},
	{[]string{"l -> here/../neighbor", "here -> ."}, "l", true},
	{[]string{"l -> " + strings.Repeat("h/", 12) + "../neighbor", "h -> ."}, "l", true},
	{[]string{"d/l -> ../neighbor", "h => d/l"}, "h", true},
	{[]string{"l -> ../neighbor", "l"}, "", false},
	{[]string{"d/l -> ../f", "f", "d/root -> ..", "dangling -> d/x", "loop -> loop", "f => f"}, "", false},
}

func TestArchivesThatLeadOutsideAreRefused(t *testing.T) {
	for _, c := range outsideCases {
		for _, keep := range []bool{false, true} {
			dir := confinedDir(t, t.TempDir())
			err := unpack(t, dir, archiveOf(t, c.entries...), keep)
			outside, _ := errors.AsType[*OutsideError](err)
			if c.refused == "" || keep && c.symlink {
				if err != nil {
					t.Errorf("%q, keep %v: %v", c.entries, keep, err)
				}
				stats, err := Export(t.Context(), dir, io.Discard, nil, nil)
				if err != nil || stats.OutsideLinks > 0 != c.symlink {
					t.Errorf("%q: the export counts %d outside links: %v", c.entries, stats.OutsideLinks, err)
				}
			} else if outside == nil || outside.Entry != c.refused || outside.Symlink != c.symlink {
				t.Errorf("%q, keep %v: got %v", c.entries, keep, err)
			}
		}
	}
}

func TestTruncatedArchivesAreRefused(t *testing.T) {
	fast := tmpfs(t, "")
	plain := archiveOf(t, "a", "d/b", "l -> a")
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	w.Write(plain)
	w.Close()
	for step, archive := range map[int][]byte{tarBlock / 4: plain, 1: compressed.Bytes()} {
		for size := 0; size < len(archive); size += step {
			if err := unpack(t, subdir(t, fast), archive[:size], false); !errors.Is(err, ErrTruncated) {
				t.Errorf("%d of %d bytes: got %v", size, len(archive), err)
			}
		}
		must(t, unpack(t, subdir(t, fast), archive, false))
	}
}

func TestOtherFormatsAreNamed(t *testing.T) {
	for start, want := range map[string]string{
		"\x28\xb5\x2f\xfd": "zstd", "\xfd7zXZ\x00": "xz", "PK\x03\x04": "zip", "\x1f\x8b": "damaged", "BZh": "bzip2",
		"SELECT": "not a tar",
	} {
		err := unpack(t, t.TempDir(), []byte(start+strings.Repeat("x", 1000)), false)
		if !errors.Is(err, ErrFormat) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v", start, err)
		}
	}
}

// Go's reader ends at two blocks of zeros, whatever follows.
func TestAnEarlyEndIsRefused(t *testing.T) {
	one, padding := string(archiveOf(t, "a")), strings.Repeat("\x00", 17*tarBlock)
	for name, c := range map[string]struct{ input, want string }{
		"the output of a tar that failed": {padding, "no files"},
		"a disk image":                    {padding + "\x53\xef", "no files"},
		"joined archives":                 {one + one, "another"},
		"joined archives with padding":    {one + padding + one, "another"},
	} {
		err := unpack(t, t.TempDir(), []byte(c.input), false)
		if !errors.Is(err, ErrFormat) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	must(t, unpack(t, t.TempDir(), []byte(one+padding+"a signature"), false))
	must(t, unpack(t, t.TempDir(), export(t, t.TempDir()), false))
}

func FuzzImport(f *testing.F) {
	fast := tmpfs(f, "size=16m")
	for _, c := range outsideCases {
		f.Add(archiveOf(f, c.entries...))
	}
	whole := archiveOf(f, "a", "d/b", "hard => a", "soft -> d/b")
	f.Add(whole)
	f.Add(whole[:bytes.Index(whole, []byte("data"))+2])
	f.Fuzz(func(t *testing.T, archive []byte) {
		dir := confinedDir(t, fast)
		// The bound ends the reading of a huge sparse file.
		if _, err := Import(crashAt(t, 1000), dir, bytes.NewReader(archive), ImportOptions{}); err == nil {
			wantFilesOf(t, archive, dir)
			again := confinedDir(t, fast)
			must(t, unpack(t, again, export(t, dir), false))
			wantEqual(t, dir, again)
		}
	})
}

func FuzzACL(f *testing.F) {
	f.Add(formatACL(anACL))
	f.Add("user::rw-\ngroup:staff:r-x:50\t#effective:r--\nmask::r--\n")
	f.Fuzz(func(t *testing.T, text string) {
		if attribute, err := parseACL(text); err == nil {
			if again, err := parseACL(formatACL(attribute)); err != nil || len(again) != len(attribute) {
				t.Errorf("%q became %q: %v", attribute, again, err)
			}
		}
	})
}

// wantFilesOf checks that archive/tar can read all of an archive, and that dir has the same regular files.
func wantFilesOf(t *testing.T, archive []byte, dir string) {
	sum := func(r io.Reader) string {
		hash := sha256.New()
		_, err := io.Copy(hash, r)
		must(t, err)
		return string(hash.Sum(nil))
	}
	plain, err := decompress(bufio.NewReader(bytes.NewReader(archive)))
	must(t, err)
	sums, r := map[string]string{}, tar.NewReader(plain)
	for h, err := r.Next(); err != io.EOF; h, err = r.Next() {
		must(t, err)
		name := path.Join(dir, h.Name)
		maps.DeleteFunc(sums, func(earlier, _ string) bool { // this entry may replace it
			return strings.HasPrefix(earlier+"/", name+"/") || strings.HasPrefix(name, earlier+"/")
		})
		if h.Typeflag == tar.TypeReg {
			sums[name] = sum(r)
		}
	}
	for name, want := range sums {
		file, err := os.Open(name)
		must(t, err)
		if sum(file) != want {
			t.Errorf("%s differs from the file in the archive", name)
		}
		file.Close()
	}
}
