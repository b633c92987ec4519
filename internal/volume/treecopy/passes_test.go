package treecopy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

type session struct {
	t      testing.TB
	source *Source
	target *Target
}

func begin(t testing.TB, from string, target *Target) session {
	t.Helper()
	s := session{t, NewSource(from, target.tree.scratch), target}
	s.source.quiet = 0
	t.Cleanup(s.close)
	must(t, Begin(t.Context(), s.source, s.target))
	return s
}

func (s session) close() {
	s.source.Close()
	s.target.Close()
}

func (s session) pass() Stats {
	s.t.Helper()
	stats, err := Pass(s.t.Context(), s.source, s.target, nil)
	must(s.t, err)
	return stats
}

func (s session) send() []byte {
	s.t.Helper()
	var b bytes.Buffer
	_, err := s.source.Send(s.t.Context(), &b, nil)
	must(s.t, err)
	return b.Bytes()
}

// nextTick waits until the files that exist can be trusted to keep their stamps.
func nextTick() {
	for start := time.Now(); !fileClock().After(start); {
		time.Sleep(time.Millisecond)
	}
}

func TestRandomChangesArrive(t *testing.T) {
	need.Root(t, "rsync")
	fast := tmpfs(t, "")
	for run, seed := range testseed.Range(t, 24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r, from, to := seeded(seed), t.TempDir(), subdir(t, fast)
			mutate(r, to, int(seed%3)*20)
			for round := range 2 {
				target := NewTarget(to, fast)
				if round == 1 && seed%2 == 1 {
					target = NewJournaledTarget(to, fast, to+".journal")
				}
				s := begin(t, from, target)
				for range 4 {
					mutate(r, from, 1+r.IntN(30))
					if r.IntN(3) == 0 {
						nextTick()
					}
					if s.pass(); target.journal == nil {
						wantEqual(t, from, to)
					}
				}
				must(t, target.Commit(t.Context()))
				wantEqual(t, from, to)
				if again := begin(t, from, NewTarget(to, fast)).pass(); again.Changed != 0 || again.Sent != 0 {
					t.Errorf("a new session between equal trees sent %+v", again)
				}
			}
			if run < 3 {
				if out := shell(t, from, "rsync -naHAXSci --numeric-ids --delete ./ "+to); out != "" {
					t.Errorf("rsync finds differences:\n%s", out)
				}
			}
		})
	}
}

func TestPassesWhileFilesChange(t *testing.T) {
	fast := tmpfs(t, "")
	from, to := t.TempDir(), subdir(t, fast)
	s := begin(t, from, NewTarget(to, fast))
	var writer sync.WaitGroup
	defer writer.Wait()
	done := make(chan struct{})
	writer.Go(func() {
		defer close(done)
		mutate(seeded(testseed.First(t)+1), from, 1500)
	})
	for writing := true; writing; s.pass() {
		select {
		case <-done:
			writing = false
		default:
		}
	}
	wantEqual(t, from, to)
}

func TestLastPassCarriesOnlyChangedBlocks(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	data := filler(20 << 20)
	must(t, os.WriteFile(from+"/table", data, 0o600))
	s := begin(t, from, NewTarget(to, t.TempDir()))
	size, err := Measure(t.Context(), from)
	must(t, err)
	if first := s.pass(); first.Sent != 20<<20 || first.Bytes != size.Bytes || first.Entries != size.Entries {
		t.Errorf("the first pass counts %+v of %+v", first, size)
	}
	data[5]++
	data[17<<20]++
	must(t, os.WriteFile(from+"/table", data, 0o600))
	want := listing(t, from)
	_, err = s.source.Capture(t.Context(), nil)
	must(t, err)
	must(t, os.WriteFile(from+"/table", []byte("written after the pause"), 0o600))
	if last := s.pass(); last.Sent != 2*blockSize {
		t.Errorf("the last pass sent %d bytes", last.Sent)
	}
	if got := listing(t, to); got["./table"] != want["./table"] {
		t.Errorf("the copy has %s, want %s", got["./table"], want["./table"])
	}
}

