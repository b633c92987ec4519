package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/datakeys"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

// This file implements autolock. A manager's data keys encrypt its Raft log and its certificate's key. With autolock,
// they are themselves sealed (encrypted) with the cluster's unlock key, so a restarted manager stays locked until
// 'miniswarm unlock'. Its membership, the components that run while it is in a cluster, then lacks the manager.

// errUnlocked ends the membership of a locked manager, so that a complete one can start.
var errUnlocked = errors.New("the node was unlocked")

// loadDataKeys loads the data keys of a manager. It returns datakeys.ErrLocked if they are locked. Keys that Unlock
// has loaded stay loaded when the membership fails. On a worker it deletes the keys of a former manager.
func (n *Node) loadDataKeys() error {
	if n.keys.Loaded() {
		return nil
	}
	id, err := n.credentials.Identity()
	switch {
	case err != nil:
		return err
	case id.Role == identity.Worker:
		return n.keys.Delete()
	}
	return n.keys.Load(nil)
}

// startLocked starts what runs without data keys. The agent watches its containers and the data plane its rules, as
// if no manager could be reached.
func (n *Node) startLocked(state *statedir.State) error {
	if !n.running() {
		return errStopping
	}
	id, err := n.credentials.Identity()
	if err != nil {
		return err
	}
	m := emptyMembership(n, state, id.NodeID)
	m.locked = true
	if err := m.prepareAgent(); err != nil {
		return err
	}
	n.launch(m, swarm.LocalNodeStateLocked)
	n.cfg.Logger.Warn("manager is locked", "node", id.NodeID, "todo", "run 'miniswarm unlock' on this machine")
	return nil
}

// Unlock implements engineapi.Local. A wrong key changes nothing.
func (n *Node) Unlock(_ context.Context, text string) error {
	n.changing.Lock()
	defer n.changing.Unlock()
	m := n.current()
	if m == nil || !m.locked {
		if _, err := n.Control(); err != nil {
			return err
		}
		return apierror.Conflict("swarm is not locked")
	}
	key, err := identity.ParseUnlockKey(text)
	if err != nil {
		return apierror.MalformedUnlockKey.Mark(apierror.BadRequest("%v", err))
	}
	switch err := n.keys.Load(key); {
	case errors.Is(err, datakeys.ErrWrongKey), errors.Is(err, datakeys.ErrLocked): // ErrLocked: the key is empty
		return apierror.WrongUnlockKey.Mark(
			apierror.New(http.StatusUnauthorized, "swarm could not be unlocked: invalid key provided"))
	case err != nil:
		return fmt.Errorf("this manager stays locked: %w", err)
	}
	if _, err := n.credentials.Load(); err != nil {
		n.keys.Unload()
		return fmt.Errorf("the key is correct, but this manager stays locked: %w; "+
			"when that is fixed, run 'miniswarm unlock' again", err)
	}
	// The locked membership stays in place until the next one runs, so that clients keep hearing that it is locked.
	m.stop(errUnlocked)
	<-m.done
	err = m.close()
	if err == nil {
		state := *m.state
		err = n.startHere(&state)
	}
	if err != nil {
		n.setFailed("cannot start the unlocked manager", err)
		return fmt.Errorf("swarm component could not be started: %w; "+
			"the key was correct, and the daemon keeps trying: see 'miniswarm doctor'", err)
	}
	n.cfg.Logger.Info("manager unlocked", "node", m.nodeID)
	return nil
}

const (
	// sealRetry is the pause after the data keys could not be sealed as the cluster requires.
	sealRetry = 2 * time.Second
	// rekeyTimeout is how long to wait for a snapshot that replaces what former keys have encrypted. In an idle cluster
	// the snapshot may not come. Then the unlock key is read again, which may have changed.
	rekeyTimeout = 10 * time.Second
)

// followUnlockKey seals this manager's data keys with the cluster's unlock key whenever that changes, until ctx or
// the store ends.
func (lm *localManager) followUnlockKey(ctx context.Context) error {
	watch := lm.store.Watch(64)
	defer func() { watch.Close() }()
	retry := time.NewTimer(0)
	defer retry.Stop()
	var failing pacing.Failure
	for {
		changed := false
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-retry.C:
			changed = true
		case events, ok := <-watch.Events():
			if !ok && !errors.Is(watch.Err(), raftstore.ErrLagged) {
				return nil // the store has stopped, and Run reports why
			}
			if !ok { // the store has everything that the watch has missed
				watch.Close()
				watch, changed = lm.store.Watch(64), true
			}
			for _, e := range events {
				changed = changed || e.Kind == cluster.KindCluster
			}
		}
		if !changed {
			continue
		}
		if err := lm.sealKeys(ctx); err != nil && ctx.Err() == nil {
			if log, lasting := failing.Failed(time.Now(), ""); log {
				lm.membership.logger.Warn("cannot apply the cluster's autolock setting",
					"err", err, "since", lasting.Round(time.Second), "retry", sealRetry,
					"todo", "if this persists, run 'miniswarm doctor' on this node")
			}
			retry.Reset(sealRetry)
		} else {
			failing.Recovered(time.Now())
		}
	}
}

// sealKeys seals the data keys as the cluster requires, and the key of the certificate, which is unsealed after a
// promotion or a recovery.
//
// It reads the latest state that the managers have agreed on. A manager that replays its log from the beginning must
// not lock itself with an unlock key that nobody has any more.
func (lm *localManager) sealKeys(ctx context.Context) error {
	n := lm.membership.node
	snap, err := lm.store.Read(ctx)
	if err != nil {
		return err
	}
	c := snap.Cluster()
	if c == nil {
		return nil // init is about to create the cluster object
	}
	changed, err := n.keys.Follow(c.UnlockKeys, c.Version.Index)
	if err != nil {
		return err
	}
	if changed && len(c.UnlockKeys) > 0 {
		lm.membership.logger.Info("new unlock key applied", "locked", true,
			"effect", "nothing to do now: this manager needs 'miniswarm unlock' only after its daemon restarts")
	} else if changed {
		lm.membership.logger.Info("autolock turned off", "locked", false)
	}
	newest, older, err := n.keys.Keys()
	if err != nil {
		return err
	}
	unsealed, err := n.credentials.NeedsReseal()
	switch {
	case err != nil:
		return err
	case len(older) > 0:
		ctx, cancel := context.WithTimeout(ctx, rekeyTimeout)
		defer cancel()
		if err := lm.store.Rekey(ctx, newest); err != nil {
			return err
		}
	case !unsealed:
		return nil
	}
	if err := n.credentials.Reseal(); err != nil {
		return err
	}
	if err := n.keys.DropOlder(newest); err != nil {
		return err
	}
	lm.membership.renewer.RenewNow() // the present key may have been on disk unsealed
	return nil
}
