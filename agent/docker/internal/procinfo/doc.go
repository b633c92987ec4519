// Package procinfo asks the kernel about a container's processes: whether they run, and on which ports they listen.
// It can also signal them. None of this needs the Docker Engine, so it works while the engine is down.
package procinfo