func TestACaptureBeyondItsLimitFails(t *testing.T) {
	from := t.TempDir()
	s := begin(t, from, NewTarget(t.TempDir(), t.TempDir()))
	s.source.MaxCapture = 1 << 20
	must(t, os.WriteFile(from+"/table", filler(2<<20), 0o600))
	if _, err := s.source.Capture(t.Context(), nil); !errors.Is(err, ErrNoSpace) {
		t.Errorf("got %v", err)
	}
}

func TestQuietFilesAreNotReadAgain(t *testing.T) {
	from := t.TempDir()
	var disk unix.Statfs_t
	if must(t, unix.Statfs(from, &disk)); disk.Type != unix.EXT4_SUPER_MAGIC && disk.Type != unix.XFS_SUPER_MAGIC {
		t.Skip("the temporary directory is on neither ext4 nor XFS")
	}
	must(t, os.WriteFile(from+"/file", []byte("data"), 0o600))
	nextTick()
	s := begin(t, from, NewTarget(t.TempDir(), t.TempDir()))
	events, err := unix.InotifyInit1(unix.IN_NONBLOCK)
	must(t, err)
	defer unix.Close(events)
	_, err = unix.InotifyAddWatch(events, from+"/file", unix.IN_ACCESS)
	must(t, err)
	// A file that changed a moment ago is read in the next pass too.
	stay := func() {}
	beginAgain := func() { must(t, Begin(t.Context(), s.source, s.target)) } // as the last step of a move does
	loseFile := func() { must(t, os.Remove(s.target.tree.dir+"/file")); beginAgain() }
	for i, step := range []struct {
		before func()
		quiet  time.Duration
		read   bool
	}{{stay, time.Hour, true}, {stay, 0, true}, {stay, 0, false}, {beginAgain, 0, false}, {loseFile, 0, true}} {
		step.before()
		s.source.quiet = step.quiet
		s.pass()
		if n, _ := unix.Read(events, make([]byte, 1024)); n > 0 != step.read {
			t.Errorf("pass %d: read is %v, want %v", i, n > 0, step.read)
		}
	}
}

