// Package keyderivation bounds the memory of scrypt, which needs 64 MiB for a moment.
package keyderivation

import (
	"runtime/debug"
	"sync"
)

var running sync.Mutex

// Run calls derive when no other derivation runs, and then returns its memory to the system. Otherwise the garbage
// collector would take that memory for the program's usual need, and let the heap grow to twice as much.
func Run[T any](derive func() (T, error)) (T, error) {
	running.Lock()
	defer running.Unlock()
	defer debug.FreeOSMemory()
	return derive()
}
