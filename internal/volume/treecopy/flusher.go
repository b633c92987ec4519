package treecopy

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// This file makes copied files durable. It starts writeback early and in bounded portions, so that a large copy does
// not build up dirty pages that would stall the fsync calls of other programs.

const (
	// fewFiles are synced one by one, which does not wait for the data of other programs. For more files, one sync of
	// the file system is faster.
	fewFiles = 128
	// maxBacklog and maxLoose bound the data that is not on its way to the disk: of one file, and of all closed files.
	// Another program's fsync may have to wait for that data.
	maxBacklog = 8 << 20
	maxLoose   = 64 << 20
)

// backlog counts the bytes of an open file that are not on their way to the disk.
type backlog int

// add waits for the previous portion and starts the next one, when a portion is full.
func (b *backlog) add(fd, size int) error {
	if *b += backlog(size); *b < maxBacklog {
		return nil
	}
	*b = 0
	err := unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE)
	if err == unix.ENOSYS {
		return nil
	}
	return os.NewSyscallError("sync_file_range", err) // a later fsync would not report the error again
}

// flusher makes the files of a writer durable.
type flusher struct {
	root    int   // open since before the first write, so that syncfs reports all errors
	files   []int // wait for their fsync
	many    bool  // the file system is synced instead
	loose   backlog
	running chan error // the result of the syncfs in the background
}

// take closes a written file or directory, now or after its sync.
func (f *flusher) take(fd int, dirty backlog) error {
	f.files = append(f.files, fd)
	var err error
	if f.many = f.many || len(f.files) > fewFiles; f.many {
		err = f.closeFiles()
	}
	if f.loose += dirty + pageSize; f.loose >= maxLoose && err == nil {
		err = f.wait()
		done := make(chan error, 1)
		f.loose, f.running = 0, done
		go func() { done <- os.NewSyscallError("syncfs", unix.Syncfs(f.root)) }()
	}
	return err
}

func (f *flusher) wait() (err error) {
	if f.running != nil {
		err, f.running = <-f.running, nil
	}
	return err
}

func (f *flusher) closeFiles() (err error) {
	for _, fd := range f.files {
		err = errors.Join(err, os.NewSyscallError("close", unix.Close(fd)))
	}
	f.files = f.files[:0]
	return err
}

func (f *flusher) sync() error {
	err := f.wait()
	if f.many {
		return errors.Join(err, os.NewSyscallError("syncfs", unix.Syncfs(f.root)))
	}
	for _, fd := range f.files { // the writes of all files then share the disk's queue and one commit
		unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE)
	}
	for _, fd := range f.files {
		err = errors.Join(err, os.NewSyscallError("fsync", unix.Fsync(fd)))
	}
	return err
}

func (f *flusher) close() {
	f.wait()
	f.closeFiles()
	unix.Close(f.root)
}

// SyncFileSystem makes all that was written to the file system of a directory durable.
func SyncFileSystem(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return fmt.Errorf("sync the file system of %s: %w", dir, err)
	}
	return nil
}
