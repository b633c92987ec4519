package ingress

import (
	"errors"
	"syscall"
	"time"
)

// releaseLimit is how long a port that was just released may stay in use. A child process has copies of all descriptors
// until it executes its program.
const releaseLimit = 2 * time.Second

// releasedPorts has the numbers of the ports that were just released, and when.
type releasedPorts map[uint16]time.Time

// open calls bind, and repeats it while a socket that was just closed may still hold the port.
func (r releasedPorts) open(port uint16, bind func() error) error {
	for {
		// A call that fails takes long, because it looks for the port's owner. So the last one begins after the limit.
		at, released := r[port]
		last := !released || time.Since(at) > releaseLimit
		if err := bind(); last || !errors.Is(err, syscall.EADDRINUSE) {
			return err
		}
		time.Sleep(5 * time.Millisecond)
	}
}
