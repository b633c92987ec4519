package labnet

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"regexp"
	"runtime"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// This file shows what the provider of a lab's public network can see.

var packetCount = regexp.MustCompile(`packets (\d+)`)

// CountPublic counts the packets from the hosts' public interfaces that match an nftables expression.
func (n *Network) CountPublic(name, match string) (packets func() int) {
	n.t.Helper()
	table := "inet " + name
	n.filter(table, "prerouting", fmt.Sprintf(`ip saddr 198.51.100.0/24 %s counter`, match))
	return func() int {
		n.t.Helper()
		count, err := strconv.Atoi(packetCount.FindStringSubmatch(n.run("nft list table " + table))[1])
		n.check(err)
		return count
	}
}

// CapturePublic records the frames to and from a host's public interface. saw reports whether one had the text.
func (n *Network) CapturePublic(host string) (saw func(text string) bool) {
	n.t.Helper()
	var socket *os.File
	opened := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine, so nothing else runs in the router's namespace
		var err error
		socket, err = n.openPacketSocket(host + "-pub")
		opened <- err
	}()
	n.check(<-opened)
	n.t.Cleanup(func() { socket.Close() })
	var mu sync.Mutex
	var frames []byte
	go func() {
		for frame := make([]byte, 1<<16); ; {
			size, err := socket.Read(frame)
			if err != nil {
				return
			}
			mu.Lock()
			frames = append(frames, frame[:size]...)
			mu.Unlock()
		}
	}()
	return func(text string) bool {
		mu.Lock()
		defer mu.Unlock()
		return bytes.Contains(frames, []byte(text))
	}
}

// openPacketSocket moves the calling thread to the router's namespace.
func (n *Network) openPacketSocket(port string) (*os.File, error) {
	router, err := os.Open(n.router)
	if err != nil {
		return nil, err
	}
	defer router.Close()
	if err := unix.Setns(int(router.Fd()), unix.CLONE_NEWNET); err != nil {
		return nil, err
	}
	device, err := net.InterfaceByName(port)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	socket := os.NewFile(uintptr(fd), port)
	all := binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL})
	if err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 32<<20); err == nil {
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: device.Index})
	}
	if err != nil {
		socket.Close()
		return nil, err
	}
	return socket, nil
}
