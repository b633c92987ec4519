package lab

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// ErrNotFound is returned when no lab of that name exists.
var ErrNotFound = errors.New("no such lab")

// ErrExists is returned by Up when a lab of that name is up.
var ErrExists = errors.New("a lab with this name is already running")

// Files of a lab's directory and of a host's directory in it.
const (
	recordFile   = "lab.json"
	lockFile     = "lock"
	bootFile     = "boot.sh"
	runcFile     = "runc.sh"
	engineSocket = "docker.sock"
	daemonSocket = "miniswarm.sock"
	bootLog      = "boot.log"
	engineLog    = "dockerd.log"
	daemonLog    = "miniswarm.log"
	registryLog  = "registry.log"
)

// temporaryPrefix begins the names of directories that are being created or deleted. Every later run removes what is
// left of them.
const temporaryPrefix = ".miniswarm-lab-"

// isLab reports whether a directory is a lab's. A lab has its record from the beginning to the end.
func isLab(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, recordFile))
	return err == nil
}

// record is lab.json, which all processes share.
type record struct {
	Name    string
	Created time.Time
	// BootID is the boot of the machine in which the processes below were started.
	BootID string
	Subnet netip.Prefix
	// Owner is the process an ephemeral lab belongs to; zero for a lab that stays.
	Owner process
	// Builder is the process whose Up has not returned yet.
	Builder  process
	Options  Options
	Registry process
	Hosts    []hostRecord
	// Losses are the frames that the switch drops.
	Losses []loss `json:",omitempty"`
}

// hostRecord is the state of one host. A zero process does not run.
type hostRecord struct {
	Name    string
	Addr    netip.Addr
	Manager bool
	// Init is the host's first process, pid 1 inside; it and all others are recorded by their pid on the machine.
	Init   process
	Engine process
	Daemon process
	Cut    bool
	// EngineDir has the programs of the host's engine; empty for the machine's own.
	EngineDir string `json:",omitempty"`
	// Home is the first address of a host that was moved; invalid for all others.
	Home netip.Addr `json:",omitzero"`
	// Ahead is the offset of the daemon's clock.
	Ahead time.Duration `json:",omitempty"`
	// Faults are the faults that were injected and not ended, except Cut.
	Faults []string `json:",omitempty"`
}

// home returns the first address of the host. The hardware address follows from it and does not change.
func (h hostRecord) home() netip.Addr {
	if h.Home.IsValid() {
		return h.Home
	}
	return h.Addr
}

func (r *record) host(name string) (*hostRecord, error) {
	for i := range r.Hosts {
		if r.Hosts[i].Name == name {
			return &r.Hosts[i], nil
		}
	}
	known := make([]string, len(r.Hosts))
	for i, h := range r.Hosts {
		known[i] = h.Name
	}
	return nil, fmt.Errorf("no host %q in lab %q; its hosts are %s", name, r.Name, strings.Join(known, ", "))
}

// up reports whether anything of the lab runs or is about to.
func (r *record) up() bool {
	if r.Registry.alive() || r.Builder.alive() {
		return true
	}
	return slices.ContainsFunc(r.Hosts, func(h hostRecord) bool { return h.Init.alive() })
}

// readRecord reads lab.json. Processes of an earlier boot of the machine are dead, whatever their pids say now.
func readRecord(dir string) (*record, error) {
	data, err := os.ReadFile(filepath.Join(dir, recordFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %q", ErrNotFound, filepath.Base(dir))
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read lab %q: %w", filepath.Base(dir), err)
	}
	var r record
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, fmt.Errorf("cannot read lab %q: %s is damaged: %w; `miniswarm lab down %s` removes the lab",
			filepath.Base(dir), filepath.Join(dir, recordFile), err, flagsOf(dir))
	}
	if r.BootID != bootID() {
		r.Owner, r.Builder, r.Registry = staleProcess(r.Owner), process{}, process{}
		for i := range r.Hosts {
			h := &r.Hosts[i]
			h.Init, h.Engine, h.Daemon, h.Cut, h.Faults = process{}, process{}, process{}, false, nil
		}
	}
	return &r, nil
}

// writeRecord replaces lab.json in one step.
func writeRecord(dir string, r *record) error {
	data, err := json.MarshalIndent(r, "", "  ")
	if err == nil {
		err = safefile.WriteUnsynced(filepath.Join(dir, recordFile), append(data, '\n'), 0o644)
	}
	if err != nil {
		return fmt.Errorf("cannot save the state of lab %q: %w", r.Name, err)
	}
	return nil
}

// removed is the error for a lab that was removed after it was opened.
func (l *Lab) removed() error { return fmt.Errorf("%w: %q has been removed", ErrNotFound, l.name) }

// update changes lab.json under the lab's lock.
func (l *Lab) update(ctx context.Context, change func(*record) error) error {
	unlock, err := lock(ctx, filepath.Join(l.dir, lockFile))
	if errors.Is(err, fs.ErrNotExist) {
		return l.removed()
	}
	if err != nil {
		return fmt.Errorf("cannot lock lab %q: %w", l.name, err)
	}
	defer unlock()
	r, err := readRecord(l.dir)
	if err != nil {
		return err
	}
	if err := change(r); err != nil {
		return err
	}
	return writeRecord(l.dir, r)
}

// updateHost changes one host's part of lab.json under the lab's lock.
func (l *Lab) updateHost(ctx context.Context, name string, change func(*hostRecord)) error {
	return l.update(ctx, func(r *record) error {
		h, err := r.host(name)
		if err != nil {
			return err
		}
		change(h)
		return nil
	})
}

// host reads the record of one host.
func (l *Lab) host(name string) (hostRecord, error) {
	r, err := readRecord(l.dir)
	if errors.Is(err, ErrNotFound) {
		return hostRecord{}, l.removed()
	}
	if err != nil {
		return hostRecord{}, err
	}
	h, err := r.host(name)
	if err != nil {
		return hostRecord{}, err
	}
	return *h, nil
}

// running reads one host and reports an error when its power is off.
func (l *Lab) running(name string) (hostRecord, error) {
	h, err := l.host(name)
	if err == nil && !h.Init.alive() {
		err = fmt.Errorf("host %s of lab %q is off; `miniswarm lab start %s %s` boots it",
			name, l.name, name, flagsOf(l.dir))
	}
	return h, err
}

// lock locks the file at path and waits for the lock if another process holds it. The kernel releases the lock of a
// process that dies.
func lock(ctx context.Context, path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	for {
		taken, err := tryLock(f)
		if err != nil {
			f.Close()
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
		if taken {
			return func() { f.Close() }, nil
		}
		if !retry.Sleep(ctx, 20*time.Millisecond) {
			f.Close()
			return nil, fmt.Errorf("another process holds the lock %s: %w", path, context.Cause(ctx))
		}
	}
}

// bootID names the machine's current boot.
func bootID() string {
	data, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(data))
}

// labID is a short name for the lab in this directory, for kernel objects whose names must be unique on the machine.
func labID(dir string) string {
	sum := sha256.Sum256([]byte(dir))
	return hex.EncodeToString(sum[:4])
}