func TestWritesThroughMmapArrive(t *testing.T) {
	fast := tmpfs(t, "")
	for _, from := range []string{t.TempDir(), subdir(t, fast)} {
		must(t, os.WriteFile(from+"/file", make([]byte, pageSize), 0o600))
		f, err := os.OpenFile(from+"/file", os.O_RDWR, 0)
		must(t, err)
		defer f.Close()
		memory, err := unix.Mmap(int(f.Fd()), 0, pageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		must(t, err)
		defer unix.Munmap(memory)
		to := subdir(t, fast)
		s := begin(t, from, NewTarget(to, fast))
		for i := range 4 {
			if i == 3 {
				must(t, Begin(t.Context(), s.source, s.target))
			}
			memory[0]++ // a page that is dirty already gives the file no new time
			nextTick()
			s.pass()
			wantEqual(t, from, to)
		}
	}
}

func TestHolesAndSocketsAreKept(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	shell(t, from, "truncate -s 1T sparse; head -c 1M /dev/urandom >punched")
	shell(t, from, "printf x | dd of=sparse bs=1 seek=500G conv=notrunc")
	must(t, unix.Mknod(from+"/socket", unix.S_IFSOCK|0o600, 0))
	s := begin(t, from, NewTarget(to, t.TempDir()))
	s.pass()
	shell(t, from, "fallocate -p -o 4096 -l 1040384 punched")
	s.pass()
	if sparse, punched := allocated(t, to+"/sparse"), allocated(t, to+"/punched"); sparse != 4096 || punched != 8192 {
		t.Errorf("the files take %d and %d bytes", sparse, punched)
	}
	shell(t, to, "test -S socket; test $(dd if=sparse bs=1 skip=500G count=1 status=none) = x")
	shell(t, to, "cmp punched "+from+"/punched")
}

func TestLargeDirectoryIsListedInParts(t *testing.T) {
	defer func(n int) { namesAtOnce = n }(namesAtOnce)
	namesAtOnce = 300
	fast := tmpfs(t, "")
	from, to := subdir(t, fast), subdir(t, fast)
	for _, i := range seeded(testseed.First(t) + 1).Perm(2500) {
		must(t, os.WriteFile(fmt.Sprint(from, "/", i), nil, 0o600))
	}
	begin(t, from, NewTarget(to, fast)).pass()
	wantEqual(t, from, to)
}

// hookedContext lets a test act between any two steps of the code, which asks for Err there.
type hookedContext struct {
	context.Context
	hook func() error
}

func (c hookedContext) Err() error { return c.hook() }

func TestSwappedPathsDoNotLeadOutside(t *testing.T) {
	fast := tmpfs(t, "")
	outside := subdir(t, fast)
	shell(t, outside, "echo private >a; echo private >b")
	before := listing(t, outside)
	for swapAt, steps := 1, 1; swapAt <= steps; swapAt++ {
		from, to := subdir(t, fast), subdir(t, fast)
		shell(t, from, "mkdir dir; echo 1 >dir/a; echo 2 >dir/b; echo 3 >file")
		must(t, os.Symlink(outside, to+"/dir"))
		must(t, os.Symlink(outside+"/a", to+"/file"))
		s := begin(t, from, NewTarget(to, fast))
		steps = 0
		var pass bytes.Buffer
		_, err := s.source.Send(hookedContext{t.Context(), func() error {
			if steps++; steps == swapAt {
				shell(t, from, fmt.Sprintf("mv dir old; ln -s %s dir; ln -sf %[1]s/a file", outside))
			}
			return nil
		}}, &pass, nil)
		must(t, err)
		if bytes.Contains(pass.Bytes(), []byte("private")) {
			t.Fatalf("a swap at step %d made the source read outside", swapAt)
		}
		_, err = s.target.Receive(t.Context(), &pass, nil)
		must(t, err)
		s.pass()
		wantEqual(t, from, to)
	}
	if fmt.Sprint(listing(t, outside)) != fmt.Sprint(before) {
		t.Error("the target wrote outside")
	}
}

func TestFileSwappedAfterItsStatIsNotOpened(t *testing.T) {
	for _, swap := range []string{"rm file; mkfifo file", "mv file .old; ln -s .old file", "rm file"} {
		dir := t.TempDir()
		shell(t, dir, "echo 1 >file")
		w := &walker{meter: &meter{ctx: t.Context()}}
		w.visit = func(n *node, _ string) error {
			if n.path == "file" {
				shell(t, dir, swap)
			}
			_, err := w.entry(n, "")
			return err
		}
		if must(t, w.walk(dir)); w.Unsteady != 1 {
			t.Errorf("%s: the walk did not leave the file out", swap)
		}
	}
}

// A fifo stands for a device: it tells whether somebody has opened it.
func TestChangeOfAFileOpensNothingElse(t *testing.T) {
	dir := t.TempDir()
	must(t, unix.Mkfifo(dir+"/f", 0o600))
	reader, err := unix.Open(dir+"/f", unix.O_RDONLY|unix.O_NONBLOCK, 0)
	must(t, err)
	defer unix.Close(reader)
	w, err := newWriter(dir)
	must(t, err)
	err = w.put(entry{path: "f", mode: unix.S_IFREG}, true)
	w.close()
	if hungUp, _ := unix.Poll([]unix.PollFd{{Fd: int32(reader)}}, 0); hungUp != 0 || err == nil {
		t.Errorf("opened %d times, with the error %v", hungUp, err)
	}
}

func TestEntryAgreesWithItsACL(t *testing.T) {
	dir := tmpfs(t, "")
	w := &walker{meter: &meter{ctx: t.Context()}}
	w.visit = func(n *node, _ string) error {
		must(t, unix.Setxattr(dir, accessACL, []byte(anACL), 0)) // after the stat, which has another mode
		e, err := w.entry(n, "")
		if e.mode&0o777 != 0o760 {
			t.Errorf("the mode is %o", e.mode)
		}
		return err
	}
	must(t, w.walk(dir))
}

func TestTargetNoticesDifferences(t *testing.T) {
	for _, change := range []string{
		"touch -r file ../time; printf X | dd of=file conv=notrunc; touch -r ../time file",
		"chmod 600 file", "touch file", "touch -r . ../time; rm file; touch -r ../time .",
	} {
		from, to := t.TempDir(), t.TempDir()
		shell(t, from, "echo data >file")
		s := begin(t, from, NewTarget(to, t.TempDir()))
		s.pass()
		nextTick()
		s.pass()
		shell(t, to, change)
		if _, err := Pass(t.Context(), s.source, s.target, nil); !errors.Is(err, ErrDiffers) {
			t.Errorf("%s: got %v", change, err)
		}
		must(t, Begin(t.Context(), s.source, s.target))
		s.pass()
		wantEqual(t, from, to)
	}
}

func TestBrokenPassesAreRefusedAndMadeUpFor(t *testing.T) {
	fast := tmpfs(t, "")
	from := subdir(t, fast)
	mutate(seeded(testseed.First(t)+2), from, 40)
	for _, seed := range testseed.Range(t, 20) {
		to := subdir(t, fast)
		s := begin(t, from, NewTarget(to, fast))
		pass := s.send()
		at := seeded(seed).IntN(len(pass))
		broken := pass[:at]
		if seed%2 == 1 {
			broken = slices.Clone(pass)
			broken[at]++
		}
		_, err := s.target.Receive(t.Context(), bytes.NewReader(broken), nil)
		if !errors.Is(err, ErrTruncated) && !errors.Is(err, ErrFormat) {
			t.Fatalf("seed %d: got %v", seed, err)
		}
		if _, err := s.target.Receive(t.Context(), bytes.NewReader(pass), nil); !errors.Is(err, ErrOutOfStep) {
			t.Fatalf("seed %d: a pass after an error: got %v", seed, err)
		}
		begin(t, from, s.target).pass()
		wantEqual(t, from, to)
	}
}

func TestPassAfterALostPassIsRefused(t *testing.T) {
	from := t.TempDir()
	shell(t, from, "echo data >file")
	s := begin(t, from, NewTarget(t.TempDir(), t.TempDir()))
	s.send()
	if _, err := Pass(t.Context(), s.source, s.target, nil); !errors.Is(err, ErrOutOfStep) {
		t.Errorf("got %v", err)
	}
}

func TestFullDiskAndCancellationHaveTheirErrors(t *testing.T) {
	small, from := tmpfs(t, "size=1m"), t.TempDir()
	must(t, os.WriteFile(from+"/file", filler(2<<20), 0o600))
	s := begin(t, from, NewTarget(subdir(t, small), t.TempDir()))
	if _, err := Pass(t.Context(), s.source, s.target, nil); !errors.Is(err, ErrNoSpace) {
		t.Errorf("a pass: got %v", err)
	}
	var archive bytes.Buffer
	_, err := Export(t.Context(), from, &archive, nil, nil)
	must(t, err)
	if _, err := Import(t.Context(), subdir(t, small), &archive, ImportOptions{}); !errors.Is(err, ErrNoSpace) {
		t.Errorf("an import: got %v", err)
	}
	must(t, Begin(t.Context(), s.source, s.target))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if _, err := s.source.Send(ctx, io.Discard, func(Stats) { cancel() }); !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled pass: got %v", err)
	}
}

