package localdaemon

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// oomScoreAdjust is that of Docker Engine, and is also in miniswarm.service.
const oomScoreAdjust = -500

// Protect keeps this process responsive while containers exhaust the memory, so that the user can still scale down.
// It does what the process's capabilities allow, and returns an error for the rest.
func Protect() error {
	return errors.Join(lowerOOMScore("/proc/self/oom_score_adj"), lockProgram())
}

// lowerOOMScore makes the kernel kill containers first. They inherit nothing, because the engine starts them.
func lowerOOMScore(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if have, _ := strconv.Atoi(strings.TrimSpace(string(text))); have <= oomScoreAdjust {
		return nil
	}
	return os.WriteFile(file, []byte(strconv.Itoa(oomScoreAdjust)), 0)
}

// lockProgram keeps the binary in memory. Before the kernel kills anything, it evicts all pages of files, and a
// program then waits for the disk at every step.
//
// It locks the pages that have not run yet too: commands on this machine and the proxy share them, and the way out of
// an overload is code that rarely runs. It leaves out the heap, because Go could not return locked pages.
func lockProgram() error {
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return err
	}
	program, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(maps)) {
		if !strings.HasSuffix(line, " "+program+"\n") {
			continue
		}
		var start, end uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &start, &end); err != nil {
			return fmt.Errorf("read /proc/self/maps: %w", err)
		}
		if _, _, errno := unix.Syscall(unix.SYS_MLOCK, start, end-start, 0); errno != 0 {
			return fmt.Errorf("lock %s in memory: %w", program, errno)
		}
	}
	return nil
}
