package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

func backupFlags(f *flag.FlagSet) func(context.Context, *table) error {
	d := &backupBenchmark{}
	f.IntVar(&d.rounds, "rounds", 3, "how many `times` each backup is timed")
	f.IntVar(&d.size, "mib", 1024, "the `size` of the volume, in files of 64 MiB")
	return func(ctx context.Context, out *table) (err error) {
		if d.rounds < 1 || d.size < backupFileMiB {
			return errors.New("-rounds must be at least 1, and -mib at least 64")
		}
		if err := lab.Check(); err != nil {
			return err
		}
		b, err := build(ctx)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.remove()) }()
		s, err := newMiniswarm(ctx, b, 1, 1)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, s.tearDown()) }()
		if err := s.waitReady(ctx); err != nil {
			return err
		}
		d.s, d.binary, d.out, d.leader, d.dir = s, b.miniswarm, out, s.hosts[0], b.dir
		return d.run(ctx)
	}
}

const backupFileMiB = 64

// backupBenchmark saves a volume on its own node.
type backupBenchmark struct {
	volumeBenchmark
	size        int
	dir, volume string
	commandPeak int64
}

// timed runs a script in the benchmark's directory, with the host's daemon.
func (d *backupBenchmark) timed(ctx context.Context, script string) (time.Duration, error) {
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir = d.dir
	cmd.Env = append(cmd.Environ(), "M="+d.binary+" --host unix://"+d.leader.DaemonSocket, "VOLUME="+d.volume,
		"RESTIC_REPOSITORY=repository", "RESTIC_PASSWORD_FILE=key", "RESTIC_CACHE_DIR=cache")
	syscall.Sync()
	begun := time.Now()
	if said, err := cmd.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("%s: %w\n%s", script, err, said)
	}
	if strings.HasPrefix(script, "exec $M") {
		d.commandPeak = max(d.commandPeak, cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss<<10)
	}
	return time.Since(begun), nil
}

func (d *backupBenchmark) run(ctx context.Context) error {
	source, err := d.createVolume(ctx, d.leader, "data")
	if err != nil {
		return err
	}
	d.volume = fmt.Sprintf("/proc/%d/root%s", d.leader.PID, source)
	if err := fillVolume(d.volume, d.size/backupFileMiB, backupFileMiB<<20, backupFileMiB<<20); err != nil {
		return err
	}
	const newKey = "echo SWMBKP-1-$(head -c 32 /dev/urandom | base64 | tr -d =) > key; "
	if _, err := d.timed(ctx, newKey+"$M volume inspect data; restic init"); err != nil {
		return err
	}
	pid, err := processWith(d.leader.DaemonSocket)
	if err != nil {
		return err
	}
	before, err := statusBytes(pid, "VmRSS")
	if err := errors.Join(err, os.WriteFile("/proc/"+pid+"/clear_refs", []byte("5"), 0)); err != nil {
		return err
	}
	if err := d.measureTimes(ctx); err != nil {
		return err
	}
	peak, err := statusBytes(pid, "VmHWM")
	if err != nil {
		return err
	}
	d.out.add("memory at the peak", "the command "+mib(d.commandPeak), "the daemon "+mib(peak-before)+" more")
	return d.measureGrowth(ctx)
}

func (d *backupBenchmark) measureTimes(ctx context.Context) error {
	const backup = "exec $M backup --all --key-file key "
	var tar time.Duration
	for _, c := range []struct{ what, before, script string }{
		{"tar, until it is on disk", "", `tar -cf out -C "$VOLUME" .; sync out`},
		{"backup --all", "", backup + "out"},
		{"backup --all --no-encrypt-data", "", backup + "--no-encrypt-data out"},
		{"backup --all, in use", "$M service create -q --name user --mount src=data,dst=/data " + d.s.image, backup + "out"},
	} {
		if _, err := d.timed(ctx, c.before); err != nil {
			return err
		}
		var times []time.Duration
		for range d.rounds {
			took, err := d.timed(ctx, c.script)
			if err != nil {
				return err
			}
			info, err := os.Stat(filepath.Join(d.dir, "out"))
			if err != nil || info.Size() < int64(d.size/backupFileMiB*backupFileMiB)<<20 {
				return errors.Join(fmt.Errorf("%s lacks the volume", c.what), err)
			}
			if err := os.Remove(filepath.Join(d.dir, "out")); err != nil {
				return err
			}
			times = append(times, took)
		}
		if tar == 0 {
			tar = median(times)
		}
		d.out.add(fmt.Sprintf("%d MiB: %s", d.size, c.what), summary(times),
			fmt.Sprintf("%.2fx tar", median(times).Seconds()/tar.Seconds()))
	}
	return nil
}

// measureGrowth changes a page in each file between two nights, and adds a log of 1 MiB.
func (d *backupBenchmark) measureGrowth(ctx context.Context) error {
	_, err := d.timed(ctx, `night() {
			$M backup --all --key-file key --no-encrypt-data --to-command 'restic backup --stdin --host bench'
			du -sb repository | cut -f1 >> sizes
		}
		night
		for f in "$VOLUME"/*/*; do dd if=/dev/urandom of="$f" bs=8k seek=1000 count=1 conv=notrunc; done
		head -c 1M /dev/urandom > "$VOLUME/0-log"
		night`)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Join(d.dir, "sizes"))
	one, two, _ := strings.Cut(strings.TrimSpace(string(text)), "\n")
	first, err1 := strconv.ParseInt(one, 10, 64)
	second, err2 := strconv.ParseInt(two, 10, 64)
	if err := errors.Join(err, err1, err2); err != nil {
		return err
	}
	d.out.add("restic's repository", mib(first), fmt.Sprintf("the second night adds %s, %.1f %%", mib(second-first),
		100*float64(second-first)/float64(first)))
	return nil
}
