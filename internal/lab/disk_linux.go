package lab

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// This file simulates a power failure for the disk of a lab host, which is an ext4 image on a loop device.

// shutDownDisk stops the file system of a directory without writing its journal or its cache. It refuses every file
// system but the one in image: a shutdown of the machine's own would end all work on the machine.
func shutDownDisk(dir, image string) error {
	const shutdown, noLogFlush = 0x8004587d, 2 // linux/ext4.h: EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	// The descriptor that is checked is the one that is used, and it keeps its file system and device from changing.
	if err := checkInImage(f, image); err != nil {
		return fmt.Errorf("%s is not on the lab's disk %s: %w", dir, image, err)
	}
	return os.NewSyscallError("shut down the file system", unix.IoctlSetPointerInt(int(f.Fd()), shutdown, noLogFlush))
}

// checkInImage returns an error unless an open file is on a loop device whose backing file is image.
func checkInImage(f *os.File, image string) error {
	const loopMajor = 7 // linux/major.h
	var file, device, backing unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &file); err != nil {
		return err
	}
	number := fmt.Sprintf("%d:%d", unix.Major(uint64(file.Dev)), unix.Minor(uint64(file.Dev)))
	if unix.Major(uint64(file.Dev)) != loopMajor {
		return fmt.Errorf("its device %s is not a loop device", number)
	}
	name, err := os.Readlink("/sys/dev/block/" + number)
	if err != nil {
		return err
	}
	loop, err := os.Open("/dev/" + filepath.Base(name))
	if err != nil {
		return err
	}
	defer loop.Close()
	if err := unix.Fstat(int(loop.Fd()), &device); err != nil {
		return err
	}
	if device.Mode&unix.S_IFMT != unix.S_IFBLK || device.Rdev != file.Dev {
		return fmt.Errorf("%s is not its device %s", loop.Name(), number)
	}
	status, err := unix.IoctlLoopGetStatus64(int(loop.Fd()))
	if err != nil {
		return err
	}
	if err := unix.Lstat(image, &backing); err != nil { // a link could lead to any image
		return err
	}
	if status.Device != uint64(backing.Dev) || status.Inode != backing.Ino {
		return fmt.Errorf("its device %s has another file", loop.Name())
	}
	return nil
}
