package recovery

import (
	"fmt"
	"path/filepath"

	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/internal/base/diskspace"
	"github.com/miniswarm/miniswarm/node/doctor"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

// spaceMargin is for the files besides the log and its snapshot, and for the file system's own records.
const spaceMargin = 2 << 20

// spaceMissing says that the disk is too full for the recovery, and what to do. It returns "" if there is enough
// space. The former files stay until the new ones are complete.
func (m *Machine) spaceMissing(p *Plan) (string, error) {
	needed, err := p.salvaged.Needs()
	if err != nil {
		return "", err
	}
	needed += spaceMargin
	space, err := diskspace.Of(m.StateDir)
	if err != nil {
		return "", fmt.Errorf("cannot read the free space of %s: %w; "+
			"repair that disk ('dmesg' shows its errors), then run the command again", m.StateDir, err)
	}
	free := space.Free
	if m.ManagerRuns { // it frees its preallocated file when it ends
		free += raftstore.PreallocatedBytes(filepath.Join(m.StateDir, statedir.RaftDir))
	}
	if free >= needed {
		return "", nil
	}
	return fmt.Sprintf("not enough disk space: the recovered cluster needs %s in %s, and %s are free. %s",
		units.BytesSize(float64(needed)), m.StateDir, units.BytesSize(float64(free)),
		doctor.FreeSpaceAdvice(m.StateDir, "")), nil
}
