package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/BurntSushi/toml"
	"github.com/docker/docker/api/types/system"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/base/diskspace"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/metrics/meter"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// This file has the disk checks of 'miniswarm doctor': free space, inodes and fsync latency. A finding is Good, Bad (a
// warning) or Broken (a failure).

const (
	// Free space below failureSpace is a failure. The raft log has about ten MB. The engine's images are usually on the
	// same file system and fill it.
	failureSpace = 64 << 20
	// The disk's latency is the median of so many writes.
	latencyWrites                  = 5
	warningLatency, failureLatency = 100 * time.Millisecond, time.Second
)

// disk checks the file system of the state directory.
func (m Machine) disk(ctx context.Context) []problems.Finding {
	const check = "disk"
	if _, err := os.Stat(m.StateDir); errors.Is(err, fs.ErrNotExist) {
		return []problems.Finding{problems.Pass(check, "state directory %s does not exist yet", m.StateDir)}
	}
	advice := func() string { return FreeSpaceAdvice(m.StateDir, m.engineDir(ctx)) + "." }
	out, err := space(check, m.StateDir, advice, "a manager stops when its disk is full")
	if err != nil {
		return []problems.Finding{problems.Fail(check, "Check the owner and permissions of the state directory, "+
			"or run the command with sudo.", "%s: %v", m.StateDir, err)}
	}
	return append(out, m.latency(ctx))
}

// engineDisks checks each file system of the engine's directories once.
func (m Machine) engineDisks(dirs []string) (out []problems.Finding) {
	for _, dir := range slices.CompactFunc(dirs, func(a, b string) bool { return device(a) == device(b) }) {
		out = append(out, m.engineDisk(dir)...)
	}
	return out
}

// engineDisk checks the file system of images and containers, unless the state directory is on the same one.
func (m Machine) engineDisk(root string) []problems.Finding {
	const check = "engine disk"
	if root == "" || !strings.HasPrefix(m.EngineHost, "unix://") || device(root) == device(m.StateDir) {
		return nil
	}
	advice := func() string {
		return "Free space on the file system of " + root +
			": 'docker system prune' removes unused images and containers."
	}
	out, err := space(check, root, advice, "this node rejects tasks when the engine's disk is full")
	if err != nil {
		return nil // the engine has another mount namespace: see mounts
	}
	return out
}

// space checks the free space of the file system of dir. consequence says what happens without space.
func space(check, dir string, advice func() string, consequence string) (out []problems.Finding, err error) {
	disk, err := diskspace.Of(dir)
	if err != nil {
		return nil, err
	}
	free, total := disk.Free, disk.Total
	says := fmt.Sprintf("%s free of %s at %s", humanize.Bytes(int64(free)), humanize.Bytes(int64(total)), dir)
	switch {
	case free < failureSpace:
		out = append(out, problems.Fail(check, advice(), "%s; %s", says, consequence).About("full"+dir))
	case usage.DiskNearlyFull(float64(free), float64(total)):
		out = append(out, problems.Warn(check, advice(), "%s", says).About("full"+dir))
	default:
		out = append(out, problems.Pass(check, "%s", says))
	}
	if disk.Inodes > 0 && disk.FreeInodes < 1000 {
		out = append(out, problems.Warn(check,
			"Delete unneeded files, as each uses an inode; 'du --inodes -x DIR' shows where most of them are.",
			"%d inodes free of %d at %s", disk.FreeInodes, disk.Inodes, dir).About("inodes"+dir))
	}
	return out, nil
}

