package lab

import (
	"bytes"
	"context"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// This file simulates clock skew for one process, the daemon of a lab host (see [Lab.SetClock]). It patches the
// process's copy of the vDSO, through which programs read the time, so the clock of the real machine stays unchanged.

// clockSymbol is what programs call to learn the time, in the code that the kernel maps into them (vdso(7)).
const clockSymbol = "__vdso_clock_gettime"

// jumpSize is the size of the jump instruction that overwrites the start of clockSymbol.
const jumpSize = 5

// errNotReady says that a process did not stop at the point where its clock can be changed.
var errNotReady = errors.New("the daemon's process does not respond")

// errKernelClock says that the kernel's vDSO is missing or cannot be changed.
var errKernelClock = fmt.Errorf("%w: the lab cannot change clocks on this kernel", errors.ErrUnsupported)

// clockCode returns x86-64 code that replaces clockSymbol. It makes the clock_gettime system call, and adds the offset
// for CLOCK_REALTIME. It changes only caller-saved registers.
func clockCode(ahead time.Duration) []byte {
	code := []byte{
		0xb8, unix.SYS_CLOCK_GETTIME & 0xff, 0, 0, 0, // mov eax, SYS_clock_gettime
		0x0f, 0x05, // syscall
		0x85, 0xff, // test edi, edi: CLOCK_REALTIME is 0
		0x75, 13, // jne to ret
		0x48, 0xb9, // mov rcx, seconds
	}
	code = binary.LittleEndian.AppendUint64(code, uint64(ahead/time.Second))
	return append(code,
		0x48, 0x01, 0x0e, // add [rsi], rcx
		0xc3) // ret
}

// shiftClock patches the vDSO of a process to shift its clock. A running process is stopped meanwhile.
func shiftClock(ctx context.Context, p process, ahead time.Duration, running bool) error {
	if runtime.GOARCH != "amd64" {
		return fmt.Errorf("%w: the lab can change clocks on amd64 only", errors.ErrUnsupported)
	}
	start, size, err := vdso(p.PID)
	if err != nil {
		return err
	}
	mem, err := os.OpenFile(filepath.Join("/proc", strconv.Itoa(p.PID), "mem"), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer mem.Close()
	image := make([]byte, size)
	if _, err := mem.ReadAt(image, start); err != nil {
		return fmt.Errorf("read the clock code (vDSO) of process %d: %w", p.PID, err)
	}
	entry, err := clockEntry(image)
	if err != nil {
		return err
	}
	// The image does not fill its last page.
	code := clockCode(ahead)
	at := size - 64
	jump := binary.LittleEndian.AppendUint32([]byte{0xe9}, uint32(int32(at-entry-jumpSize)))
	if !bytes.Equal(image[entry:entry+jumpSize], jump) && len(bytes.Trim(image[at:], "\x00")) > 0 {
		return fmt.Errorf("%w (no free space in its vDSO library)", errKernelClock)
	}
	if running {
		resume, err := stopThreads(ctx, p, start+int64(entry))
		if err != nil {
			return err
		}
		defer resume()
	}
	if _, err := mem.WriteAt(code, start+int64(at)); err != nil {
		return fmt.Errorf("change the clock code (vDSO) of process %d: %w", p.PID, err)
	}
	if _, err := mem.WriteAt(jump, start+int64(entry)); err != nil {
		return fmt.Errorf("change the clock code (vDSO) of process %d: %w", p.PID, err)
	}
	return nil
}

// vdso is the location of the vDSO in a process's memory.
func vdso(pid int) (start int64, size int, err error) {
	maps, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "maps"))
	if err != nil {
		return 0, 0, err
	}
	for line := range strings.Lines(string(maps)) {
		if !strings.HasSuffix(strings.TrimSpace(line), "[vdso]") {
			continue
		}
		from, to := uint64(0), uint64(0)
		if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err != nil {
			return 0, 0, fmt.Errorf("read the memory map of process %d: %w", pid, err)
		}
		return int64(from), int(to - from), nil
	}
	return 0, 0, fmt.Errorf("%w (no vDSO library in process %d)", errKernelClock, pid)
}

