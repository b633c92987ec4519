package lab

import (
	"errors"
	"io/fs"
	"path/filepath"
)

// This file limits the memory of a simulated host.

// minMemory is enough for an engine, a daemon and a few small containers.
const minMemory = 256 << 20

// limitMemory limits the cgroup of a host to Options.Memory, without swap.
func (l *Lab) limitMemory(h hostRecord) error {
	if l.opts.Memory == 0 {
		return nil
	}
	at, unified, err := l.moveInit(h, "memory")
	if err != nil {
		return err
	}
	if unified {
		return errors.Join(writeNumber(filepath.Join(at, "memory.max"), l.opts.Memory),
			unlessMissing(writeNumber(filepath.Join(at, "memory.swap.max"), 0)))
	}
	// Not every kernel counts swap. Then only the swappiness prevents it, which later groups inherit.
	root, _ := hierarchy("memory")
	return errors.Join(writeNumber(filepath.Join(at, "memory.limit_in_bytes"), l.opts.Memory),
		unlessMissing(writeNumber(filepath.Join(at, "memory.memsw.limit_in_bytes"), l.opts.Memory)),
		writeNumber(filepath.Join(at, "memory.swappiness"), 0),
		writeNumber(filepath.Join(root, l.containersGroup(h), "memory.swappiness"), 0))
}

// dropPageCache frees the pages of a host that is off. They would outlast its cgroup, and serve the next boot without
// counting as its memory.
func (l *Lab) dropPageCache(h hostRecord) error {
	if l.opts.Memory == 0 {
		return nil
	}
	root, unified := hierarchy("memory")
	at := filepath.Join(root, hostGroup(l.dir, h.Name))
	if !unified {
		return unlessMissing(writeNumber(filepath.Join(at, "memory.force_empty"), 0))
	}
	high := filepath.Join(at, "memory.high") // unlike memory.max, it reclaims without calling the OOM killer
	return unlessMissing(errors.Join(writeNumber(high, 0), writeSetting(high, "max")))
}

// unlessMissing returns err unless it says that a file does not exist.
func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
