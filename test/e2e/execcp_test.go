package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// commandResult is what a command line printed and how it ended.
type commandResult struct {
	out, err string
	code     int
}

// run runs the miniswarm command inside a host with an input.
func (c *testCluster) run(ctx context.Context, t *testing.T, host string, in io.Reader, args ...string) commandResult {
	t.Helper()
	var out, complaint bytes.Buffer
	err := c.Exec(ctx, host, append([]string{c.binary}, args...), lab.Stdio{In: in, Out: &out, Err: &complaint})
	s := commandResult{out: out.String(), err: complaint.String()}
	if exited, ok := errors.AsType[*exec.ExitError](err); ok {
		s.code = exited.ExitCode()
	} else if err != nil {
		t.Fatalf("miniswarm %s: %v", strings.Join(args, " "), err)
	}
	return s
}

// Every manager runs commands in any replica and copies files to and from it, as docker exec and docker cp do on the
// replica's own node.
func TestReach(t *testing.T) {
	// A hundred commands at once use all CPU time. Beside other labs, nodes would miss their deadlines.
	c := soleCluster(t, "reach", lab.Options{Nodes: 4, Managers: 3, Cluster: true}, "witness")
	c.waitAllReady(t)
	ctx := t.Context()
	leader := c.currentLeader(t)
	follower := c.others(leader)[0]
	ways := []string{leader, follower}
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "w", "--replicas", "4", "--restart-delay", "100ms",
		c.witness+":1")
	replicas := c.waitRunning(t, "w", 4)
	if n := len(replicasPerHost(replicas)); n != 4 {
		t.Fatalf("replicas on %d nodes", n)
	}
	slot := func(host string) string {
		return strings.Join(strings.Split(replicasOn(replicas, host)[0].name, ".")[:2], ".")
	}

	t.Run("commands", func(t *testing.T) {
		for _, from := range ways {
			for _, r := range replicas {
				s := c.run(ctx, t, from, nil, "service", "exec", slot(r.host), "/witness", "say", "from", from)
				if s != (commandResult{out: "from " + from + "\n"}) {
					t.Errorf("exec from %s in %s on %s: %+v", from, r.name, r.host, s)
				}
				s = c.run(ctx, t, from, nil, "service", "exec", r.task, "/witness", "exit", "42")
				if s != (commandResult{code: 42}) {
					t.Errorf("exec from %s in %s on %s: %+v", from, r.name, r.host, s)
				}
			}
		}
		s := c.run(ctx, t, "vm2", nil, "service", "exec", "w", "/witness", "say", "any")
		if s.out != "any\n" || !regexp.MustCompile(`^Using w\.1 on vm\d, one of 4 replicas\.\n$`).MatchString(s.err) {
			t.Errorf("exec in any replica: %+v", s)
		}
		s = c.run(ctx, t, "vm2", nil, "service", "exec", "-e", "A=b", "-w", "/nowhere", "-u", "nobody-here", "w.1",
			"/witness", "say", "x")
		if s.code == 0 || !strings.Contains(s.out+s.err, "nobody-here") {
			t.Errorf("exec as a user that does not exist: %+v", s)
		}
		s = c.run(ctx, t, "vm2", nil, "service", "exec", "--privileged", "w.1", "/witness", "say", "x")
		if s.code == 0 || !strings.Contains(s.err, " does not allow privileged commands") {
			t.Errorf("privileged exec: %+v", s)
		}
		s = c.run(ctx, t, "vm4", nil, "service", "exec", "w.1", "/witness", "say", "x")
		if s.code == 0 || !strings.Contains(s.err, "This node is not a manager.") {
			t.Errorf("exec from a worker: %+v", s)
		}
	})

	t.Run("input and output of any size and content", func(t *testing.T) {
		big := make([]byte, 32<<20)
		_, _ = rand.Read(big)
		for _, from := range ways {
			s := c.run(ctx, t, from, bytes.NewReader(big), "service", "exec", "-i", slot("vm4"), "/witness", "cat")
			if s.code != 0 || sha256.Sum256([]byte(s.out)) != sha256.Sum256(big) {
				t.Errorf("from %s: %d of %d bytes came back, code %d, %s", from, len(s.out), len(big), s.code, s.err)
			}
		}
	})

	t.Run("forward", func(t *testing.T) { testForward(t, c, follower) })

	t.Run("one-off tasks", func(t *testing.T) { testServiceRun(t, c, follower) })

	t.Run("files", func(t *testing.T) {
		dir := t.TempDir()
		tree := filepath.Join(dir, "tree")
		for name, mode := range map[string]os.FileMode{"a": 0o640, "run": 0o755, "deep/er/b": 0o600} {
			path := filepath.Join(tree, name)
			err := errors.Join(
				os.MkdirAll(filepath.Dir(path), 0o750),
				os.WriteFile(path, []byte(name), mode),
				os.Chmod(path, mode),
			)
			if err != nil {
				t.Fatal(err)
			}
		}
		big := make([]byte, 20<<20)
		_, _ = rand.Read(big)
		err := errors.Join(
			os.Symlink("a", filepath.Join(tree, "link")),
			os.WriteFile(filepath.Join(tree, "big"), big, 0o644),
		)
		if err != nil {
			t.Fatal(err)
		}
		for _, from := range ways {
			back := filepath.Join(dir, "back-"+from)
			if s := c.run(ctx, t, from, nil, "service", "cp", tree, slot("vm3")+":/"+from); s.code != 0 {
				t.Fatalf("copy from %s: %+v", from, s)
			}
			if s := c.run(ctx, t, from, nil, "service", "cp", slot("vm3")+":/"+from, back); s.code != 0 {
				t.Fatalf("copy back to %s: %+v", from, s)
			}
			if was, now := listFiles(t, tree), listFiles(t, back); was != now {
				t.Errorf("files copied through %s were\n%s\nand are\n%s", from, was, now)
			}
		}
		if s := c.run(ctx, t, "vm1", nil, "service", "cp", slot("vm3")+":/nothing", dir); s.code == 0 ||
			!strings.Contains(s.err, "Could not find the file /nothing") {
			t.Errorf("copy of a missing file: %+v", s)
		}
	})

	t.Run("a terminal", func(t *testing.T) {
		record := filepath.Join(t.TempDir(), "record")
		// script provides a terminal and records its output. The size of the terminal changes while the command runs.
		// It changes until that is seen: Docker's command listens for changes only after it has sent the first size.
		inside := fmt.Sprintf(`stty rows 33 cols 77; `+
			`(until grep -q "size 77x3[3]" %[1]s; do sleep 0.1; done; until grep -q "size 88x4[4]" %[1]s; do `+
			`stty rows 45 </dev/tty; stty rows 44 cols 88 </dev/tty; sleep 0.5; done) & `+
			`%[2]s service exec -it %[3]s /witness terminal; echo "code $?"`, record, c.binary, slot("vm3"))
		outside := fmt.Sprintf(`touch %[1]s; (until grep -q "size 88x4[4]" %[1]s; do sleep 0.1; done; echo end; `+
			`until grep -q "code [0]" %[1]s; do sleep 0.1; done) | script -qfec '%[2]s' %[1]s`, record, inside)
		limited, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		out, err := c.Output(limited, "vm2", "sh", "-c", outside)
		if err != nil || !strings.Contains(out, "size 77x33\r\n") || !strings.Contains(out, "size 88x44\r\n") ||
			!strings.Contains(out, "code 0") {
			t.Errorf("%v\n%s", err, out)
		}
	})

	t.Run("a hundred commands at once", func(t *testing.T) {
		hosts := []string{"vm1", "vm2", "vm3", "vm4"}
		before := map[string]resources{}
		for _, h := range hosts {
			before[h] = c.measureResources(t, h)
		}
		at := c.remoteEngine("vm2", replicasOn(replicas, "vm4")[0].task)
		defer at.Close()
		var all sync.WaitGroup
		for i := range 100 {
			all.Go(func() {
				in := bytes.Repeat(fmt.Appendf(nil, "input of %d\n", i), 1000)
				if out, code, err := throughExec(ctx, at, in, "/witness", "cat"); err != nil || code != 0 ||
					!bytes.Equal(out, in) {
					t.Errorf("command %d: %d of %d bytes, code %d, %v", i, len(out), len(in), code, err)
				}
			})
		}
		all.Wait()
		for _, h := range hosts {
			var now resources
			eventually(t, "the daemon of "+h+" has closed the files of these commands", stepTimeout, func() error {
				if now = c.measureResources(t, h); now.files > before[h].files+8 {
					return fmt.Errorf("%d files are open, before there were %d", now.files, before[h].files)
				}
				return nil
			})
			t.Logf("%s: %d files, %d before", h, now.files, before[h].files)
		}
	})

	// hold starts a command that does not end by itself, and returns a channel that says how it ended.
	hold := func(t *testing.T, from, task string) <-chan commandResult {
		t.Helper()
		eventually(t, "a command runs in task "+task, stepTimeout, func() error {
			if s := c.run(ctx, t, from, nil, "service", "exec", task, "/witness", "say", "here"); s.code != 0 {
				return errors.New(s.err)
			}
			return nil
		})
		out, done := &firstWrite{first: make(chan struct{})}, make(chan commandResult, 1)
		go func() {
			var complaint bytes.Buffer
			argv := []string{c.binary, "service", "exec", task, "/witness", "hold", "127.0.0.1:0"}
			err := c.Exec(ctx, from, argv, lab.Stdio{Out: out, Err: &complaint})
			s := commandResult{out: out.String(), err: complaint.String()}
			if exited, ok := errors.AsType[*exec.ExitError](err); ok {
				s.code = exited.ExitCode()
			}
			done <- s
		}()
		select {
		case <-out.first:
		case s := <-done:
			t.Fatalf("the command ended before its first output: %+v", s)
		}
		return done
	}
	ends := func(t *testing.T, done <-chan commandResult, words ...string) {
		t.Helper()
		began := time.Now()
		select {
		case s := <-done:
			t.Logf("%.1f s: %s", time.Since(began).Seconds(), strings.TrimSpace(s.err))
			if s.code == 0 || !slices.ContainsFunc(words, func(w string) bool { return strings.Contains(s.err, w) }) {
				t.Errorf("%+v", s)
			}
		case <-time.After(stepTimeout):
			t.Fatal("the command still runs")
		}
	}
	brokeOff := "lost the connection to the replica; the command may still be running there"

	t.Run("the replica is killed", func(t *testing.T) {
		r := replicasOn(replicas, "vm4")[0]
		done := hold(t, follower, r.task)
		if err := c.engine("vm4").ContainerKill(ctx, r.id, "KILL"); err != nil {
			t.Fatal(err)
		}
		if s := <-done; s.code != 137 {
			t.Errorf("%+v", s)
		}
		replicas = c.waitRunning(t, "w", 4)
	})

	t.Run("the daemon of the replica's node restarts", func(t *testing.T) {
		c.allowSilence(t)
		c.startHost(t, "vm4")
		done := hold(t, follower, replicasOn(c.waitRunning(t, "w", 4), "vm4")[0].task)
		if err := errors.Join(c.KillDaemon(ctx, "vm4"), c.StartDaemon(ctx, "vm4")); err != nil {
			t.Fatal(err)
		}
		ends(t, done, brokeOff, "on node vm4")
		c.waitAllReady(t)
	})

	t.Run("the leader's daemon is killed", func(t *testing.T) {
		c.startHost(t, "vm4")
		leader = c.currentLeader(t) // the load above may have caused an election
		follower = c.others(leader)[0]
		done := hold(t, follower, replicasOn(c.waitRunning(t, "w", 4), "vm4")[0].task)
		must(t, c.KillDaemon(ctx, leader))
		ends(t, done, brokeOff, "leader", "on node vm4")
		must(t, c.StartDaemon(ctx, leader))
		c.waitReachable(t, 3)
		c.waitAllReady(t)
	})

	t.Run("the replica's node is cut off", func(t *testing.T) {
		c.startHost(t, "vm4")
		done := hold(t, follower, replicasOn(c.waitRunning(t, "w", 4), "vm4")[0].task)
		must(t, c.Cut(ctx, "vm4"))
		ends(t, done, "on node vm4", "node vm4 of task")
	})
}