// clockEntry finds clockSymbol in the vDSO's ELF image.
func clockEntry(image []byte) (int, error) {
	f, err := elf.NewFile(bytes.NewReader(image))
	if err != nil {
		return 0, fmt.Errorf("%w (cannot read its vDSO library: %w)", errKernelClock, err)
	}
	symbols, err := f.DynamicSymbols()
	if err != nil {
		return 0, fmt.Errorf("%w (cannot read its vDSO library: %w)", errKernelClock, err)
	}
	i := slices.IndexFunc(symbols, func(s elf.Symbol) bool { return s.Name == clockSymbol })
	if i < 0 || symbols[i].Size < jumpSize || symbols[i].Value+symbols[i].Size > uint64(len(image)) {
		return 0, fmt.Errorf("%w (no %s in its vDSO library)", errKernelClock, clockSymbol)
	}
	return int(symbols[i].Value), nil
}

// stopThreads stops all threads of a process where none is at the beginning of the function at entry, until resume is
// called. One that is stopped already stays so.
func stopThreads(ctx context.Context, p process, entry int64) (resume func(), err error) {
	state, _, err := stat(p.PID)
	if err != nil {
		return nil, err
	}
	resume = func() { _ = signalProcess(p, sigCont) }
	if state == 'T' {
		resume = func() {}
	}
	return resume, until(ctx, time.Millisecond, func() (bool, error) {
		if err := signalProcess(p, sigStop); err != nil {
			return false, err
		}
		allStopped, inside, err := stopped(p.PID, entry)
		if allStopped && inside || err != nil {
			resume()
		}
		return allStopped && !inside, err
	}, func() error { resume(); return errNotReady })
}

// stopped reports whether all threads of a process are stopped, and whether one of them has begun the function at
// entry.
func stopped(pid int, entry int64) (allStopped, inside bool, err error) {
	threads, err := filepath.Glob(filepath.Join("/proc", strconv.Itoa(pid), "task", "*"))
	if err != nil || len(threads) == 0 {
		return false, false, errors.New("the daemon has exited")
	}
	for _, t := range threads {
		status, err := os.ReadFile(filepath.Join(t, "stat"))
		if err != nil {
			continue // the thread has ended
		}
		fields := strings.Fields(string(status[bytes.LastIndexByte(status, ')')+1:]))
		if len(fields) == 0 || fields[0] != "T" {
			return false, false, nil
		}
		at, err := os.ReadFile(filepath.Join(t, "syscall")) // its last field is where the thread is
		if err != nil {
			return false, false, err
		}
		words := strings.Fields(string(at))
		pc, err := strconv.ParseInt(strings.TrimPrefix(words[len(words)-1], "0x"), 16, 64)
		if err != nil {
			return false, false, nil // it runs after all
		}
		inside = inside || pc > entry && pc < entry+jumpSize
	}
	return true, inside, nil
}

// atExec lets a process that has stopped itself continue to its next exec, and runs a callback before the new program's
// first instruction.
func atExec(ctx context.Context, p process, do func() error) error {
	if err := until(ctx, time.Millisecond, func() (bool, error) {
		state, _, err := stat(p.PID)
		return state == 'T', err
	}, func() error { return errNotReady }); err != nil {
		return err
	}
	runtime.LockOSThread() // a process is traced by one thread
	defer runtime.UnlockOSThread()
	if err := unix.PtraceSeize(p.PID); err != nil {
		return fmt.Errorf("trace process %d: %w", p.PID, err)
	}
	if err := unix.PtraceInterrupt(p.PID); err != nil {
		return fmt.Errorf("trace process %d: %w", p.PID, err)
	}
	first := true
	return until(ctx, time.Millisecond, func() (bool, error) {
		var status unix.WaitStatus
		switch pid, err := unix.Wait4(p.PID, &status, unix.WALL|unix.WNOHANG, nil); {
		case errors.Is(err, unix.EINTR) || err == nil && pid == 0:
			return false, nil
		case err != nil:
			return false, fmt.Errorf("trace process %d: %w", p.PID, err)
		case status.Exited() || status.Signaled():
			return false, errors.New("the daemon was killed or could not be executed")
		case int(status)>>8 == int(unix.SIGTRAP)|unix.PTRACE_EVENT_EXEC<<8:
			return true, errors.Join(do(), unix.PtraceDetach(p.PID))
		}
		if first {
			first = false
			if err := unix.PtraceSetOptions(p.PID, unix.PTRACE_O_TRACEEXEC); err != nil {
				return false, fmt.Errorf("trace process %d: %w", p.PID, err)
			}
			if err := signalProcess(p, sigCont); err != nil {
				return false, err
			}
		}
		return false, unix.PtraceCont(p.PID, 0)
	}, func() error { return errNotReady })
}
