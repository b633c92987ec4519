package compose

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/test/oracle/compose/report"
)

// checkFailures asserts what Compose has no equivalent of. Each node fails in turn, so that every replica is affected.
func (s *mountStack) checkFailures(t *testing.T) {
	for _, h := range s.hosts {
		s.checkOutage(t, "drain", h.Name, func() {
			affected := s.running().on(h.Name)
			out := s.mustRun(t, "$M node update --availability drain "+h.Name)
			s.checkNamed(t, "the drain of "+h.Name, out, affected)
		}, func() { s.mustRun(t, "$M node update --availability active "+h.Name) })
	}
	for _, h := range s.hosts {
		s.checkOutage(t, "power loss", h.Name,
			func() { check(t, s.lab.Fail(t.Context(), h.Name)) },
			func() { check(t, s.lab.Start(t.Context(), h.Name)) })
	}
	s.checkRecovery(t)
}

func (s *mountStack) checkOutage(t *testing.T, event, node string, begin, end func()) {
	event += " of " + node
	before, earlier := s.running(), s.started()
	manager := "vm1"
	if node == manager {
		manager = "vm2"
	}
	begin()
	during := s.awaitDecisions(t, manager, before.on(node))
	for _, c := range s.cells {
		want := before.of(c.services()...)
		if c.waits() {
			want = want.without(want.on(node))
		}
		if got := during.of(c.services()...); len(got) != len(want) {
			t.Errorf("%s: %s runs %d replicas, want %d", event, c.name, len(got), len(want))
		}
	}
	end()
	check(t, s.awaitReplicas(t, before.on(node)))
	check(t, s.await(t, func(views) error { // the next outage needs this node
		_, err := s.sh(t, node, `test "$($M node ls --format '{{.Status}}' | sort -u)" = Ready`)
		return err
	}))

	after := s.running()
	for _, c := range s.cells {
		for _, old := range before.of(c.services()...) {
			mustKeep := c.waits() || c.kind.data == perReplica && old.Node != node
			if mustKeep && !after.haveDataOf(old) {
				t.Errorf("%s: %s has lost its data on %s", event, old.Service, old.Node)
			}
		}
	}
	s.checkStarts(t, event, before, s.started().without(earlier))
	s.checkDisks(t, event, before.on(node))
	t.Logf("%s: checked %d affected replicas", event, len(before.on(node)))
}

// checkRecovery restores a backup on one empty machine. Before that, it removes the stack to see what is deleted.
func (s *mountStack) checkRecovery(t *testing.T) {
	before, dir := s.running(), t.TempDir()
	s.mustRun(t, "cd "+dir+"; echo 'a passphrase' >key; $M backup --all --key-file key backup")

	s.mustRun(t, "$M stack rm --wait shop")
	earlier := s.started()
	s.checkDisks(t, "stack rm", before)

	for _, h := range s.hosts[1:] {
		check(t, s.lab.Fail(t.Context(), h.Name))
	}
	s.mustRun(t, "$M leave --force; docker volume ls -q | xargs -r docker volume rm; rm -r "+hostRoot)
	check(t, s.prepareHost(t, "vm1"))
	s.mustRun(t, "rm -rf "+hostRoot+"/one-node-dir-*") // the backup has these
	s.mustRun(t, "cd "+dir+"; $M recover --all --key-file key --from backup >report || grep Skipped report; cat report")
	after := s.awaitDecisions(t, "vm1", before)
	for _, c := range s.cells {
		want := c.usage.replicas
		if sharesData := c.kind.name == "one-node-dir" || c.kind.name == "external-volume"; c.waits() && !sharesData {
			want = 1 // a machine holds one volume of each name, so the other replica waits
		}
		for _, service := range c.services() {
			if got := len(after.of(service)); got != want {
				t.Errorf("recovery: %s runs %d replicas, want %d", service, got, want)
			}
		}
	}
	s.checkStarts(t, "recovery", before, s.started().without(earlier))
}