// startHost makes sure that a host has a replica of the service w.
func (c *testCluster) startHost(t *testing.T, host string) {
	t.Helper()
	if len(replicasOn(c.waitRunning(t, "w", 4), host)) > 0 {
		return
	}
	c.miniswarm(t, c.leader(), "service", "update", "--detach", "--force", "--update-parallelism", "0", "w")
	eventually(t, "a replica is on "+host, stepTimeout, func() error {
		if all, err := c.checkConverged(t.Context(), "w", 4); err != nil || len(replicasOn(all, host)) == 0 {
			return fmt.Errorf("%v %w", all, err)
		}
		return nil
	})
}

// firstWrite is a buffer that closes a channel at the first write.
type firstWrite struct {
	mu    sync.Mutex
	buf   bytes.Buffer // guarded by mu
	first chan struct{}
	once  sync.Once
}

func (f *firstWrite) Write(p []byte) (int, error) {
	f.once.Do(func() { close(f.first) })
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.buf.Write(p)
}

func (f *firstWrite) String() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.buf.String()
}

// remoteEngine returns an engine client that reaches a task's container through a host's daemon.
func (c *testCluster) remoteEngine(host, task string) *client.Client {
	h, err := c.Host(host)
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		if err != nil {
			return nil, err
		}
		return new(net.Dialer).DialContext(ctx, "unix", h.DaemonSocket)
	}
	cl, err2 := client.NewClientWithOpts(client.WithHost("tcp://m/miniswarm/tasks/"+task+"/engine"),
		client.WithDialContext(dial), client.WithAPIVersionNegotiation())
	if err2 != nil {
		panic(err2) // cannot happen: the address is well-formed
	}
	return cl
}

