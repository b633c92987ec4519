package archive

import (
	"archive/tar"
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

const testKey = "a passphrase"

var longName = strings.Repeat("d", 90) + "/" + strings.Repeat("f", 90)

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// export returns the archive of a volume with every kind of name that has to be moved.
func export(t testing.TB) []byte {
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	must(t, os.Mkdir(in(filepath.Dir(longName)), 0o750), os.WriteFile(in(longName), []byte("long"), 0o640),
		os.WriteFile(in("a"), []byte("text"), 0o600), os.Link(in("a"), in("b")), os.Link(in(longName), in("z")),
		os.Symlink("./a", in("link")), os.WriteFile(in("sparse"), []byte("x"), 0o600), os.Truncate(in("sparse"), 1<<20))
	_ = unix.Setxattr(in("a"), "user.note", []byte("a\nb"), 0) // not every file system has them
	var out bytes.Buffer
	_, err := treecopy.Export(t.Context(), dir, &out, nil, nil)
	must(t, err)
	return out.Bytes()
}

func write(t testing.TB, volume []byte, plain bool, missing ...Omission) []byte {
	var out bytes.Buffer
	index := Index{ClusterID: "c", Blobs: []Blob{{"sha256:ab", 4}}, Volumes: []Volume{
		{Name: "db", Node: "a"}, {Name: "logs", Node: "a"}, {Name: "logs", Node: "b"},
	}}
	w, err := NewWriter(&out, testKey, index, plain)
	must(t, err)
	must(t, w.State([]byte("state")), w.Blob(index.Blobs[0], strings.NewReader("blob")))
	for _, v := range w.Index().Volumes[len(missing):] {
		must(t, w.Volume(v, bytes.NewReader(volume)))
	}
	must(t, w.Close(End{Missing: missing}))
	return out.Bytes()
}

func read(backup []byte, key string) (parts [][]byte, end End, err error) {
	r, err := NewReader(bytes.NewReader(backup), key)
	if err != nil {
		return nil, end, err
	}
	for {
		p, err := r.Next()
		if err == io.EOF {
			return parts, r.End(), nil
		} else if err != nil {
			return parts, end, err
		}
		data, _ := io.ReadAll(p) // Next repeats the error
		parts = append(parts, data)
	}
}

func list(t *testing.T, archive []byte) (all []string) {
	for r := tar.NewReader(bytes.NewReader(archive)); ; {
		h, err := r.Next()
		if err == io.EOF {
			return all
		}
		data, err2 := io.ReadAll(r)
		must(t, err, err2)
		all = append(all, fmt.Sprint(h.Name, h.Linkname, h.Mode, h.ModTime, h.PAXRecords["SCHILY.xattr.user.note"],
			len(data), bytes.TrimRight(data, "\x00")))
	}
}

func TestABackupGivesBackItsParts(t *testing.T) {
	volume := export(t)
	for _, plain := range []bool{false, true} {
		backup := write(t, volume, plain)
		parts, end, err := read(backup, testKey)
		if err != nil || len(parts) != 5 || !end.Complete || string(parts[0])+string(parts[1]) != "stateblob" {
			t.Fatalf("plain=%v: %d parts, %+v, %v", plain, len(parts), end, err)
		}
		if diff := cmp.Diff(list(t, parts[4]), list(t, volume)); diff != "" {
			t.Error(diff)
		}
		if !Detect(bufio.NewReader(bytes.NewReader(backup))) || bytes.Contains(backup, []byte("text")) != plain {
			t.Errorf("plain=%v: the backup begins with %q", plain, backup[:40])
		}
		if _, _, err := read(backup, "another key"); !errors.Is(err, ErrKey) {
			t.Errorf("plain=%v: another key gives %v", plain, err)
		}
		if _, _, err := read(backup, ""); errors.Is(err, ErrNeedsKey) == plain {
			t.Errorf("plain=%v: no key gives %v", plain, err)
		}
		if _, _, err := read(backup[:len(backup)-1], testKey); err == nil {
			t.Errorf("plain=%v: a backup without its last byte is accepted", plain)
		}
	}
	if Detect(bufio.NewReader(strings.NewReader("miniswarm backup 1\n{}"))) {
		t.Error("a file with only the state is taken for a full backup")
	}
}

func TestEveryDamageIsFound(t *testing.T) {
	backup := write(t, export(t), true)
	for at := 0; at < len(backup); at += 97 {
		changed := bytes.Clone(backup)
		changed[at] ^= 0x40
		_, _, err := read(changed, "")
		inHMAC := bytes.Contains(backup[max(0, at-140):at], []byte("comment="))
		if _, _, cut := read(backup[:at], ""); err == nil && !inHMAC || cut == nil {
			t.Fatalf("at %d: a change gives %v, a cut %v", at, err, cut)
		}
	}
}

func TestAForgedBackupIsRefused(t *testing.T) {
	volume := export(t)
	backup := write(t, volume, true)
	start := func(b []byte, dir string) int { return bytes.Index(b, []byte("path=volumes/"+dir))/512*512 - 512 }
	from, to := start(backup, "db/"), start(backup, "logs@a/")
	other := write(t, bytes.Replace(volume, []byte("text"), []byte("evil"), 1), true)
	resealed := bytes.Clone(other[from:to])
	copy(resealed[len(resealed)-512+77:], backup[to-512+77:to]) // the right sum, but the former HMAC
	for name, c := range map[string]struct {
		part  []byte
		parts int
	}{"left out": {nil, 4}, "of another night": {other[from:to], 5}, "changed": {resealed, 3}} {
		parts, _, err := read(bytes.Join([][]byte{backup[:from], c.part, backup[to:]}, nil), testKey)
		if err == nil || len(parts) != c.parts {
			t.Errorf("%s: %d parts, %v", name, len(parts), err)
		}
	}
}

func TestEqualDataGivesEqualBytes(t *testing.T) {
	volume := export(t)
	if !bytes.Equal(write(t, volume, true), write(t, volume, true)) {
		t.Error("two plain backups differ")
	}
}

func TestABackupGoesOnOnlyIfAVolumeFailsBeforeItsFirstByte(t *testing.T) {
	volume, lost := export(t), errors.New("lost")
	w, err := NewWriter(io.Discard, testKey, Index{Volumes: []Volume{{Name: "db"}}}, true)
	must(t, err)
	for _, size := range []int{0, len(volume) - 1} {
		err := w.Volume(w.Index().Volumes[0], io.MultiReader(bytes.NewReader(volume[:size]), iotest.ErrReader(lost)))
		if !errors.Is(err, lost) || w.Broken() != (size > 0) {
			t.Errorf("after %d bytes: %v, broken=%v", size, err, w.Broken())
		}
	}
	parts, end, err := read(write(t, volume, true, Omission{What: "volume db"}), testKey)
	if err != nil || len(parts) != 4 || end.Complete || len(end.Missing) != 1 {
		t.Errorf("%d parts, %+v, %v", len(parts), end, err)
	}
}

// FuzzReader replaces a range of a backup. A restore uses each part as soon as it is read, so a part that ends without
// an error must be intact, and so must a backup. The input is an edit because each process writes other file times.
func FuzzReader(f *testing.F) {
	backup := write(f, export(f), true)
	want, err := verified(backup)
	must(f, err)
	offset := func(text string) uint { return uint(bytes.Index(backup, []byte(text))) }
	f.Add(uint(0), uint(0), []byte{})
	for _, text := range []string{`db"`, "state\x00", "blob\x00", "text\x00", "Complete"} {
		f.Add(offset(text), uint(1), []byte("X"))
	}
	first, second := offset("path=volumes/db/"), offset("path=volumes/logs@a/")
	f.Add(first/blockSize*blockSize-blockSize, (second/blockSize-first/blockSize)*blockSize, []byte{}) // a whole part
	f.Fuzz(func(t *testing.T, at, length uint, replacement []byte) {
		at %= uint(len(backup) + 1)
		rest := backup[at:]
		got, err := verified(slices.Concat(backup[:at], replacement, rest[min(length, uint(len(rest))):]))
		for name, content := range got {
			if content != want[name] {
				t.Errorf("%s is accepted with other content", name)
			}
		}
		if err == nil && len(got) != len(want) {
			t.Errorf("a backup with %d of its %d parts is accepted", len(got), len(want))
		}
	})
}

// verified returns the parts of a plain backup that are read without an error, by name.
func verified(backup []byte) (map[string]string, error) {
	r, err := NewReader(bytes.NewReader(backup), "")
	if err != nil {
		return nil, err
	}
	parts := map[string]string{indexName: fmt.Sprint(r.Index())}
	for {
		p, err := r.Next()
		if err == io.EOF {
			parts[endName] = fmt.Sprint(r.End())
			return parts, nil
		} else if err != nil {
			return parts, err
		}
		if data, err := io.ReadAll(p); err == nil {
			parts[p.name] += string(data)
		}
	}
}
