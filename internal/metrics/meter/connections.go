package meter

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io/fs"
	"math"
	"net/netip"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// scanPause is the pause between socket scans, as a multiple of the time that the scans take.
const scanPause = 400

// connections counts the TCP connections that clients have made to a container.
//
// Every connection through the mesh ends in the network namespace of one replica, whichever node it entered by. The
// kernel counts that namespace's accepted and established connections, so reading them costs the same with any number.
// But the established ones include those that the container has opened itself. A scan of its sockets tells how many
// these are. Scans are made only if that number may have changed, and the more they cost, the less often.
type connections struct {
	snmp     file
	process  string
	accepted counter
	// own is the number of established connections that are not from clients. scanned has the counters at that time.
	own      float64
	scanned  tcpCounters
	settled  bool // no connection came or went during the scan, so own is exact
	nextScan time.Time
}

type tcpCounters struct{ opened, accepted, established float64 }

// open opens nothing for a container that shares the node's network: the counters are not its own.
func (c *connections) open(all *files, proc, process string) {
	own, _ := os.Readlink(proc + "/self/ns/net")
	if its, err := os.Readlink(process + "/ns/net"); err == nil && its != own {
		c.snmp, c.process = all.open(process, "net/snmp"), process
	}
}

// sample returns how many connections were accepted since the last call, and how many are open.
func (c *connections) sample(b *buffer, now time.Time, replicas int) (accepted, open float64) {
	tcp := parseTCPCounters(b.read(c.snmp))
	switch {
	case math.IsNaN(tcp.established):
	case tcp.established == 0 || tcp.opened == 0:
		c.own, c.scanned, c.settled = 0, tcp, true
	case tcp == c.scanned && c.settled, c.own == 0 && tcp.opened == c.scanned.opened && c.settled:
	case now.Before(c.nextScan):
	default:
		cost := cpuTimeOf(func() { c.own = max(0, tcp.established-countClients(c.process)) })
		c.scanned, c.nextScan = tcp, now.Add(cost*scanPause*time.Duration(replicas))
		c.settled = parseTCPCounters(b.read(c.snmp)) == tcp
	}
	return c.accepted.growth(tcp.accepted), max(0, tcp.established-c.own)
}

// parseTCPCounters reads /proc/net/snmp, in which a line of names precedes a line of numbers.
func parseTCPCounters(text []byte) tcpCounters {
	tcp := tcpCounters{unknown, unknown, unknown}
	_, text, _ = bytes.Cut(text, []byte("\nTcp:"))
	head, _, _ := bytes.Cut(text, []byte("\n"))
	names, numbers := bytes.Fields(head), bytes.Fields(after(text, "Tcp:"))
	for i := range min(len(names), len(numbers)) {
		switch string(names[i]) {
		case "ActiveOpens":
			tcp.opened = number(numbers[i])
		case "PassiveOpens":
			tcp.accepted = number(numbers[i])
		case "CurrEstab":
			tcp.established = number(numbers[i])
		}
	}
	return tcp
}

// cpuTimeOf returns what f has cost. The time that has passed would say little on a busy node.
func cpuTimeOf(f func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var began, ended unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &began) // cannot fail for this clock
	f()
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ended)
	return time.Duration(ended.Nano() - began.Nano())
}

// countClients returns the established connections in a process's network namespace whose local port has a listener,
// except those on loopback.
func countClients(process string) float64 {
	s := sockets{listening: map[string]bool{}, established: map[string]int{}}
	for _, table := range []string{"tcp", "tcp6"} {
		err := s.addTable(process + "/net/" + table)
		if withoutIPv6 := table == "tcp6" && errors.Is(err, fs.ErrNotExist); err != nil && !withoutIPv6 {
			return unknown
		}
	}
	clients := 0
	for port, n := range s.established {
		if s.listening[port] {
			clients += n
		}
	}
	return float64(clients)
}

// sockets sums up tables of sockets by local port.
type sockets struct {
	listening   map[string]bool
	established map[string]int
}

func (s *sockets) addTable(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		s.add(lines.Bytes())
	}
	return lines.Err()
}

// add reads a line such as "0: 0100007F:1F90 00000000:0000 0A ...". The states are in include/net/tcp_states.h.
func (s *sockets) add(line []byte) {
	const established, listen = "01", "0A"
	fields := bytes.SplitN(bytes.TrimSpace(line), []byte(" "), 5)
	if len(fields) < 4 {
		return
	}
	addr, port, _ := bytes.Cut(fields[1], []byte(":"))
	switch state := string(fields[3]); {
	case state == listen:
		s.listening[string(port)] = true
	case state == established && !isLoopback(addr):
		s.established[string(port)]++
	}
}

// isLoopback reads an address as the kernel prints it: as words of 32 bits in the machine's byte order.
func isLoopback(text []byte) bool {
	raw, _ := hex.AppendDecode(nil, text)
	for word := raw; len(word) >= 4; word = word[4:] {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	addr, _ := netip.AddrFromSlice(raw)
	return addr.IsLoopback()
}
