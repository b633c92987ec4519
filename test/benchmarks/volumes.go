package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

func volumesFlags(f *flag.FlagSet) func(context.Context, *table) error {
	rounds := f.Int("rounds", 3, "how many `times` each volume is carried")
	large := f.Int("mib", 1024, "the `size` of the four large files together")
	small := f.Int("files", 100_000, "how many small `files`, of up to 8 KiB")
	return func(ctx context.Context, out *table) (err error) {
		if *rounds < 1 {
			return errors.New("-rounds must be at least 1")
		}
		if err := lab.Check(); err != nil {
			return err
		}
		b, err := build(ctx)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, b.remove()) }()
		s, err := newMiniswarm(ctx, b, 3, 1)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, s.tearDown()) }()
		if err := s.waitReady(ctx); err != nil {
			return err
		}
		v := &volumeBenchmark{s: s, binary: b.miniswarm, out: out, rounds: *rounds}
		v.leader, v.from, v.to = s.hosts[0], s.hosts[1], s.hosts[2]
		if err := v.startSSH(ctx); err != nil {
			return err
		}
		return v.withMemory(func() error {
			if err := v.measure(ctx, fmt.Sprintf("%d MiB in 4 files", *large), 4, *large<<18, *large<<18); err != nil {
				return err
			}
			return v.measure(ctx, fmt.Sprintf("%d small files", *small), *small, 1, 8<<10)
		})
	}
}

// volumeBenchmark carries volumes from one worker to another, so that the data also passes through the leader.
type volumeBenchmark struct {
	s                *system
	binary           string
	leader, from, to lab.Host
	out              *table
	rounds, volumes  int
}

func (v *volumeBenchmark) shell(ctx context.Context, h lab.Host, script string) (string, error) {
	said, err := v.s.Output(ctx, h.Name, "sh", "-ec", script)
	if err != nil {
		return "", fmt.Errorf("%s on %s: %w", script, h.Name, err)
	}
	return strings.TrimSpace(said), nil
}

// startSSH lets root on the source log in to the target. Each host has its own /etc and /run.
func (v *volumeBenchmark) startSSH(ctx context.Context) error {
	userKey, err := v.shell(ctx, v.from, `ssh-keygen -q -t ed25519 -N '' -f /run/user-key; cat /run/user-key.pub`)
	if err != nil {
		return err
	}
	hostKey, err := v.shell(ctx, v.to, fmt.Sprintf(`mkdir -p /run/sshd; echo '%s' >/run/authorized
		ssh-keygen -q -t ed25519 -N '' -f /run/host-key
		"$(command -v sshd)" -f /dev/null -h /run/host-key -E /run/sshd.log -o ListenAddress=%s -o UsePAM=yes \
			-o AuthorizedKeysFile=/run/authorized -o PasswordAuthentication=no -o KbdInteractiveAuthentication=no
		cat /run/host-key.pub`, userKey, v.to.Addr))
	if err != nil {
		return err
	}
	if _, err := v.shell(ctx, v.from, fmt.Sprintf(`echo '%s %s' >/run/known
		printf '%%s\n' 'IdentityFile /run/user-key' 'IdentitiesOnly yes' 'UserKnownHostsFile /run/known' \
			'BatchMode yes' >/etc/ssh/ssh_config`, v.to.Addr, hostKey)); err != nil {
		return err
	}
	return waitUntil(ctx, "sshd answers", func(ctx context.Context) (bool, error) {
		_, err := v.shell(ctx, v.from, fmt.Sprintf("ssh %s true", v.to.Addr))
		return true, err
	})
}

// withMemory adds how far each daemon's memory rose during run.
func (v *volumeBenchmark) withMemory(run func() error) error {
	var pids []string
	var before []int64
	for _, h := range []lab.Host{v.from, v.leader, v.to} {
		pid, err := processWith(h.DaemonSocket)
		if err != nil {
			return err
		}
		resident, err := statusBytes(pid, "VmRSS")
		resetPeak := os.WriteFile("/proc/"+pid+"/clear_refs", []byte("5"), 0)
		if err := errors.Join(err, resetPeak); err != nil {
			return err
		}
		pids, before = append(pids, pid), append(before, resident)
	}
	if err := run(); err != nil {
		return err
	}
	var figures []string
	for i, role := range []string{"source", "leader", "target"} {
		peak, err := statusBytes(pids[i], "VmHWM")
		if err != nil {
			return err
		}
		figures = append(figures, role+" "+mib(peak-before[i]))
	}
	v.out.add("more memory of the daemons, at the peak", figures...)
	return nil
}

