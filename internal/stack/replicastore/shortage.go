package replicastore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// The versions that start-first has replaced can leave no room for the next release's copy. For them, the disk then
// counts as nearly full, and the task waits for the leader's next rounds of expiry.
const shortageWait = time.Minute

// shortage is the error of a copy that does not fit.
type shortage struct {
	needed, free int64
	task         string
	since        time.Time
}

func (s *shortage) Error() string {
	return fmt.Sprintf("a copy needs %s, but the node's disk has only %s free",
		units.BytesSize(float64(s.needed)), units.BytesSize(float64(s.free)))
}

// waitsForSpace takes the result of a task's copy, and reports whether the task should try again.
func (v *replicaVolume) waitsForSpace(task string, err error) bool {
	s, isShort := errors.AsType[*shortage](err)
	versions, _ := fs.Glob(os.DirFS(v.store.root), replicadata.PreviousName(v.name, "*")+"/"+ExpiresFile) // it is valid
	if !isShort || len(versions) == 0 {
		v.shortage.Store(nil)
		return false
	}
	s.task, s.since = task, time.Now()
	if last := v.shortage.Load(); last != nil && last.task == task {
		s.since = last.since
	}
	v.shortage.Store(s)
	return time.Since(s.since) < shortageWait
}

// SpaceNeeded returns the free bytes for which tasks wait, by volume.
func (s *Store) SpaceNeeded() map[string]int64 {
	bytes := make(map[string]int64)
	for _, v := range s.allVolumes() {
		if short := v.shortage.Load(); short != nil && v.task(short.task).isLive() {
			bytes[v.name] = short.needed
		}
	}
	return bytes
}
