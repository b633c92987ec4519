package e2e

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"
)

// processMonitor knows which ledgers and migrations run, without asking miniswarm or the engines. Each process connects
// to a Unix socket before it writes. All hosts share one kernel, which closes the connection when the process
// ends, so the monitor sees every overlap, however short, and also through a partition.
type processMonitor struct {
	dir string // has the socket

	mu       sync.Mutex
	all      []monitoredProcess // in the order of their starts
	revived  map[string]bool    // tasks whose containers a person starts again
	overlaps [][2]monitoredProcess
}

type monitoredProcess struct {
	service, version, host, task string
	file                         string // a ledger's device and inode
	started                      time.Time
	revived                      bool
	conn                         net.Conn
}

func (p monitoredProcess) String() string {
	return fmt.Sprintf("task %s of version %s on %s (started at %s, by hand: %t)", p.task, p.version, p.host,
		p.started.Format(chaosTime), p.revived)
}

// runs writes no bytes, which fails once the other end is closed.
func (p monitoredProcess) runs() bool {
	_, err := p.conn.Write(nil)
	return err == nil
}

func startProcessMonitor(t *testing.T) *processMonitor {
	dir, err := os.MkdirTemp(os.Getenv(childVariable), "monitor") // the test's own directory is too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("unix", filepath.Join(dir, "socket"))
	if err != nil {
		t.Fatal(err)
	}
	m := &processMonitor{dir: dir, revived: map[string]bool{}}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { m.admit(conn) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
		for _, p := range m.all {
			p.conn.Close()
		}
	})
	return m
}

func (m *processMonitor) admit(conn net.Conn) {
	p := monitoredProcess{conn: conn, started: time.Now()}
	_ = conn.SetReadDeadline(p.started.Add(appLimit))
	if _, err := fmt.Fscanln(conn, &p.service, &p.version, &p.host, &p.task, &p.file); err != nil {
		conn.Close() // it was killed before it could write
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p.revived = m.revived[p.task]
	for _, earlier := range m.all {
		if earlier.service != p.service {
			continue
		}
		if earlier.runs() && !p.revived {
			m.overlaps = append(m.overlaps, [2]monitoredProcess{earlier, p})
		}
	}
	m.all = append(m.all, p)
	_, _ = conn.Write([]byte{0}) // it may have been killed
}

func (m *processMonitor) beginStep() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.revived)
}

func (m *processMonitor) expectRevival(task string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.revived[task] = true
}

// processes returns all that a service has ever started.
func (m *processMonitor) processes(service string) []monitoredProcess {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(m.all), func(p monitoredProcess) bool { return p.service != service })
}

// takeOverlaps returns the pairs of which miniswarm has started the second while the first was running.
func (m *processMonitor) takeOverlaps() (overlaps [][2]monitoredProcess) {
	m.mu.Lock()
	defer m.mu.Unlock()
	overlaps, m.overlaps = m.overlaps, nil
	return overlaps
}

// checkWriters is check 2.
func (c *chaos) checkWriters() {
	overlaps := c.monitor.takeOverlaps()
	for _, l := range chaosLedgers {
		for _, pair := range overlaps {
			// The first may have a ledger of its own: what a move has made outdated.
			separate := pair[0].revived && pair[0].host != pair[1].host
			askedFor := c.step.twoVolumes == l.Name && pair[0].file != pair[1].file
			if pair[0].service == l.Name && !separate && !askedFor {
				c.violate(checkWriter, "ledger %s: miniswarm has started %s beside %s", l.Name, pair[1], pair[0])
			}
		}
		running := slices.DeleteFunc(c.monitor.processes(l.Name), func(p monitoredProcess) bool { return !p.runs() })
		if len(running) > 1 {
			c.violate(checkWriter, "ledger %s still has several writers: %s", l.Name, joinStrings(running, ", "))
		}
	}
}
