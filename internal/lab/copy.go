package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// Copy clones a host like a virtual machine and boots the clone. The clone has its own address and host name.
// Everything else is a copy: the engine with its containers, and the daemon's state. A running host is frozen for the
// second or two that this takes. Copy returns the name of the clone.
func (l *Lab) Copy(ctx context.Context, host string) (string, error) {
	if l.opts.EngineOnDisk { // the engine's files name their directory, and cannot be edited inside the image
		return "", fmt.Errorf("cannot copy host %s: the lab was made with --engine-on-disk; use one without it", host)
	}
	name := ""
	if err := l.locked(ctx, host, func() error {
		h, err := l.host(host)
		if err != nil {
			return err
		}
		if name, err = l.addHost(ctx, h.EngineDir); err != nil {
			return err
		}
		if err := l.copyHost(ctx, h, name); err != nil {
			return errors.Join(err, l.dropHost(ctx, name))
		}
		return nil
	}); err != nil {
		return "", fmt.Errorf("cannot copy host %s: %w", host, err)
	}
	if err := l.startHost(ctx, name); err != nil {
		return name, fmt.Errorf("host %s was copied to %s (do not copy it again), but %s did not start: %w",
			host, name, name, l.withStartHint(err, name))
	}
	return name, nil
}

// copyHost gives a new host the disk of h, and tells the other hosts its address.
func (l *Lab) copyHost(ctx context.Context, h hostRecord, name string) error {
	if err := l.whileFrozen(ctx, h, func() error { return l.copyDisk(ctx, h.Name, name) }); err != nil {
		return err
	}
	r, err := l.host(name)
	if err != nil {
		return err
	}
	return l.announceAddr(ctx, r.Addr)
}

// addHost adds a host to the record, the lab's state file.
func (l *Lab) addHost(ctx context.Context, engineDir string) (name string, err error) {
	err = l.update(ctx, func(r *record) error {
		n := len(r.Hosts) + 1
		if n > maxNodes {
			return fmt.Errorf("the lab already has %d hosts, the maximum", maxNodes)
		}
		addr := hostAddr(r.Subnet, n)
		if i := slices.IndexFunc(r.Hosts, func(h hostRecord) bool { return h.Addr == addr }); i >= 0 {
			return fmt.Errorf("a new host always gets the next address, %s, but %s was moved there; "+
				"'miniswarm lab move %[2]s %s' gives %[2]s another address, which breaks its open connections",
				addr, r.Hosts[i].Name, flagsOf(l.dir))
		}
		name = hostName(n)
		r.Hosts = append(r.Hosts, hostRecord{Name: name, Addr: addr, EngineDir: engineDir})
		return nil
	})
	return name, err
}

// dropHost removes a host that has not booted yet.
func (l *Lab) dropHost(ctx context.Context, name string) error {
	return errors.Join(os.RemoveAll(l.path(name)), l.update(ctx, func(r *record) error {
		r.Hosts = slices.DeleteFunc(r.Hosts, func(h hostRecord) bool { return h.Name == name })
		return nil
	}))
}

// whileFrozen runs do while the host is frozen. A host that is off or paused already needs no freezing.
func (l *Lab) whileFrozen(ctx context.Context, h hostRecord, do func() error) error {
	if !h.Init.alive() || slices.Contains(h.Faults, hostPaused) {
		return do()
	}
	at, unified, err := l.moveToCgroup(ctx, h, "freezer")
	if err != nil {
		return err
	}
	err = freeze(ctx, at, unified, true)
	if err == nil {
		err = do()
	}
	return errors.Join(err, freeze(context.WithoutCancel(ctx), at, unified, false))
}

// copyDisk copies the disk of one host to another, without logs and sockets.
func (l *Lab) copyDisk(ctx context.Context, from, to string) error {
	if err := os.MkdirAll(l.path(to, "etc"), 0o755); err != nil {
		return err
	}
	for _, part := range []string{"docker", stateDir, diskFile, filepath.Join("etc", "upper")} {
		if _, err := os.Lstat(l.path(from, part)); errors.Is(err, os.ErrNotExist) {
			continue
		}
		// Extended attributes are what overlay file systems mark deleted files with.
		if _, err := run(ctx, "", "cp", "-a", "--reflink=auto", "--sparse=always", l.path(from, part),
			l.path(to, part)); err != nil {
			return err
		}
	}
	// Engines store the path of their directory, and both hosts share a file system.
	files, err := filepath.Glob(l.path(to, "docker", "containers", "*", "*.json"))
	if err != nil {
		return err
	}
	for _, path := range files {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if err := os.WriteFile(path, bytes.ReplaceAll(text, []byte(l.path(from, "docker")),
			[]byte(l.path(to, "docker"))), 0o600); err != nil {
			return err
		}
	}
	return nil
}
