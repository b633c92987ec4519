package lab

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"github.com/docker/go-units"
)

// DefaultRoot is the directory below which labs live when no other is named.
const DefaultRoot = "/var/lib/miniswarm-lab"

// maxNodes keeps host addresses (.11 and up) inside the lab's /24 with room to spare.
const maxNodes = 200

// minDiskMiB has room for the two segments that a manager's Raft log always has on disk, plus a margin.
const minDiskMiB = 160

// maxSocketPath is the longest path a unix socket may have (sun_path, less its final zero).
const maxSocketPath = 107

// Options say what Up builds. The zero value is three hosts with a miniswarm daemon each, not yet a cluster.
type Options struct {
	// Name of the lab, unique below StateDir. Lower-case letters, digits and dashes; "lab" if empty.
	Name string
	// Nodes is the number of hosts, named vm1 to vmN; 3 if zero.
	Nodes int
	// Managers is how many of them, from vm1 on, join as managers when Cluster is set; 1 if zero.
	Managers int
	// StateDir is the directory below which the lab gets its own, DefaultRoot if empty. Engines keep images and
	// containers there: it must be on a file system that overlayfs can stand on, so not on an overlay itself.
	StateDir string

	// MiniswarmBinary is the program whose daemon runs on each host. Required unless NoDaemon is set.
	MiniswarmBinary string
	// NoDaemon leaves the miniswarm daemon out: engine-only hosts.
	NoDaemon bool
	// Cluster runs init on vm1 and join on the others, through the miniswarm command line.
	Cluster bool

	// Network is "lan", one Ethernet segment, or "cloud", a routed network like that of rented machines; "lan" if empty.
	Network string

	// DiskMiB gives the state directory of every daemon a file system of its own of that many MiB, at least 160: one
	// that can be filled and made to hang (FillDisk, HangDisk), and that loses what was not synced in Fail. 0 keeps it
	// on the file system of StateDir.
	DiskMiB int
	// EngineOnDisk puts the engine's images, containers and volumes on that file system too.
	EngineOnDisk bool
	// DiskSpeed is the speed of that file system's disk, such as CloudDisk. SlowDisk needs one.
	DiskSpeed DiskSpeed `json:",omitzero"`

	// CPUs is the capacity of each host, such as 0.5: its containers together get that many CPUs, and its node
	// reports them. With 0, each host has all of the machine's.
	CPUs float64
	// HostCPUs is like CPUs, but covers all that runs on a host. Engine, containerd, daemon and each container have the
	// same weight, as with systemd.
	HostCPUs float64 `json:",omitempty"`
	// Memory is the bytes of memory for all that runs on a host, including the pages of its programs and files. Such a
	// host has no swap. With 0, each host has all of the machine's.
	//
	// With Memory or HostCPUs, a host runs its own copy of the engine and of MiniswarmBinary, about 250 MiB.
	// EngineOnDisk puts it on the host's disk.
	Memory int64 `json:",omitempty"`

	// Engine is a directory with dockerd and, if they are not to be the machine's, containerd and runc; or a version
	// below EnginesDir, such as 28.5. Empty means the machine's own engine.
	Engine string
	// HostEngines has the engines of the hosts that differ from Engine, by host name.
	HostEngines map[string]string
	// EngineArgs are appended to every dockerd command line.
	EngineArgs []string
	// DaemonArgs are appended to every miniswarm daemon command line.
	DaemonArgs []string
	// Env is added, as NAME=value, to the environment of engines and daemons.
	Env []string
	// EngineEnv is added to the environment of engines only.
	EngineEnv []string

	// Ephemeral ties the lab to this process: once the process is gone, the next Up on the machine removes
	// what it left. ForTest sets it.
	Ephemeral bool
}

var validName = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,29}$`)

// complete fills in the defaults and reports what cannot be built.
func (o Options) complete() (Options, error) {
	o.Name = cmp.Or(o.Name, "lab")
	o.Nodes = cmp.Or(o.Nodes, 3)
	o.Managers = cmp.Or(o.Managers, 1)
	o.StateDir = cmp.Or(o.StateDir, DefaultRoot)
	o.Network = cmp.Or(strings.ToLower(o.Network), networkLAN)
	if !validName.MatchString(o.Name) {
		return o, fmt.Errorf("invalid lab name %q: use lower-case letters, digits and dashes, at most 30 characters, "+
			"and no dash at the start", o.Name)
	}
	if o.Nodes < 1 || o.Nodes > maxNodes {
		return o, fmt.Errorf("a lab cannot have %d nodes: use 1 to %d", o.Nodes, maxNodes)
	}
	if o.Managers < 1 || o.Managers > o.Nodes {
		return o, fmt.Errorf("a lab cannot have %d managers among %d nodes: use 1 to %d managers",
			o.Managers, o.Nodes, o.Nodes)
	}
	if o.Network != networkLAN && o.Network != networkCloud {
		return o, fmt.Errorf("a lab cannot have the network %q: use %s or %s", o.Network, networkLAN, networkCloud)
	}
	if o.DiskMiB != 0 && o.DiskMiB < minDiskMiB {
		return o, fmt.Errorf("a disk of %d MiB is too small: use at least %d MiB", o.DiskMiB, minDiskMiB)
	}
	if o.EngineOnDisk && o.DiskMiB == 0 {
		return o, fmt.Errorf("lab %s: the hosts have no disk for the engine; give its size with --disk", o.Name)
	}
	if o.DiskSpeed != (DiskSpeed{}) && o.DiskMiB == 0 {
		return o, fmt.Errorf("lab %s: the option DiskSpeed needs DiskMiB", o.Name)
	}
	if o.CPUs != 0 && o.HostCPUs != 0 {
		return o, fmt.Errorf("lab %s: the options CPUs and HostCPUs exclude each other", o.Name)
	}
	if cpus, most := o.CPUs+o.HostCPUs, runtime.NumCPU(); cpus != 0 && !(cpus >= minCPUs && cpus <= float64(most)) {
		return o, fmt.Errorf("a host cannot have %v CPUs on this machine: use %v to %d", cpus, minCPUs, most)
	}
	if o.Memory != 0 && o.Memory < minMemory {
		return o, fmt.Errorf("a host cannot run with %s of memory: use at least %s",
			units.BytesSize(float64(o.Memory)), units.BytesSize(minMemory))
	}
	if !o.NoDaemon && o.MiniswarmBinary == "" {
		return o, fmt.Errorf("lab %s: no miniswarm binary; set Options.MiniswarmBinary or Options.NoDaemon", o.Name)
	}
	if o.NoDaemon && o.Cluster {
		return o, fmt.Errorf("lab %s: the options Cluster and NoDaemon exclude each other", o.Name)
	}
	err := o.findEngines()
	if err != nil {
		return o, fmt.Errorf("lab %q: %w", o.Name, err)
	}
	if o.StateDir, err = absolute(o.StateDir); err != nil {
		return o, fmt.Errorf("cannot find the state directory: %w", err)
	}
	if o.MiniswarmBinary != "" {
		if o.MiniswarmBinary, err = absolute(o.MiniswarmBinary); err != nil {
			return o, fmt.Errorf("cannot find the miniswarm binary: %w", err)
		}
	}
	longest := filepath.Join(o.StateDir, o.Name, hostName(o.Nodes), daemonSocket)
	if len(longest) > maxSocketPath {
		return o, fmt.Errorf("lab %q: the socket path %s is too long (the limit is %d bytes); use a shorter "+
			"state directory (--state-dir)", o.Name, longest, maxSocketPath)
	}
	return o, nil
}
