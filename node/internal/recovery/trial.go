package recovery

import (
	"path/filepath"
	"slices"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

// checkTrial refuses a trial that the real cluster would notice. A trial has a greater epoch than the real cluster, so
// nodes that find it would follow it.
func (m *Machine) checkTrial(p *Plan, own *remains) error {
	r := &p.Report
	switch {
	case r.Backup == nil:
		return apierror.BadRequest("a trial needs a backup: add --from FILE")
	case own.member || !r.NewNode || raftstore.Exists(filepath.Join(m.StateDir, statedir.RaftDir)):
		return apierror.Conflict("this machine is a node of a cluster, or has the data of one: " +
			"try the backup on another machine")
	case slices.Contains(r.Known, r.Addr):
		return apierror.Conflict("%s is the address of a manager in the backup, so the real nodes would find the trial "+
			"and stop their tasks: choose another address or port with --advertise-addr and --listen-addr", r.Addr)
	}
	return nil
}
