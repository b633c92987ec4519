package replicastore

import (
	"errors"
	"os"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

var composeLoan = api.VolumeLoan{Volume: "compose", Service: "db", Slot: 1, Target: "/data"}

// newLender returns a node with the container "compose", whose volume of that name is promised to the replica.
func newLender(t *testing.T) *node {
	n := newNode(t, "/data")
	_, _ = n.Create(t.Context(), &engineclient.Container{
		Name: "compose", Host: container.HostConfig{Mounts: []mount.Mount{{Type: mount.TypeVolume, Target: "/data"}}},
	})
	n.write(n.dirOf("compose"), "rows=1")
	n.must(n.store.Lend(t.Context(), composeLoan))
	n.restart()
	return n
}

func (n *node) endLoans(remaining ...string) error {
	_, err := n.store.Return(n.t.Context(), "", remaining, nil)
	return err
}

func TestALoanReturnsTheNewestData(t *testing.T) {
	n := newLender(t)
	n.start("a", "")
	n.expect(n.data(), "rows=1")
	n.start("b", "") // with start-first, it gets another directory
	n.end("a")
	n.write(n.data(), "rows=2")
	if n.endLoans() == nil || n.store.Lend(t.Context(), composeLoan) == nil {
		t.Error("the data of a running replica was given away")
	}
	n.end("b")
	n.must(n.endLoans("db"))
	n.expect(n.data(), "rows=2")
	for range 2 {
		n.restart()
		n.must(n.endLoans())
		n.expect(n.dirOf("compose"), "rows=2")
		n.expect(n.data(), "")
	}
}

func TestALoanReplacesNoData(t *testing.T) {
	n := newLender(t)
	n.start("a", "")
	n.end("a")
	n.write(n.dirOf("compose"), "rows=other")
	n.start("b", "")
	n.end("b")
	if n.endLoans() == nil {
		t.Error("two sets of data are no error")
	}
	n.expect(n.data(), "rows=1")
	n.expect(n.dirOf("compose"), "rows=other")
}

func TestARunningContainerLendsNothing(t *testing.T) {
	n := newLender(t)
	n.containers["compose"].State.Status = container.StateRunning
	if err := n.ready("a", ""); !errors.Is(err, ErrInUse) {
		t.Errorf("got %v", err)
	}
	n.expect(n.dirOf("compose"), "rows=1")
}

func TestAFailedStartReportsTheBorrowedData(t *testing.T) {
	n := newLender(t)
	n.must(n.ready("a", ""))
	n.store.Check(t.Context(), "a") // as at the end of every task
	if _, written := n.store.Paths("a"); len(written) != 1 {
		t.Errorf("written: %q", written)
	}
}

func TestAnOutdatedCopyIsNotReturned(t *testing.T) {
	n := newLender(t)
	n.start("a", "")
	n.end("a")
	for range 2 {
		if _, err := n.store.Return(t.Context(), "", nil, map[string]string{n.name(): "vm2"}); err == nil {
			t.Error("a volume that has moved is no error")
		}
		n.expect(n.dirOf("compose"), "")
	}
}

func TestReturnedDataKeepsItsPermissionsAfterAReboot(t *testing.T) {
	n := newLender(t)
	n.must(os.Chmod(n.dirOf("compose"), 0o770))
	n.start("a", "")
	n.end("a")
	n.restartEngine()
	n.restart()
	n.must(n.endLoans())
	if n.forgotten["compose"] {
		t.Error("the old container cannot start, because the engine does not know its volume")
	}
	_, _ = n.CreateVolume(t.Context(), "compose", nil) // as for a recreated container
	info, err := os.Stat(n.dirOf("compose"))
	if n.must(err); info.Mode().Perm() != 0o770 {
		t.Errorf("the directory has mode %v", info.Mode())
	}
	n.expect(n.dirOf("compose"), "rows=1")
}