// measure carries a new volume in each round, first with rsync and then with miniswarm.
func (v *volumeBenchmark) measure(ctx context.Context, what string, files, smallest, largest int) error {
	var rsyncs, syncedRsyncs, moves []time.Duration
	for range v.rounds {
		v.volumes++
		name := fmt.Sprint("bench", v.volumes)
		source, err := v.createVolume(ctx, v.from, name)
		if err != nil {
			return err
		}
		target, err := v.createVolume(ctx, v.to, name+"-rsync")
		if err != nil {
			return err
		}
		if err := fillVolume(fmt.Sprintf("/proc/%d/root%s", v.from.PID, source), files, smallest, largest); err != nil {
			return err
		}
		if err := waitUntil(ctx, "the cluster knows "+name, func(ctx context.Context) (bool, error) {
			_, err := v.s.Output(ctx, v.leader.Name, v.binary, "volume", "inspect", name)
			return true, err
		}); err != nil {
			return err
		}
		syscall.Sync()

		begun := time.Now()
		rsync := fmt.Sprintf("rsync -aHAXS %s/ %s:%s", source, v.to.Addr, target)
		if _, err := v.shell(ctx, v.from, rsync); err != nil {
			return err
		}
		rsyncs = append(rsyncs, time.Since(begun))
		syscall.Sync()
		syncedRsyncs = append(syncedRsyncs, time.Since(begun))

		begun = time.Now()
		if _, err := v.s.Output(ctx, v.leader.Name, v.binary, "volume", "move", name, v.to.Name); err != nil {
			return err
		}
		moves = append(moves, time.Since(begun))

		differences, err := v.shell(ctx, v.to,
			fmt.Sprintf(`moved=$(%s %s); rsync -naHAXSci --delete "$moved/" %s`, mountpointOf, name, target))
		if err != nil {
			return err
		} else if differences != "" {
			return fmt.Errorf("the moved volume differs from rsync's copy:\n%.1000s", differences)
		}
		// The end of the lab has no time for the files of all rounds.
		for h, volumes := range map[*lab.Host]string{&v.from: name, &v.to: name + " " + name + "-rsync"} {
			script := fmt.Sprintf(`dirs=$(%s %s); for d in $dirs; do find "$d" -mindepth 1 -delete; done`,
				mountpointOf, volumes)
			if _, err := v.shell(ctx, *h, script); err != nil {
				return err
			}
		}
	}
	ratio := func(to []time.Duration) float64 { return median(moves).Seconds() / median(to).Seconds() }
	v.out.add(what+": rsync -aHAXS over ssh", summary(rsyncs))
	v.out.add(what+": the same, until it is on disk", summary(syncedRsyncs))
	v.out.add(what+": miniswarm volume move", summary(moves), fmt.Sprintf("%.2fx rsync", ratio(rsyncs)),
		fmt.Sprintf("%.2fx until on disk", ratio(syncedRsyncs)))
	return nil
}

const mountpointOf = "docker volume inspect -f '{{.Mountpoint}}'"

// createVolume returns the directory of a new volume.
func (v *volumeBenchmark) createVolume(ctx context.Context, h lab.Host, name string) (string, error) {
	return v.shell(ctx, h, fmt.Sprintf("%s $(docker volume create %s)", mountpointOf, name))
}

// fillVolume writes files of random bytes, a hundred in each directory.
func fillVolume(dir string, files, smallest, largest int) error {
	random, data := rand.NewChaCha8([32]byte{}), make([]byte, largest)
	for i := range files {
		path := filepath.Join(dir, fmt.Sprint(i/100), fmt.Sprint(i))
		content := data[:smallest+rand.New(random).IntN(largest-smallest+1)]
		random.Read(content)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644)); err != nil {
			return err
		}
	}
	return nil
}
