package volumetransfer

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"golang.org/x/sys/unix"
)

// This file has the program in the durability test's containers. Each write is a numbered record that no other write
// overwrites, so a search of the disks shows which ones exist.

const (
	recordFormat = "#%06d\n"
	recordSize   = 8
	tableSize    = 2048 * recordSize
)

type writeMethod string

const (
	newFile writeMethod = "new file"
	inPlace writeMethod = "in place"
	mapped  writeMethod = "mmap"
)

// program is the process of a running container.
type program struct {
	node *dataNode
	name string
	// isReplica is false for 'docker run' and Docker Compose.
	isReplica bool
	mounts    []*openMount
}

// openMount follows its directory or file through renames, as a mount does.
type openMount struct {
	volume string
	dir    *os.Root // nil for a config file
	file   *os.File // the config file, or the directory's table once it is written
	memory []byte   // the mapped table
	writes []writeID
	// isContested is set while start-first may keep another container's version of the volume instead.
	isContested bool
}

func (n *dataNode) startProgram(id string, isReplica bool) *program {
	p := &program{node: n, name: id, isReplica: isReplica}
	for _, point := range n.engine.setState(id, container.StateRunning).Mounts {
		if strings.HasPrefix(point.Destination, "/.miniswarm") {
			continue
		}
		m := &openMount{volume: filepath.Base(filepath.Dir(point.Source)), writes: writesIn(point.Source)}
		var err error
		if point.Type == mount.TypeBind {
			m.file, err = os.OpenFile(point.Source, os.O_WRONLY|os.O_APPEND, 0)
		} else {
			m.dir, err = os.OpenRoot(point.Source)
		}
		n.c.must(err)
		p.mounts = append(p.mounts, m)
		n.c.logf("  %s starts on %s with %s %v", id, n.id, m.volume, m.writes)
	}
	n.programs[id] = p
	n.noteOverlaps(false)
	return p
}

func (p *program) exit() {
	n := p.node
	n.c.logf("  %s exits", p.name)
	p.noteUse()
	for _, m := range p.mounts {
		if m.memory != nil {
			n.c.must(unix.Munmap(m.memory))
		}
		if m.file != nil {
			n.c.must(m.file.Close())
		}
		if m.dir != nil {
			n.c.must(m.dir.Close())
		}
	}
	delete(n.programs, p.name)
	n.engine.setState(p.name, container.StateExited)
}

func (p *program) noteUse() {
	for _, m := range p.mounts {
		p.node.c.ledger.use(m.writes, p.isReplica && !m.isContested)
	}
}

// noteOverlaps finds the volumes that two containers have. When one exits, the other has won only once the agent has
// noticed that.
func (n *dataNode) noteOverlaps(hasNoticedExits bool) {
	for _, p := range n.programs {
		for _, m := range p.mounts {
			m.isContested = p.overlaps(m) || m.isContested && !hasNoticedExits
		}
	}
}

func (p *program) overlaps(m *openMount) bool {
	for _, other := range p.node.programs {
		if other != p && other.isReplica && other.has(m.volume) {
			return m.volume != namedVolume
		}
	}
	return false
}

func (p *program) has(volume string) bool {
	return slices.ContainsFunc(p.mounts, func(m *openMount) bool { return m.volume == volume })
}

// write writes one record to each mount.
func (p *program) write() {
	c := p.node.c
	for _, m := range p.mounts {
		method := pick(c, c.methods...)
		if m.dir == nil {
			method = inPlace
		}
		origin := fmt.Sprintf("%s, by %s on %s", method, p.name, p.node.id)
		isInEarlierCopy := !p.isReplica && slices.Contains(c.ledger.earlierCopies, p.node.engine.data(m.volume))
		id := c.ledger.acknowledge(write{volume: m.volume, origin: origin, isReplaced: m.isContested || isInEarlierCopy})
		c.logf("  write %d to %s (%s)", id, m.volume, origin)
		c.must(m.write(id, method))
	}
}

func (m *openMount) write(id writeID, method writeMethod) (err error) {
	m.writes = append(m.writes, id)
	record, offset := fmt.Appendf(nil, recordFormat, id), int64(id)*recordSize
	if m.dir == nil {
		_, err = m.file.Write(record)
		return err
	}
	if method == newFile {
		return m.dir.WriteFile(fmt.Sprint("row", id), record, 0o644)
	}
	if err := m.openTable(); err != nil {
		return err
	}
	if method == mapped {
		copy(m.memory[offset:offset+recordSize], record)
		return nil
	}
	_, err = m.file.WriteAt(record, offset)
	return err
}

// openTable opens a preallocated file, whose size no write changes.
func (m *openMount) openTable() (err error) {
	if m.file != nil {
		return nil
	}
	if m.file, err = m.dir.OpenFile("table", os.O_RDWR|os.O_CREATE, 0o644); err != nil {
		return err
	}
	if err := m.file.Truncate(tableSize); err != nil {
		return err
	}
	m.memory, err = unix.Mmap(int(m.file.Fd()), 0, tableSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	return err
}

// writesIn returns the records in a file or below a directory. What cannot be read counts as lost.
func writesIn(root string) (ids []writeID) {
	_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return nil
		}
		content, _ := os.ReadFile(path)
		for _, rest := range bytes.Split(content, []byte("#"))[1:] {
			digits, _, _ := bytes.Cut(rest, []byte("\n"))
			if id, err := strconv.Atoi(string(digits)); err == nil {
				ids = append(ids, writeID(id))
			}
		}
		return nil
	})
	return ids
}