// confinedDir returns an empty directory, and fails the test if something beside that directory changes.
func confinedDir(t testing.TB, parent string) string {
	box := subdir(t, parent)
	must(t, os.Mkdir(box+"/tree", 0o755))
	must(t, os.WriteFile(box+"/neighbor", []byte("private"), 0o600))
	beside := func() string {
		var dir, file unix.Stat_t
		must(t, errors.Join(unix.Lstat(box, &dir), unix.Lstat(box+"/neighbor", &file)))
		return fmt.Sprint(dir.Ctim, file.Ctim, file.Nlink, file.Size)
	}
	before := beside()
	t.Cleanup(func() {
		if beside() != before {
			t.Error("something outside the tree changed")
		}
		os.RemoveAll(box)
	})
	return filepath.Join(box, "tree")
}

// FuzzPass frames its input itself, because random bytes would not get past a checksum.
func FuzzPass(f *testing.F) {
	fast := tmpfs(f, "size=16m")
	put := func(e entry) string { return "E\x00" + string(e.encode(nil)) }
	for _, frames := range [][]string{
		{put(entry{path: "d/f", mode: unix.S_IFREG, size: 9, xattrs: []xattr{{"user.a", "b"}}}), "D\x01data"},
		{put(entry{path: "d/f", mode: unix.S_IFREG, size: 9}), "O\x00", "R\x00d"},
		{put(entry{path: "l", mode: unix.S_IFLNK, link: ".."}), put(entry{path: "l/neighbor", mode: unix.S_IFREG})},
		{
			put(entry{path: "l", mode: unix.S_IFLNK, link: "../neighbor"}),
			"P" + put(entry{path: "l", mode: unix.S_IFREG})[1:],
		},
		{put(entry{path: "h", link: "../neighbor"})},
		{"R\x00../neighbor"},
		{put(entry{path: "f", mode: unix.S_IFREG}), "B\x00" + strings.Repeat("b", blockRecord)},
	} {
		f.Add(strings.Join(frames, "|"))
	}
	f.Fuzz(func(t *testing.T, input string) {
		var frames []frame
		for part := range strings.SplitSeq(input, "|") {
			if len(part) >= 2 {
				frames = append(frames, frame{part[0], int64(int8(part[1])), []byte(part[2:])})
			}
		}
		s := begin(t, fast, NewTarget(confinedDir(t, fast), fast))
		var stream bytes.Buffer
		w := newFrameWriter(&stream)
		w.put(frameBegin, formatVersion, []byte(s.target.digest))
		for _, f := range append(frames, frame{kind: frameEnd}) {
			w.put(f.kind, f.number, f.body)
		}
		w.Flush()
		if s.source.Learn(t.Context(), bytes.NewReader(stream.Bytes())) == nil {
			t.Error("a description without a digest was accepted")
		}
		if _, err := s.target.Receive(t.Context(), &stream, nil); err == nil {
			t.Error("a pass without a digest was accepted")
		}
	})
}

