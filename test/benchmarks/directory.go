package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/lab"
)

func directoryFlags(f *flag.FlagSet) func(context.Context, *table) error {
	d := &directoryBenchmark{times: map[string][]time.Duration{}, peaks: map[string]int64{}}
	f.IntVar(&d.rounds, "rounds", 3, "how many `times` each kind of data is backed up and moved")
	f.IntVar(&d.size, "mib", 1024, "the `size` of the data, in files of 64 MiB; the disk needs three times that")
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
		s, err := newMiniswarm(ctx, b, 3, 1)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, s.tearDown()) }()
		if err := s.waitReady(ctx); err != nil {
			return err
		}
		d.s, d.binary, d.out, d.dir = s, b.miniswarm, out, b.dir
		d.leader, d.from, d.to = s.hosts[0], s.hosts[1], s.hosts[2]
		return d.compare(ctx)
	}
}

// directoryBenchmark backs up and moves the data of a running service, as a named volume and as a host directory.
type directoryBenchmark struct {
	backupBenchmark
	// These are by operation and kind of data. A peak is the sum of those of the command and the three daemons.
	times map[string][]time.Duration
	peaks map[string]int64
}

func (d *directoryBenchmark) compare(ctx context.Context) error {
	// Each host has its own /run. The mount puts the directory on the disk of the named volumes.
	for _, h := range []lab.Host{d.from, d.to} {
		const bind = `d=$(docker info -f '{{.DockerRootDir}}')/bench; mkdir "$d" /run/bench; mount --bind "$d" /run/bench`
		if _, err := d.shell(ctx, h, bind); err != nil {
			return err
		}
	}
	if _, err := d.timed(ctx, "echo SWMBKP-1-$(head -c 32 /dev/urandom | base64 | tr -d =) > key; "+
		"$M node update --availability pause "+d.leader.Name); err != nil {
		return err
	}
	if err := d.round(ctx, "volume", "warm-up"); err != nil { // the daemons' heaps grow in their first transfer
		return err
	}
	clear(d.times)
	clear(d.peaks)
	for i := range 2 * d.rounds {
		kind := []string{"volume", "directory", "directory", "volume"}[i%4] // neither always comes first
		if err := d.round(ctx, kind, fmt.Sprint("bench", i)); err != nil {
			return err
		}
	}
	for _, operation := range []string{"backup", "move"} {
		volume, directory := operation+" of a volume", operation+" of a directory"
		d.out.add(fmt.Sprintf("%d MiB: %s", d.size, volume), summary(d.times[volume]), mib(d.peaks[volume]))
		d.out.add(fmt.Sprintf("%d MiB: %s", d.size, directory), summary(d.times[directory]), mib(d.peaks[directory]),
			fmt.Sprintf("%.2fx the time", median(d.times[directory]).Seconds()/median(d.times[volume]).Seconds()),
			fmt.Sprintf("%.2fx the memory", float64(d.peaks[directory])/float64(d.peaks[volume])))
	}
	return nil
}

func (d *directoryBenchmark) round(ctx context.Context, kind, name string) (err error) {
	source := "/run/bench/" + name
	options := fmt.Sprintf(`--mount type=bind,src=%s,dst=/data --label '%s=[{"Volume":%q,"Path":%[1]q}]'`,
		source, cluster.LabelHostData, name)
	if kind == "volume" {
		options = "--mount dst=/data,src=" + name
		if source, err = d.createVolume(ctx, d.from, name); err != nil {
			return err
		}
	}
	files, inHost := d.size/backupFileMiB, fmt.Sprintf("/proc/%d/root%s", d.from.PID, source)
	if err := fillVolume(inHost, files, backupFileMiB<<20, backupFileMiB<<20); err != nil {
		return err
	}
	if _, err := d.timed(ctx, fmt.Sprintf(`$M node update --availability pause %s
		$M service create -q --name user %s %s
		$M node update --availability active %[1]s`, d.to.Name, options, d.s.image)); err != nil {
		return err
	}
	if err := waitUntil(ctx, "the cluster knows "+name, func(ctx context.Context) (bool, error) {
		_, err := d.timed(ctx, "$M volume inspect "+name)
		return true, err
	}); err != nil {
		return err
	}
	if err := d.record(ctx, "backup of a "+kind, "backup --all --key-file key out"); err != nil {
		return err
	}
	out := filepath.Join(d.dir, "out")
	if info, err := os.Stat(out); err != nil || info.Size() < int64(files*backupFileMiB)<<20 {
		return errors.Join(fmt.Errorf("the backup lacks the %s", kind), err)
	}
	if err := os.Remove(out); err != nil {
		return err
	}
	if err := d.record(ctx, "move of a "+kind, "volume move "+name+" "+d.to.Name); err != nil {
		return err
	}
	return d.remove(ctx, name)
}

func (d *directoryBenchmark) remove(ctx context.Context, name string) error {
	if _, err := d.timed(ctx, "$M service rm user"); err != nil {
		return err
	}
	for _, h := range []lab.Host{d.from, d.to} {
		if err := waitUntil(ctx, "the containers are gone", func(ctx context.Context) (bool, error) {
			ids, err := d.shell(ctx, h, "docker ps -aq -f name=user")
			return ids == "", err
		}); err != nil {
			return err
		}
	}
	_, err := d.timed(ctx, fmt.Sprintf("$M volume rm --outdated %s; $M volume rm %[1]s", name))
	for _, h := range []lab.Host{d.from, d.to} {
		_, failed := d.shell(ctx, h, "rm -rf /run/bench/"+name)
		err = errors.Join(err, failed)
	}
	return err
}

// record runs a command of miniswarm, and notes its time and memory.
func (d *directoryBenchmark) record(ctx context.Context, what, command string) error {
	var pids []string
	for _, h := range d.s.hosts {
		pid, err := processWith(h.DaemonSocket)
		if err != nil {
			return err
		}
		if err := os.WriteFile("/proc/"+pid+"/clear_refs", []byte("5"), 0); err != nil {
			return err
		}
		pids = append(pids, pid)
	}
	d.commandPeak = 0
	took, err := d.timed(ctx, "exec $M "+command)
	sum := d.commandPeak
	for _, pid := range pids {
		peak, failed := statusBytes(pid, "VmHWM")
		sum, err = sum+peak, errors.Join(err, failed)
	}
	d.times[what], d.peaks[what] = append(d.times[what], took), max(d.peaks[what], sum)
	return err
}