// awaitDecisions waits until the stopped processes are gone, and each replica either runs or has a reason not to.
func (s *mountStack) awaitDecisions(t *testing.T, manager string, stopped views) views {
	const list = "$M stack ps shop --filter desired-state=running --format '{{.Name}} {{.CurrentState}}: {{.Error}}'"
	err := s.await(t, func(running views) error {
		if left := running.where(stopped.has); len(left) > 0 {
			return fmt.Errorf("%s still runs on %s", left[0].Service, left[0].Node)
		}
		tasks, err := s.sh(t, manager, list)
		if err != nil {
			return err
		}
		pending := map[string]int{}
		for line := range strings.Lines(tasks) {
			if strings.Contains(line, " Pending ") && !strings.HasSuffix(strings.TrimSpace(line), ":") {
				service, _, _ := strings.Cut(strings.TrimPrefix(line, "shop_"), ".")
				pending[service]++
			}
		}
		for _, c := range s.cells {
			for _, service := range c.services() {
				decided := len(running.of(service))
				if c.kind.data == declared || c.waits() {
					decided += pending[service]
				}
				if decided != c.usage.replicas {
					return fmt.Errorf("a replica of %s neither runs nor waits for its data:\n%s", service, tasks)
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	return s.running()
}

// checkStarts asserts that no process has started without the data that it waits for, however briefly, and that no two
// share a replica volume.
func (s *mountStack) checkStarts(t *testing.T, event string, before, started views) {
	running := s.running()
	for _, c := range s.cells {
		for _, v := range started.of(c.services()...) {
			if c.waits() && !slices.ContainsFunc(before, v.hasDataOf) {
				t.Errorf("%s: %s has started on %s without its data", event, v.Service, v.Node)
			}
			if c.kind.data == perReplica && slices.ContainsFunc(running.without(views{v}), v.sees) {
				t.Errorf("%s: %s shares replica volumes on %s", event, v.Service, v.Node)
			}
		}
	}
}

// checkNamed asserts that a command's output names the replica volumes of the affected processes.
func (s *mountStack) checkNamed(t *testing.T, command, output string, affected views) {
	for _, c := range s.cells {
		for _, service := range c.services() {
			isNamed := slices.ContainsFunc(strings.Split(output, "\n"), func(line string) bool {
				return strings.Contains(line, service) && strings.Contains(line, "mount")
			})
			if c.kind.data == perReplica && len(affected.of(service)) > 0 && !isNamed {
				t.Errorf("%s does not name the replica volumes of %s", command, service)
			}
		}
	}
}

// checkDisks asserts that no data of removed or moved replicas is deleted.
func (s *mountStack) checkDisks(t *testing.T, event string, removed views) {
	err := s.await(t, func(running views) error {
		var marks []string
		for _, h := range s.hosts {
			out, err := s.sh(t, h.Name, fmt.Sprintf("cd %s; grep -rhI ^%s docker/volumes miniswarm %s || test $? = 1",
				filepath.Join(s.lab.Dir(), h.Name), report.MarkPrefix, hostRoot))
			if err != nil {
				return err
			}
			marks = append(marks, strings.Fields(out)...)
		}
		var errs []error
		for _, c := range s.cells {
			// The running processes show that the search covers the place where this kind of data is stored.
			for _, v := range slices.Concat(removed, running).of(c.services()...) {
				want := c.kind.data != noData
				if got := slices.Contains(marks, v.Mark); got != want {
					errs = append(errs, fmt.Errorf("%s on %s: data exists: %t, want %t", v.Service, v.Node, got, want))
				}
			}
		}
		return errors.Join(errs...)
	})
	if err != nil {
		t.Errorf("%s:\n%v", event, err)
	}
}

func (s *mountStack) mustRun(t *testing.T, script string) string {
	t.Helper()
	out, err := s.sh(t, "vm1", script)
	check(t, err)
	t.Logf("%s\n%s", script, out)
	return out
}
