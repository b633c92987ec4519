package wireguard

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/tun"
)

// tunDevice is a TUN device for wireguard-go. The library's own one looks for its device in the namespace of any
// thread, and reads VXLAN packets one at a time, so that each is sent with a system call of its own.
type tunDevice struct {
	file   *os.File
	events chan tun.Event
}

// openTUN makes the device in the calling thread's namespace. It disappears when it is closed.
func openTUN() (*tunDevice, error) {
	const path = "/dev/net/tun"
	request, err := unix.NewIfreq(deviceName)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("make a TUN device: %w", err)
	}
	return &tunDevice{os.NewFile(uintptr(fd), path), make(chan tun.Event)}, nil
}

// Read waits for one packet, and also returns those that are queued behind it.
func (t *tunDevice) Read(bufs [][]byte, sizes []int, offset int) (n int, err error) {
	raw, err := t.file.SyscallConn()
	if err != nil {
		return 0, err
	}
	waitErr := raw.Read(func(fd uintptr) (done bool) {
		for ; n < len(bufs); n++ {
			if sizes[n], err = unix.Read(int(fd), bufs[n][offset:]); err != nil {
				break
			}
		}
		if errors.Is(err, unix.EAGAIN) {
			err = nil
		}
		return n > 0 || err != nil
	})
	return n, errors.Join(err, waitErr)
}

func (t *tunDevice) Write(bufs [][]byte, offset int) (int, error) {
	for i, b := range bufs {
		if _, err := t.file.Write(b[offset:]); err != nil {
			return i, err
		}
	}
	return len(bufs), nil
}

func (t *tunDevice) Close() error {
	close(t.events)
	return t.file.Close()
}

func (t *tunDevice) File() *os.File           { return t.file }
func (t *tunDevice) MTU() (int, error)        { return deviceMTU, nil }
func (t *tunDevice) Name() (string, error)    { return deviceName, nil }
func (t *tunDevice) Events() <-chan tun.Event { return t.events }
func (t *tunDevice) BatchSize() int           { return 64 }
