package openfiles

import (
	"math"
	"syscall"
)

// Own returns the limit of this process. It is the hard limit, because Go raises the soft limit at the start.
func Own() Limit {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return usual
	}
	return Limit(min(l.Max, math.MaxInt32))
}