// BenchmarkPause measures the capture of a few changed pages in a table of 900 MB.
func BenchmarkPause(b *testing.B) {
	from := b.TempDir()
	table, err := os.Create(from + "/table")
	must(b, err)
	defer table.Close()
	r := seeded(1)
	for range 900 {
		_, err := table.Write(noise(r, 1e6))
		must(b, err)
	}
	s := begin(b, from, NewTarget(b.TempDir(), b.TempDir()))
	s.pass()
	for b.Loop() {
		for range 20 {
			table.WriteAt(noise(r, 8192), r.Int64N(100_000)*8192)
		}
		_, err := s.source.Capture(b.Context(), nil)
		must(b, err)
		b.StopTimer()
		s.pass()
		b.StartTimer()
	}
}

// BenchmarkSmallFiles measures a first and a last pass over 10,000 files.
func BenchmarkSmallFiles(b *testing.B) {
	from, r := b.TempDir(), seeded(1)
	for i := range 10_000 {
		must(b, os.MkdirAll(fmt.Sprint(from, "/", i/100), 0o755))
		must(b, os.WriteFile(fmt.Sprint(from, "/", i/100, "/", i), noise(r, 1+r.IntN(8192)), 0o644))
	}
	must(b, SyncFileSystem(from))
	for b.Loop() {
		s := begin(b, from, NewTarget(b.TempDir(), b.TempDir()))
		s.pass()
		s.pass()
	}
}
