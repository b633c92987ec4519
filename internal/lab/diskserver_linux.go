package lab

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// This file is a FUSE server for one file, the image of a host's disk. It answers one request at a time, as slowly as
// the disk's speed says. The messages are those of linux/fuse.h, version 7.31.

// A test has no other program that could be the server, so it starts itself again under diskServerName.
func init() {
	if len(os.Args) != 3 || os.Args[0] != diskServerName {
		return
	}
	if err := serveDisk(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "the server of the disk has failed:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

const (
	fuseForget, fuseGetattr, fuseOpen, fuseRead, fuseWrite     = 2, 3, 14, 15, 16
	fuseStatfs, fuseRelease, fuseFsync, fuseFlush, fuseInit    = 17, 18, 20, 25, 26
	fuseInterrupt, fuseBatchForget                             = 36, 42
	fuseInHeader, fuseOutHeader, fuseWriteHeader, fuseMaxWrite = 40, 16, 40, 1 << 20
)

// speedInterval is how soon a server notices a new speed.
const speedInterval = 50 * time.Millisecond

// openFUSE opens a connection in blocking mode, which os.Open would not keep.
func openFUSE() (*os.File, error) {
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: "/dev/fuse", Err: err}
	}
	return os.NewFile(uintptr(fd), "/dev/fuse"), nil
}

type diskServer struct {
	dir          string
	image        *os.File
	usual, speed DiskSpeed
	// checked is when speed was read, and idle when the previous request was due to end.
	checked, idle time.Time
}

// serveDisk serves the disk of the host in dir on descriptor 3, until it is unmounted.
func serveDisk(dir, speed string) (err error) {
	const connection = 3
	s := diskServer{dir: dir}
	if err := json.Unmarshal([]byte(speed), &s.usual); err != nil {
		return err
	}
	if s.image, err = os.OpenFile(filepath.Join(dir, diskFile), os.O_RDWR, 0); err != nil {
		return err
	}
	defer s.image.Close()
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil { // a connection cannot be read before it is mounted
		return err
	}
	in, out := make([]byte, fuseMaxWrite+4096), make([]byte, fuseMaxWrite+4096)
	for {
		switch _, err := unix.Read(connection, in); {
		case errors.Is(err, unix.ENODEV), errors.Is(err, unix.ECONNABORTED):
			return nil
		case errors.Is(err, unix.EINTR), errors.Is(err, unix.ENOENT): // the request was interrupted
			continue
		case err != nil:
			return err
		}
		operation := binary.NativeEndian.Uint32(in[4:])
		if operation == fuseForget || operation == fuseBatchForget || operation == fuseInterrupt {
			continue // they have no reply
		}
		size, errno := s.answer(operation, in[fuseInHeader:], out[fuseOutHeader:])
		binary.NativeEndian.PutUint32(out, uint32(fuseOutHeader+size))
		binary.NativeEndian.PutUint32(out[4:], uint32(-int32(errno)))
		copy(out[8:16], in[8:16])                               // the request's number
		_, _ = unix.Write(connection, out[:fuseOutHeader+size]) // it fails if nobody waits any more
	}
}

// answer writes the reply to a request, and returns its size.
func (s *diskServer) answer(operation uint32, request, reply []byte) (int, unix.Errno) {
	order := binary.NativeEndian
	clear(reply[:128])
	switch operation {
	case fuseInit:
		const bigWrites, maxPages = 1 << 5, 1 << 22
		order.PutUint32(reply, 7)
		order.PutUint32(reply[4:], 31)
		order.PutUint32(reply[12:], bigWrites|maxPages)
		order.PutUint32(reply[20:], fuseMaxWrite)
		order.PutUint16(reply[28:], uint16(fuseMaxWrite/os.Getpagesize()))
		return 64, 0
	case fuseGetattr:
		info, err := s.image.Stat()
		if err != nil {
			return 0, unix.EIO
		}
		order.PutUint64(reply, 1e6)    // seconds for which this is valid
		order.PutUint64(reply[16:], 1) // inode
		order.PutUint64(reply[24:], uint64(info.Size()))
		order.PutUint32(reply[76:], unix.S_IFREG|0o600)
		order.PutUint32(reply[80:], 1) // links
		return 104, 0
	case fuseStatfs:
		return 80, 0
	case fuseOpen:
		const directIO = 1 // a cache would hide the delays
		order.PutUint32(reply[8:], directIO)
		return 16, 0
	case fuseRead, fuseWrite:
		offset, size := int64(order.Uint64(request[8:])), int(order.Uint32(request[16:]))
		s.take(func() time.Duration { return s.speed.transfer(size) })
		if operation == fuseRead {
			n, err := s.image.ReadAt(reply[:size], offset)
			if err != nil && !errors.Is(err, io.EOF) {
				return 0, unix.EIO
			}
			return n, 0
		}
		if _, err := s.image.WriteAt(request[fuseWriteHeader:][:size], offset); err != nil {
			return 0, unix.EIO
		}
		order.PutUint32(reply, uint32(size))
		return 8, 0
	case fuseFsync: // the image needs no sync: it outlasts a host's power failure
		s.take(func() time.Duration { return s.speed.flush() })
		return 0, 0
	case fuseFlush, fuseRelease:
		return 0, 0
	}
	return 0, unix.ENOSYS
}

// take waits for as long as a request takes at the current speed, which may change meanwhile.
func (s *diskServer) take(duration func() time.Duration) {
	start := time.Now()
	if start.Sub(s.idle) < time.Millisecond { // makes up for a late timer
		start = s.idle
	}
	for {
		if time.Since(s.checked) >= speedInterval {
			s.speed, s.checked = currentSpeed(s.dir, s.usual), time.Now()
		}
		s.idle = start.Add(duration())
		left := time.Until(s.idle)
		if left <= 0 {
			return
		}
		time.Sleep(min(left, speedInterval))
	}
}
