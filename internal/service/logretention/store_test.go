package logretention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/diskspace"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
)

const week = 7 * 24 * time.Hour

var emptyDisk = diskspace.Space{Free: 100 << 30, Total: 100 << 30}

// fixture is a store on virtual time, which keeps the services db and web.
type fixture struct {
	*Store
	t testing.TB
}

func newFixture(t testing.TB, dir string, size int64) fixture {
	s := New(filepath.Join(dir, "logs"))
	s.space = func(string) (diskspace.Space, error) { return emptyDisk, nil }
	s.SetLimits(protocol.LogKeeping{Age: week, Size: size, Services: []string{"db", "web"}})
	return fixture{s, t}
}

func withStore(t *testing.T, size int64, f func(s fixture)) {
	synctest.Test(t, func(t *testing.T) { f(newFixture(t, t.TempDir(), size)) })
}

func task(service, id string) Task {
	return Task{RemovedTask: protocol.RemovedTask{ID: id, ServiceID: service, Slot: 1}, Container: "c" + id}
}

func crash(service, id string) Task {
	t := task(service, id)
	t.Crashed, t.Ended = true, time.Now()
	return t
}

// logOf returns a log with a line for each of the given seconds after start, and then err.
func logOf(start time.Time, padding int, err error, seconds ...int) func(func(protocol.LogMessage) error) error {
	return func(each func(protocol.LogMessage) error) error {
		for _, n := range seconds {
			m := protocol.LogMessage{Timestamp: start.Add(time.Duration(n) * time.Second), Details: "a=b",
				Data: fmt.Appendf(nil, "%d%*s\n", n, padding, "")}
			if err := each(m); err != nil {
				return err
			}
		}
		return err
	}
}

func (s fixture) save(t Task, log func(func(protocol.LogMessage) error) error) {
	s.t.Helper()
	if err := s.Save(t, log); err != nil {
		s.t.Fatal(err)
	}
}

// read returns the lines as TASK:TEXT.
func (s fixture) read(req protocol.LogRequest) (string, error) {
	req.Stdout, req.Stderr, req.Kept = true, true, cmp.Or(req.Kept, &protocol.KeptLogs{})
	var lines []string
	err := s.Read(req, func(m protocol.LogMessage) error {
		lines = append(lines, m.Task.ID+":"+m.Details+strings.TrimSpace(string(m.Data)))
		return nil
	})
	return strings.Join(lines, " "), err
}

func (s fixture) want(req protocol.LogRequest, want string) {
	s.t.Helper()
	if got, err := s.read(req); got != want || err != nil {
		s.t.Errorf("%+v, %+v:\ngot  %s, %v\nwant %s", req, req.Kept, got, err, want)
	}
}

func TestReading(t *testing.T) {
	for _, padding := range []int{0, chunkSize / 2, chunkSize} {
		withStore(t, 1<<30, func(s fixture) {
			start := time.Now().Add(-time.Hour)
			at := func(n time.Duration) time.Time { return start.Add(n * time.Second) }
			s.save(task("web", "b"), logOf(start, padding, nil, 2, 3, 7))
			s.save(crash("web", "a"), logOf(start, padding, nil, 1, 4, 5, 8))
			s.save(task("db", "c"), logOf(start, padding, nil, 6))
			s.save(task("gone", "d"), logOf(start, padding, nil, 6))
			type req = protocol.LogRequest
			s.want(req{}, "a:1 b:2 b:3 a:4 a:5 c:6 b:7 a:8")
			s.want(req{Since: at(5).Format(time.RFC3339)}, "a:5 c:6 b:7 a:8")
			s.want(req{Since: "9999-01-01T00:00:00Z"}, "")
			s.want(req{Kept: &protocol.KeptLogs{Until: at(3)}}, "a:1 b:2 b:3")
			s.want(req{Kept: &protocol.KeptLogs{Services: []string{"db"}}, Details: true}, "c:a=b6")
			s.want(req{Kept: &protocol.KeptLogs{Task: "b"}}, "b:2 b:3 b:7")
			s.want(req{Tail: "2"}, "b:3 a:5 c:6 b:7 a:8")
			for until, want := range map[time.Time]string{{}: "c:6 b:7 a:8", at(5): "b:3 a:4 a:5"} {
				got, _ := s.read(req{Tail: "3", Kept: &protocol.KeptLogs{TailOfAll: true, Until: until}})
				if !strings.HasSuffix(got, want) || padding == chunkSize && got != want {
					t.Errorf("the last lines until %s are %s, want %s", until, got, want)
				}
			}
		})
	}
}

