package recovery

import (
	"errors"
	"net"
	"path/filepath"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/datakeys"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

// Before it recovers a cluster, a machine reads what is left of its own state directory: state.json (its addresses),
// raft.key (the keys that encrypt the Raft log) and its certificate. With them, it keeps its node id and addresses.

// localState is what can still be read of this machine's membership. Each of its files may be damaged or missing.
type localState struct {
	// member says that state.json exists. state is its content, nil if it cannot be read.
	member bool
	state  *statedir.State
	// hasKeys says that raft.key can be used.
	hasKeys bool
	// id is from the certificate, zero if that cannot be read. credentials are nil unless they are complete.
	id          identity.Identity
	credentials *identity.Credentials
	// damaged names the files that exist and cannot be used.
	damaged []string
}

// readLocalState reads the state directory. It fails only for what a person can put right without any loss: a manager
// that is locked, or a clock so far behind that the root CA is not valid yet.
func (m *Machine) readLocalState(req backup.RecoverRequest, fromBackup bool) (*localState, error) {
	state, err := statedir.Load(m.StateDir)
	r := &localState{member: state != nil || err != nil, state: state}
	if err != nil {
		r.damaged = append(r.damaged, statedir.StateFile)
	}
	if statedir.Exists(m.Keys.Path()) {
		switch err := m.loadKeys(req.UnlockKey); {
		case err == nil:
			r.hasKeys = true
		case errors.Is(err, datakeys.ErrWrongKey):
			return nil, apierror.BadRequest("that is not the unlock key of this manager")
		case errors.Is(err, datakeys.ErrLocked) && state != nil:
			return nil, apierror.Unavailable(apierror.IsLocked)
		case errors.Is(err, datakeys.ErrLocked) && !fromBackup:
			return nil, apierror.Unavailable("this manager is locked, and cannot be unlocked without its %s: "+
				"put the unlock key in a file and run 'miniswarm recover --key-file FILE'", statedir.StateFile)
		default:
			r.damaged = append(r.damaged, statedir.DataKeysFile)
		}
	} else {
		r.hasKeys = m.Keys.Loaded() // the file is written again
	}
	// The node may still run, and renew its certificate meanwhile.
	if r.credentials, err = m.Credentials.Peek(); errors.Is(err, identity.ErrClockBehind) && !fromBackup {
		return nil, err
	}
	r.id, _ = m.Credentials.Identity() // without a certificate, ownNodeID looks elsewhere
	return r, nil
}

// loadKeys loads the data keys. It also fails if the file was damaged after they were loaded.
func (m *Machine) loadKeys(unlockKey string) error {
	if m.Keys.Loaded() {
		if err := datakeys.New(m.StateDir).Load(nil); !errors.Is(err, datakeys.ErrLocked) {
			return err
		}
		return nil
	}
	err := m.Keys.Load(nil)
	if !errors.Is(err, datakeys.ErrLocked) || unlockKey == "" {
		return err
	}
	key, err := identity.ParseUnlockKey(unlockKey)
	if err != nil {
		return datakeys.ErrWrongKey
	}
	return m.Keys.Load(key)
}

// ownNodeID returns the id that this machine had in the recovered cluster, "" if it had none. The machine's containers
// are labeled with it.
func (m *Machine) ownNodeID(own *localState, from *Source) string {
	snap := from.Salvaged.State.Snapshot()
	if own.member && own.id.ClusterID == snap.Cluster().ID {
		return own.id.NodeID // the node may be newer than the backup
	}
	for _, id := range []string{own.id.NodeID, from.Salvaged.NodeID} {
		if snap.Node(id) != nil {
			return id
		}
	}
	if own.hasKeys && raftstore.Exists(filepath.Join(m.StateDir, statedir.RaftDir)) {
		if log, err := readDisk(m.StateDir, own.member, m.Keys, m.Logger); err == nil &&
			snap.Node(log.Salvaged.NodeID) != nil {
			return log.Salvaged.NodeID
		}
	}
	return ""
}

// addressesOf returns the addresses that the cluster knows of a node, in place of a state.json that is lost. The
// cluster does not know where the node listened, so that is left to the daemon's flags, unless the port is unusual.
func addressesOf(n *cluster.Node) *statedir.State {
	s := &statedir.State{AdvertiseAddr: n.ManagerAddr, DataAddr: n.DataAddr}
	_, port, _ := net.SplitHostPort(n.ManagerAddr)
	if _, usual, _ := net.SplitHostPort(statedir.DefaultListenAddr); port != usual {
		s.ListenAddr = n.ManagerAddr
	}
	return s
}