// latency measures how long the disk takes to store a block durably. Raft waits for that with every change.
func (m Machine) latency(ctx context.Context) problems.Finding {
	const check = "disk latency"
	f, err := os.CreateTemp(m.StateDir, ".doctor-*")
	if err != nil {
		return problems.Fail(check, "Check that the file system is neither full nor read-only, "+
			"and the directory's permissions.", "cannot write to %s: %v", m.StateDir, err)
	}
	defer os.Remove(f.Name())
	defer f.Close()
	var took []time.Duration
	block := make([]byte, 4096)
	node, memoryFull := meter.New("", m.StateDir), false
	defer node.Release()
	node.Survey([]string{m.StateDir})
	for range latencyWrites {
		if ctx.Err() != nil {
			break
		}
		began := time.Now()
		_, err := f.Write(block)
		if err == nil {
			err = f.Sync()
		}
		if err != nil {
			return problems.Fail(check,
				"Free space on the disk. If the kernel's log (dmesg) shows disk errors, replace the disk.",
				"cannot write to %s: %v", m.StateDir, err)
		}
		took = append(took, time.Since(began))
		memoryFull = memoryFull || node.Sample(nil).Node.MemoryFull()
	}
	if len(took) == 0 {
		return problems.Warn(check, "Run 'miniswarm doctor' again.",
			"the check timed out before it could measure the disk's speed")
	}
	slices.Sort(took)
	return latencyFinding(check, took[len(took)/2].Round(10*time.Microsecond), memoryFull)
}

func latencyFinding(check string, median time.Duration, memoryFull bool) problems.Finding {
	advice := "Find out what keeps the disk busy: every cluster change waits for it. Or, on that node: 1. " +
		"Run 'miniswarm stop'. 2. Move the state directory to a faster disk. 3. " +
		"Set MINISWARM_STATE_DIR in /etc/default/miniswarm. 4. Run 'miniswarm start'."
	if memoryFull {
		advice = "The node's memory is full, so it keeps reading its programs from the disk. Scale down, or add memory."
	}
	const says = "writing 4 KiB to disk (with fsync) takes %s"
	switch {
	case median >= failureLatency:
		return problems.Fail(check, advice, says+", too slow for a manager", median)
	case median >= warningLatency:
		return problems.Warn(check, advice, says, median)
	}
	return problems.Pass(check, says, median)
}

// FreeSpaceAdvice returns a hint on how to free space on the file system of a state directory. engineDir is where the
// engine keeps images and containers, "" if that is not known.
func FreeSpaceAdvice(stateDir, engineDir string) string {
	var ways []string
	// Package node keeps this log when it recovers a cluster.
	if former := filepath.Join(stateDir, "raft.former"); dirSize(former) > 0 {
		ways = append(ways, fmt.Sprintf("delete %s (%s), the cluster's data from before the latest recovery",
			former, humanize.Bytes(int64(dirSize(former)))))
	}
	if engineDir != "" && device(engineDir) == device(stateDir) {
		ways = append(ways, "'docker system prune' removes unused images and containers")
	}
	if len(ways) == 0 {
		ways = append(ways, "delete unneeded files, or enlarge the file system")
	}
	return "Free space on the file system of " + stateDir + ": " + strings.Join(ways, "; ")
}

// dirSize returns the size of a directory's files, as far as they can be read.
func dirSize(dir string) (n uint64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			if fi, err := d.Info(); err == nil {
				n += uint64(fi.Size())
			}
		}
		return nil
	})
	return n
}

// device returns the number of a path's file system, 0 if there is none.
func device(path string) uint64 {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return 0
	}
	return uint64(st.Dev)
}

// containerdConfig is the configuration of a containerd that runs as a service.
const containerdConfig = "/etc/containerd/config.toml"

// EngineDirs returns where the engine on this machine keeps its data.
func EngineDirs(info system.Info) []string { return engineDirs(info, containerdConfig) }

// engineDirs returns where the engine keeps its data, first images and containers. With the containerd image store,
// these are in containerd's directory, which the engine's data-root does not move. config is containerd's file.
func engineDirs(info system.Info, config string) []string {
	containerdStore := slices.Contains(info.DriverStatus, [2]string{"driver-type", "io.containerd.snapshotter.v1"})
	// An engine that finds no containerd starts its own, with the directory below its data-root.
	ownContainerd := info.Containerd != nil &&
		strings.HasSuffix(info.Containerd.Address, "/docker/containerd/containerd.sock")
	if !containerdStore || ownContainerd {
		return []string{info.DockerRootDir}
	}
	var settings struct{ Root string }
	_, _ = toml.DecodeFile(config, &settings) // without the file, the defaults apply
	return []string{cmp.Or(settings.Root, "/var/lib/containerd"), info.DockerRootDir}
}