func TestTailReadsNoOlderFiles(t *testing.T) {
	withStore(t, 1<<30, func(s fixture) {
		s.save(task("web", "old"), logOf(time.Now(), 0, nil, 0))
		path := s.filling[fileKey{"web", ordinary}].path
		err := os.WriteFile(path, []byte("damaged\n"), 0o600)
		if err = cmp.Or(err, os.Chtimes(path, time.Now(), time.Now())); err != nil {
			t.Fatal(err)
		}
		time.Sleep(24 * time.Hour)
		for i, id := range []string{"a", "b", "c"} {
			s.save(task("web", id), logOf(time.Now(), 0, nil, i))
		}
		s.want(protocol.LogRequest{Tail: "2", Kept: &protocol.KeptLogs{TailOfAll: true}}, "b:1 c:2")
		if _, err := s.read(protocol.LogRequest{Tail: "4", Kept: &protocol.KeptLogs{TailOfAll: true}}); err == nil {
			t.Error("a longer tail has not read the older file")
		}
	})
}

func TestALogThatIsSavedAgainIsReadOnce(t *testing.T) {
	withStore(t, 1<<30, func(s fixture) {
		start := time.Now()
		if err := s.Save(task("web", "a"), logOf(start, chunkSize, errors.New("stopped"), 1, 2)); err == nil {
			t.Error("no error")
		}
		s.want(protocol.LogRequest{}, "a:1 a:2 a:miniswarm: the rest of this task's log was not kept: stopped")
		for range 2 {
			s = newFixture(t, filepath.Dir(s.dir), 1<<30)
			s.save(task("web", "a"), logOf(start, chunkSize, nil, 1, 2, 3))
			s.want(protocol.LogRequest{}, "a:1 a:2 a:3")
		}
	})
}

func TestDamagedFiles(t *testing.T) {
	withStore(t, 1<<30, func(s fixture) {
		s.save(task("db", "c"), logOf(time.Now(), 0, nil, 3))
		s.save(task("web", "a"), logOf(time.Now(), 0, nil, 1))
		path := s.filling[fileKey{"web", ordinary}].path
		first, _ := os.ReadFile(path)
		s.save(task("web", "b"), logOf(time.Now(), 0, nil, 2))
		both, _ := os.ReadFile(path)
		write := func(content []byte) {
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		for end := len(first); end < len(both); end++ {
			write(both[:end])
			s.want(protocol.LogRequest{}, "a:1 c:3")
		}
		write(append(first, make([]byte, 3*blockSize)...))
		s.want(protocol.LogRequest{}, "a:1 c:3")
		both[len(first)-6]++ // the checksum
		write(both)
		if got, err := s.read(protocol.LogRequest{}); got != "b:2 c:3" || !strings.Contains(fmt.Sprint(err), path) {
			t.Errorf("%s, %v", got, err)
		}
	})
}

func TestLogsGoWithTheirAgeTheirServiceAndTheDisk(t *testing.T) {
	for name, change := range map[string]func(s fixture){
		"age":     func(fixture) { time.Sleep(week + 2*prunePeriod) },
		"service": func(s fixture) { s.SetLimits(protocol.LogKeeping{Age: week, Size: 1 << 30, Services: []string{"db"}}) },
		"off":     func(s fixture) { s.SetLimits(protocol.LogKeeping{Services: []string{"web"}}) },
		"disk": func(s fixture) {
			s.mu.Lock()
			s.space = func(string) (diskspace.Space, error) { return diskspace.Space{Free: 1 << 30, Total: 20 << 30}, nil }
			s.mu.Unlock()
			time.Sleep(2 * prunePeriod)
			if err := s.Save(task("web", "b"), logOf(time.Now(), 0, nil, 1)); !errors.Is(err, errDiskFull) {
				s.t.Errorf("saving on a full disk: %v", err)
			}
		},
	} {
		withStore(t, 1<<30, func(s fixture) {
			ctx, cancel := context.WithCancel(context.Background())
			defer cancel()
			go s.Run(ctx, func(err error) { t.Error(err) })
			synctest.Wait()
			s.save(task("web", "a"), logOf(time.Now(), 0, nil, 1))
			for path, want := range map[string]os.FileMode{s.dir: 0o700, s.filling[fileKey{"web", ordinary}].path: 0o600} {
				if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
					t.Errorf("%s: %v, %v", path, info, err)
				}
			}
			change(s)
			synctest.Wait()
			if _, err := os.Stat(s.dir); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("%s: the directory is left: %v", name, err)
			}
		})
	}
}

