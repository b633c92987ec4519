package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// deployBenchmark measures the way from a project's directory to the cluster, with the commands that a user types. Its
// parts share one lab of four hosts. For images, the engine of the last host stands in for the user's own.
type deployBenchmark struct {
	rounds, imageRounds, imageMiB, changes, deployments, managers int
	withSwarm                                                     bool

	built built
	ours  *system
	out   *table
}

func deployFlags(f *flag.FlagSet) func(context.Context, *table) error {
	d := &deployBenchmark{}
	f.IntVar(&d.rounds, "rounds", 3, "how many `times` the stack is deployed, and 4 -> 12")
	f.IntVar(&d.imageRounds, "image-rounds", 1, "how many `times` the image travels each way")
	f.IntVar(&d.imageMiB, "image-size", 286, "size of the image, and of the base of a change, in `MiB`")
	f.IntVar(&d.changes, "changes", 5, "how many `times` a change travels each way")
	f.IntVar(&d.deployments, "deployments", 100, "after how many `deployments` the disks are measured")
	f.IntVar(&d.managers, "managers", 3, "how many of the four `hosts` are managers, at most 3")
	f.BoolVar(&d.withSwarm, "swarm", true, "deploy the stack on Docker Swarm too, which takes a minute")
	parts := map[string]func(context.Context) error{
		"stack": d.measureStack, "scale": d.measureScaling, "disk": d.measureDisk,
		"image": d.measureImage, "change": d.measureChange,
	}
	only := f.String("parts", "stack,scale,disk,image,change", "which `parts` to measure")
	return func(ctx context.Context, out *table) (err error) {
		names := strings.Split(*only, ",")
		if slices.ContainsFunc(names, func(name string) bool { return parts[name] == nil }) {
			return fmt.Errorf("-parts %s: use stack, scale, image, change and disk, with commas between them", *only)
		}
		if min(d.rounds, d.imageRounds, d.imageMiB, d.changes, d.deployments, d.managers) < 1 || d.managers > 3 {
			return errors.New("every number must be at least 1, and -managers at most 3")
		}
		if err := lab.Check(); err != nil {
			return err
		}
		d.out = out
		if d.built, err = build(ctx); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, d.built.remove()) }()
		if d.ours, err = newMiniswarm(ctx, d.built, 4, d.managers); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, d.ours.tearDown()) }()
		if err := d.ours.waitReady(ctx); err != nil {
			return err
		}
		for _, name := range names {
			if err := parts[name](ctx); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		return nil
	}
}

func (d *deployBenchmark) measureScaling(ctx context.Context) error {
	t := &clusterBenchmark{rounds: d.rounds, ours: d.ours, binary: d.built.miniswarm, out: d.out}
	return t.measureScaling(ctx)
}

// usersHost is the host whose engine builds the images.
func (d *deployBenchmark) usersHost() lab.Host { return d.ours.hosts[len(d.ours.hosts)-1] }

// miniswarm runs a command of miniswarm as the user, who reaches the cluster through its first host.
func (d *deployBenchmark) miniswarm(ctx context.Context, args ...string) (finished, error) {
	return typed(ctx, d.usersHost().EngineSocket, d.ours.hosts[0].DaemonSocket, d.built.miniswarm, args...)
}

// docker runs a command of docker against a host's engine.
func docker(ctx context.Context, h lab.Host, args ...string) (finished, error) {
	return typed(ctx, h.EngineSocket, h.DaemonSocket, "docker", args...)
}

// finished is a command that has ended.
type finished struct {
	took   time.Duration
	output string
	peak   int64 // of its memory, as last seen
}

func typed(ctx context.Context, engine, daemon, program string, args ...string) (finished, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	// The classic builder needs no plug-in.
	cmd.Env = append(os.Environ(), "DOCKER_HOST=unix://"+engine, "MINISWARM_HOST=unix://"+daemon, "DOCKER_BUILDKIT=0")
	var said strings.Builder
	cmd.Stdout, cmd.Stderr = &said, &said
	begun := time.Now()
	if err := cmd.Start(); err != nil {
		return finished{}, err
	}
	ended := make(chan error)
	go func() { ended <- cmd.Wait() }()
	// The peak that the kernel reports at the end would include this program's own memory.
	for peak := int64(0); ; {
		select {
		case <-time.After(100 * time.Millisecond):
			now, _ := statusBytes(fmt.Sprint(cmd.Process.Pid), "VmHWM") // the command may just have ended
			peak = max(peak, now)
		case err := <-ended:
			if err != nil {
				err = fmt.Errorf("%s %s: %w\n%s", filepath.Base(program), strings.Join(args, " "), err, &said)
			}
			return finished{time.Since(begun), said.String(), peak}, err
		}
	}
}

// write puts a file below the directory that is removed at the end.
func (b built) write(name string, content []byte) (path string, err error) {
	path = filepath.Join(b.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	return path, os.WriteFile(path, content, 0o755)
}
