package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

const (
	stackName   = "fastapi"
	serviceName = "fastapi_fastapi-app"
	imageTag    = "kennethan/fastapi-app-prime:latest"
	// limit is the CPU limit of each container. Twelve containers, three engines and the load share this machine.
	limit = "0.10"
)

var allNodes = []string{"vm1", "vm2", "vm3"}

// demo is one run of the demo.
type demo struct {
	set    settings
	out    *printer
	report *report

	lab             *lab.Lab
	hosts           []lab.Host // vm1, the manager, first
	image           string
	firstContainers map[string]string // start times of the first four containers, by id

	one, four, twelve phase // the loads of steps 2, 8 and 10
}

// Hints follow an unexpected result.
const (
	// bugHint is for a result that the speed of the machine does not explain.
	bugHint = "; this is a bug in miniswarm, please report it"
	// binaryHint is for output that the demo does not understand.
	binaryHint = "; the miniswarm binary may not match this demo: rebuild it with 'make build'"
)

// expect returns an error if a result is not as expected.
func expect(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf("unexpected result: "+format, args...)
}

// prepare builds the image and starts the hosts. The working directory is dir afterwards.
func (s *demo) prepare(ctx context.Context, dir string) error {
	s.out.step("Three hosts on this machine",
		"Each has 1 GiB of memory, and its own network, processes, Docker Engine and miniswarm daemon. "+
			"They are not a cluster yet.")
	if _, err := os.Stat(s.set.miniswarm); err != nil {
		return fmt.Errorf("%w; run `make build`, or name the binary with -miniswarm", err)
	}
	build := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", filepath.Join(dir, "prime"), ".")
	build.Dir, build.Env = s.set.prime, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("cannot build the service: %w\n%s", err, out)
	}
	for _, name := range []string{"Dockerfile", "compose.yml"} {
		text, err := os.ReadFile(filepath.Join(s.set.prime, name))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o644); err != nil {
			return err
		}
	}
	began := time.Now()
	l, err := lab.Up(ctx, lab.Options{Name: fmt.Sprintf("demo-%d", os.Getpid()), Nodes: 3, StateDir: s.set.stateDir,
		MiniswarmBinary: s.set.miniswarm, Network: "cloud", Memory: 1 << 30, Ephemeral: true}, s.out.file)
	if err != nil {
		return err
	}
	s.lab = l
	s.report.Seconds.LabUp = since(began)
	if err := s.loadImage(ctx, dir); err != nil {
		return errors.Join(err, l.Down(context.WithoutCancel(ctx)))
	}
	return nil
}

// loadImage puts the service's image on every host, so that later measurements do not include the registry.
func (s *demo) loadImage(ctx context.Context, dir string) (err error) {
	if s.hosts, err = s.lab.Hosts(); err != nil {
		return err
	}
	if s.image, err = s.lab.BuildImage(ctx, "vm1", dir, imageTag); err != nil {
		return err
	}
	if err := s.lab.Preload(ctx, s.image); err != nil {
		return err
	}
	// From here on commands run in the directory of compose.yml, and miniswarm is on PATH.
	if err := os.Chdir(dir); err != nil {
		return err
	}
	s.out.command("vm1", "export IMAGE="+s.image+" CPUS="+limit)
	return errors.Join(os.Setenv("IMAGE", s.image), os.Setenv("CPUS", limit),
		os.Setenv("PATH", filepath.Dir(s.set.miniswarm)+string(os.PathListSeparator)+os.Getenv("PATH")))
}

// commandLine returns a command as a shell reads it.
func commandLine(argv []string) string {
	words := slices.Clone(argv)
	for i, word := range words {
		if strings.ContainsAny(word, " *?$&|;<>()") {
			words[i] = "'" + word + "'"
		}
	}
	return strings.Join(words, " ")
}

// run shows a command, runs it on a host and shows its output.
func (s *demo) run(ctx context.Context, host string, argv ...string) error {
	s.out.command(host, commandLine(argv))
	out, end := s.out.output()
	err := s.lab.Exec(ctx, host, argv, lab.Stdio{Out: out, Err: out})
	end()
	return err
}

// runShown is like run and also returns the output.
func (s *demo) runShown(ctx context.Context, host string, argv ...string) (string, error) {
	s.out.command(host, commandLine(argv))
	text, err := s.lab.Output(ctx, host, argv...)
	fmt.Fprint(s.out.file, text)
	return text, err
}

// runQuietly runs a command on a host without showing it, and returns its output.
func (s *demo) runQuietly(ctx context.Context, host string, argv ...string) (string, error) {
	text, err := s.lab.Output(ctx, host, argv...)
	return strings.TrimSpace(text), err
}

// address returns the address of a host.
func (s *demo) address(name string) string {
	i := slices.IndexFunc(s.hosts, func(h lab.Host) bool { return h.Name == name })
	return s.hosts[i].Addr.String()
}

// urls returns http://ADDRESS of some hosts.
func (s *demo) urls(names ...string) []string {
	var out []string
	for _, name := range names {
		out = append(out, "http://"+s.address(name))
	}
	return out
}

func since(t time.Time) float64 { return round(time.Since(t).Seconds()) }

// round rounds seconds to two decimals.
func round(seconds float64) float64 { return float64(int(seconds*100+0.5)) / 100 }