func TestNothingGoesBeforeTheLimitsAreKnown(t *testing.T) {
	withStore(t, 1<<30, func(s fixture) {
		s.save(task("web", "a"), logOf(time.Now(), 0, nil, 1))
		s.Store = New(s.dir)
		ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
		defer cancel()
		_ = s.Run(ctx, func(err error) { t.Error(err) })
		s.want(protocol.LogRequest{}, "a:1")
	})
}

func TestCrashLoopKeepsItsFirstCrashAndOtherLogs(t *testing.T) {
	withStore(t, 16*blockSize, func(s fixture) {
		var want []string
		keep := func(t Task) {
			s.save(t, logOf(time.Now(), 0, nil, 0))
			want = append(want, t.ID+":0")
		}
		for i := range 5 {
			keep(task("db", fmt.Sprint("db", i)))
			time.Sleep(time.Second)
			keep(task("web", fmt.Sprint("release", i)))
			time.Sleep(24 * time.Hour)
		}
		keep(crash("web", "first"))
		for i := range 100 {
			time.Sleep(time.Minute)
			s.save(crash("web", fmt.Sprint("crash", i)), logOf(time.Now(), 0, nil, 0))
		}
		got, _ := s.read(protocol.LogRequest{})
		if !strings.HasPrefix(got, strings.Join(want, " ")) || !strings.HasSuffix(got, "crash99:0") ||
			strings.Contains(got, "crash0:") {
			t.Errorf("kept: %s", got)
		}
	})
}

// BenchmarkDayOfCrashes reports what a replica leaves on the disk that prints a traceback every five seconds for a day.
func BenchmarkDayOfCrashes(b *testing.B) {
	const crashes, lines = 24 * 60 * 60 / 5, 30
	for b.Loop() {
		s, start := newFixture(b, b.TempDir(), 1<<30), time.Now().Add(-24*time.Hour)
		began, text := time.Now(), 0
		for i := range crashes {
			t := crash("web", fmt.Sprintf("%025d", i))
			t.Ended, t.Container = start.Add(time.Duration(i)*5*time.Second), fmt.Sprintf("%012d", i)
			s.save(t, func(each func(protocol.LogMessage) error) (err error) {
				for n := range lines {
					line := fmt.Appendf(nil, "  File \"/app/shop/%x.py\", line %d, in handle_%x\n", n*n*7919, n*37, n*104729)
					text += len(line)
					at := t.Ended.Add(time.Duration(n*(i%1000+17017)) * time.Nanosecond)
					err = cmp.Or(err, each(protocol.LogMessage{Timestamp: at, Stream: "stderr", Data: line}))
				}
				return err
			})
		}
		b.ReportMetric(time.Since(began).Seconds()*1000/crashes, "ms/save")
		files, _ := s.files()
		var size int64
		for _, f := range files {
			size += f.size
		}
		b.ReportMetric(float64(text)/(1<<20), "MiB-printed")
		b.ReportMetric(float64(size)/(1<<20), "MiB-on-disk")
		b.ReportMetric(float64(len(files)), "files")
		began, n := time.Now(), 0
		err := s.Read(protocol.LogRequest{Stderr: true, Kept: &protocol.KeptLogs{}},
			func(protocol.LogMessage) error { n++; return nil })
		if b.ReportMetric(time.Since(began).Seconds(), "s/read"); err != nil || n != crashes*lines {
			b.Fatal(n, err)
		}
	}
}

func FuzzFile(f *testing.F) {
	s := newFixture(f, f.TempDir(), 1<<30)
	s.save(task("web", "a"), logOf(time.Now(), 0, nil, 1, 2))
	path := s.filling[fileKey{"web", ordinary}].path
	content, _ := os.ReadFile(path)
	f.Add(content)
	f.Add([]byte(`{"Bytes":-1,"Lines":-1}` + "\n"))
	f.Fuzz(func(t *testing.T, content []byte) {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		_, _ = s.read(protocol.LogRequest{Tail: "1"}) // must not panic or hang
	})
}

func TestLogsExpireOnlyOnceTheClockIsTrusted(t *testing.T) {
	withStore(t, 1<<30, func(s fixture) {
		s.save(task("web", "a"), logOf(time.Now(), 0, nil, 1))
		time.Sleep(2 * week) // to the next daemon, this looks like a clock that is ahead
		next := New(s.dir)
		next.SetLimits(s.Limits())
		for _, want := range []int{1, 0} {
			if left, err := next.pruneLocked(); left != want || err != nil {
				t.Errorf("%d files are left, want %d: %v", left, want, err)
			}
			time.Sleep(wallclock.TrustedAfter)
		}
	})
}
