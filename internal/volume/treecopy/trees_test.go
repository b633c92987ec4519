package treecopy

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tmpfs returns a small file system of the test's own. Syncing it does not wait for the machine's other work.
func tmpfs(t testing.TB, options string) string {
	t.Helper()
	need.Root(t)
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, options); err != nil {
		t.Skipf("cannot mount a tmpfs: %v", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, 0); err != nil {
			unix.Unmount(dir, unix.MNT_DETACH)
			t.Errorf("a file was left open: %v", err)
		}
	})
	if unix.Setxattr(dir, "user.test", nil, 0) != nil {
		t.Skip("tmpfs has no user attributes before Linux 6.6")
	}
	return dir
}

func subdir(t testing.TB, parent string) string {
	t.Helper()
	dir, err := os.MkdirTemp(parent, "")
	must(t, err)
	return dir
}

func shell(t testing.TB, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// listing describes a tree without the code under test.
func listing(t testing.TB, dir string) map[string]string {
	t.Helper()
	all, firstNames := map[string]string{}, map[uint64]string{}
	must(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		must(t, err)
		st, name := info.Sys().(*syscall.Stat_t), "."+path[len(dir):]
		if firstNames[st.Ino] == "" {
			firstNames[st.Ino] = name
		}
		link, _ := os.Readlink(path)
		text := fmt.Sprintf("%o %d:%d %d %v link=%q first=%q",
			st.Mode, st.Uid, st.Gid, st.Rdev, st.Mtim, link, firstNames[st.Ino])
		if info.Mode().IsRegular() {
			data, err := os.ReadFile(path)
			must(t, err)
			text += fmt.Sprintf(" %d %x", len(data), sha256.Sum256(data))
		}
		all[name] = text
		names, value := make([]byte, 512), make([]byte, 512)
		n, err := unix.Llistxattr(path, names)
		must(t, err)
		for attribute := range strings.FieldsFuncSeq(string(names[:n]), func(r rune) bool { return r == 0 }) {
			n, err := unix.Lgetxattr(path, attribute, value)
			must(t, err)
			all[name+" "+attribute] = fmt.Sprintf("%q", value[:n])
		}
		return nil
	}))
	return all
}

func wantEqual(t testing.TB, source, target string) {
	t.Helper()
	if diff := cmp.Diff(listing(t, source), listing(t, target)); diff != "" {
		t.Fatalf("the trees differ (-source +target):\n%s", diff)
	}
}

func noise(r *rand.Rand, size int) []byte {
	b := make([]byte, size)
	rand.NewChaCha8([32]byte{byte(r.Int()), byte(r.Int()), byte(r.Int())}).Read(b)
	return b
}

// filler returns bytes that do not compress.
//
// No new seeds: their values do not matter.
func filler(size int) []byte { return noise(seeded(1), size) }

func seeded(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0)) }

// anACL gives the user 1234 the right to read and write.
const anACL = "\x02\x00\x00\x00" + "\x01\x00\x07\x00\xff\xff\xff\xff" + "\x02\x00\x06\x00\xd2\x04\x00\x00" +
	"\x04\x00\x04\x00\xff\xff\xff\xff" + "\x10\x00\x06\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"

// mutate makes random changes. Few names make them meet, and a change that is impossible is left out.
func mutate(r *rand.Rand, dir string, changes int) {
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	fresh := func(parent string) string {
		return filepath.Join(parent, pick("a", "a.b", "a b", "b", "\xff\n", strings.Repeat("long", 30)))
	}
	for range changes {
		var all, dirs, files []string
		filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if all = append(all, path); d.IsDir() {
				dirs = append(dirs, path)
			} else if d.Type().IsRegular() {
				files = append(files, path)
			}
			return nil
		})
		name, old, file := fresh(pick(dirs...)), pick(all...), pick(append(files, "")...)
		kind := r.IntN(20)
		if kind < 9 && old != name {
			os.RemoveAll(name)
		}
		switch kind {
		case 0, 1:
			os.Mkdir(name, 0o755)
		case 2, 3, 4:
			if f, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644); err == nil {
				f.Write(noise(r, r.IntN(1<<r.IntN(20))))
				f.Close()
			}
		case 5:
			os.Symlink(pick("a", "../b", "/nowhere", "\xfe"), name)
		case 6, 7:
			os.Link(old, name)
		case 8:
			unix.Mknod(name, []uint32{unix.S_IFIFO, unix.S_IFCHR}[r.IntN(2)]|0o640, int(unix.Mkdev(1, 3)))
		case 9:
			os.Rename(old, name)
		case 10:
			if old != dir {
				os.RemoveAll(old)
			}
		case 11, 12, 13: // a write that restores the file's time
			if f, err := os.OpenFile(file, os.O_WRONLY, 0); err == nil {
				info, _ := f.Stat()
				data := noise(r, r.IntN(1<<r.IntN(17)))
				if kind == 13 {
					data = make([]byte, 3*blockSize)
				}
				f.WriteAt(data, r.Int64N(info.Size()+1)+int64(r.IntN(5)/4*2*chunkSize))
				f.Close()
				os.Chtimes(file, info.ModTime(), info.ModTime())
			}
		case 14:
			os.Truncate(file, r.Int64N(1<<r.IntN(21)))
		case 15:
			os.Lchown(old, r.IntN(3)*1_500_000, r.IntN(3))
		case 16:
			unix.Chmod(pick(append(files, dirs...)...), r.Uint32N(0o10000))
		case 17:
			at := unix.NsecToTimespec(r.Int64N(4e18))
			unix.UtimesNanoAt(unix.AT_FDCWD, old, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
		case 18:
			if attribute := pick("user.a", "user.b=%3D", "trusted.c"); unix.Lremovexattr(old, attribute) != nil {
				unix.Lsetxattr(old, attribute, noise(r, r.IntN(3)*10), 0)
			}
		case 19:
			if attribute := pick(accessACL, defaultACL); r.IntN(3) == 0 {
				unix.Lremovexattr(old, attribute)
			} else {
				unix.Lsetxattr(old, attribute, []byte(anACL), 0)
			}
		}
	}
}

func allocated(t testing.TB, path string) int64 {
	t.Helper()
	var st unix.Stat_t
	must(t, unix.Stat(path, &st))
	return st.Blocks * 512
}