// throughExec runs a command with an input and returns its output and exit code.
func throughExec(ctx context.Context, cl *client.Client, in []byte, words ...string) ([]byte, int, error) {
	made, err := cl.ContainerExecCreate(ctx, "any", container.ExecOptions{
		Cmd:          words,
		AttachStdin:  true,
		AttachStdout: true,
		AttachStderr: true,
	})
	if err != nil {
		return nil, 0, err
	}
	att, err := cl.ContainerExecAttach(ctx, made.ID, container.ExecAttachOptions{})
	if err != nil {
		return nil, 0, err
	}
	defer att.Close()
	wrote := make(chan error, 1)
	go func() {
		_, err := att.Conn.Write(in)
		wrote <- errors.Join(err, att.CloseWrite())
	}()
	var out bytes.Buffer
	if _, err := stdcopy.StdCopy(&out, &out, att.Reader); err != nil {
		return nil, 0, err
	}
	st, err := cl.ContainerExecInspect(ctx, made.ID)
	return out.Bytes(), st.ExitCode, errors.Join(err, <-wrote)
}

// listFiles lists the files of a tree with their modes and hashes, and links with their targets.
func listFiles(t *testing.T, root string) string {
	t.Helper()
	var lines []string
	err := filepath.WalkDir(root, func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(root, path)
		info, err := d.Info()
		if err != nil {
			return err
		}
		line := rel + " " + info.Mode().String()
		switch {
		case info.Mode().IsRegular():
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			line += fmt.Sprintf(" %x", sha256.Sum256(data))
		case info.Mode()&os.ModeSymlink != 0:
			to, err := os.Readlink(path)
			if err != nil {
				return err
			}
			line += " " + to
		}
		lines = append(lines, line)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
