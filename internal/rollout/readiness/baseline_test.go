package readiness_test

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// replicas responds as does says for each task: "80" listens, "80e" is also in the image's EXPOSE, and "a.test:80!"
// responds, perhaps followed by the status.
// The node of a "silent" task tells nothing, and that of a "terse" one nothing about EXPOSE.
type replicas struct {
	does  map[string]string
	asked string
}

func (r *replicas) Probe(t *cluster.Task, at []protocol.Expectation) (responses []protocol.Expectation, err error) {
	r.asked += t.ID
	if r.does[t.ID] == "silent" {
		return nil, errors.New("silent")
	}
	words := strings.Fields(r.does[t.ID])
	for _, e := range at {
		for _, word := range words {
			target, status, responds := strings.Cut(word, "!")
			if target != name(e.Target) && target != name(e.Target)+"e" {
				continue
			}
			if e.Response = protocol.Listens; responds {
				e.Response = protocol.Answers
				e.Status, _ = strconv.Atoi(status)
			}
		}
		responses = append(responses, e)
	}
	return responses, nil
}

func (r *replicas) Exposed(t *cluster.Task) (exposed []protocol.Expectation, err error) {
	if r.does[t.ID] == "silent" || r.does[t.ID] == "terse" {
		return nil, errors.New("silent")
	}
	for word := range strings.FieldsSeq(r.does[t.ID]) {
		e := protocol.Expectation{Response: protocol.Listens, Exposed: true}
		if _, err := fmt.Sscanf(word, "%de", &e.Target.Port); err == nil {
			exposed = append(exposed, e)
		}
	}
	return exposed, nil
}

func name(t protocol.Target) string {
	if t.UDP {
		return fmt.Sprint(t.Port, "/udp")
	}
	return strings.TrimPrefix(t.String(), ":")
}

func readyNode() *cluster.Node {
	n := &cluster.Node{}
	n.ID, n.Status.State = "n1", swarm.NodeStateReady
	return n
}

// scene is a service whose task next is about to start.
type scene struct {
	svc     *cluster.Service
	next    *cluster.Task
	running []*cluster.Task
	others  []cluster.Object
	stored  readiness.Baseline
	digest  string
}

// expected observes the replicas as the leader does, and returns what the next task must do, as for [replicas].
func (s *scene) expected(ask *replicas) string {
	objects := append(s.others, readyNode(), s.svc, &cluster.Baseline{ID: s.svc.ID, Ports: s.stored, Digest: s.digest})
	for _, t := range s.running {
		objects = append(objects, t)
	}
	snap, baseline := snapshot(objects...), s.stored
	var observed readiness.Baseline
	var ok bool
	if r, _ := readiness.Of(snap, s.svc, s.next, baseline); r.Pending {
		observed, ok = readiness.Observe(snap, s.svc, s.next, ask)
	} else if readiness.Settled(snap, s.svc) != nil {
		observed, ok = readiness.Observe(snap, s.svc, nil, ask)
	}
	if ok {
		_, baseline = baseline.Update(observed, domain.Of(&s.svc.Spec))
	}
	delete(s.svc.Spec.Labels, settings.UpdateReadyTimeout.Label) // "off" is needed only once
	r, _ := readiness.Of(snap, s.svc, s.next, baseline)
	var words []string
	for _, e := range r.Expected {
		word := name(e.Target) + strings.Repeat("!", int(e.Response-protocol.Listens))
		if e.Status != 0 {
			word += fmt.Sprint("=", e.Status)
		}
		if e.Exposed {
			word += "e"
		}
		words = append(words, word)
	}
	if r.Lenient {
		words = append(words, "lenient")
	}
	return strings.Join(words, " ")
}

// asMembers gives each replica a service of its own, as in a ZooKeeper ensemble.
func asMembers(s *scene) {
	for i, t := range s.running {
		member := s.svc
		if i > 0 {
			member = version(1, "")
			member.ID, t.ServiceID = t.ID, t.ID
			s.others = append(s.others, member)
		}
		member.Spec.Name, member.Spec.Labels[cluster.LabelStack] = fmt.Sprint("shop_zoo", i), "shop"
		member.Spec.Mode.Replicated = &swarm.ReplicatedService{}
		member.Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: "volume", Source: t.ID, Target: "/data"}}
	}
}

func TestBaseline(t *testing.T) {
	const site, works = "a.test:80", "a.test:80!"
	type given = []func(*scene)
	stored := func(s *scene) { s.stored = readiness.Baseline{{Port: 9000, Exposed: true, Listens: true}} }
	storedSite := func(s *scene) {
		s.stored = readiness.Baseline{{Name: "a.test", Port: 80, Listens: true, Responds: true}}
	}
	page := func(s *scene) { storedSite(s); s.stored[0].Status = 200 }
	lastGood := func(s *scene) { s.digest = readiness.Digest(&s.running[0].Spec) }
	checked := func(s *scene) {
		s.next.Spec.ContainerSpec.Healthcheck = &container.HealthConfig{Test: []string{"CMD", "true"}}
	}
	paused := func(s *scene) { s.svc.UpdateStatus.State = swarm.UpdateStatePaused }
	rollback := func(s *scene) { s.svc.UpdateStatus.State = swarm.UpdateStateRollbackStarted }
	noUpdate := func(s *scene) { s.svc.UpdateStatus = nil }
	updated := func(s *scene) { s.running[0].SpecVersion = s.svc.SpecVersion }
	late := func(s *scene) { s.running[0].Details = &cluster.StatusDetails{Cause: cluster.CauseReadyTimeout} }
	gone := func(s *scene) { s.running = nil }
	off := func(s *scene) { s.svc.Spec.Labels[settings.UpdateReadyTimeout.Label] = "off" }
	again := func(s *scene) { s.svc.PreviousSpec = &s.svc.Spec }
	for _, c := range []struct {
		// before and after are as for [version]. does has the running replicas, separated by "|".
		name, before, after, does, want string
		given                           given
	}{
		{"ports", "80 53/udp", "80 53/udp", "80 53/udp", "80 53/udp", nil},
		{"a port that nothing listened on", "80 443", "80 443", "80", "80", nil},
		{"a domain", site, site, works, works, nil},
		{"a domain that responded with errors", site, site, site, site, nil},
		{"a broken service", "80 a.test:80", "80 a.test:80", "", "", nil},
		{"another port", "80 81", "3000 81", "80e", "3000", nil},
		{"another port for one that was closed", "80 81", "3000 81", "81", "81", nil},
		{"a port of another protocol", "80", "53/udp", "80", "", nil},
		{"one more port", "80", "80 81", "80", "80", nil},
		{"a port less", "80 81", "81", "80", "", nil},
		{"a port less that stays in EXPOSE", "80 81", "81", "80e", "80e", nil},
		{"another port of a domain", site, "a.test:3000", works + " 80e", "a.test:3000!", nil},
		{"the second attempt at that", site, "a.test:3000", works + " 80e", "a.test:3000!", given{again}},
		{"the image's port", site, "a.test", works, "a.test!", nil},
		{"another name", site, "b.test/x:81", works, "b.test/x:81!", nil},
		{"a domain in place of a port", "80", site, "80 " + works, works, nil},

		{"a page", site, site, works + "200", works + "=200", nil},
		{"the best replica counts", site, site, works + "404|" + works + "200", works + "=200", nil},
		{"a renamed page", site, "b.test:80", works + "200 b.test:80!400", "b.test:80!=200", nil},
		{"one more domain", "80", site, "80 " + works + "200", works, nil},
		{"maintenance excuses only errors", site, site, site, site + "=200", given{page}},
		{"a page that something else has removed", site, site, works + "404", works + "=404", given{page}},
		{"a broken version is no excuse", site, site, works + "404", works + "=200", given{page, late}},
		{"a restart during maintenance", site, site, site, site + "=200", given{page, late, lastGood}},
		{"a health check leaves published ports", "25 143", "25 143", "25 143 9000e", "25 143", given{checked}},
		{"expose outranks the image", "", "expose=8000", "8000 9000e", "8000", nil},
		{"a backend", "", "", "9000e 9001e", "9000e 9001e", nil},
		{"a backend with expose", "expose=8000,8001", "expose=8000,8001", "8000", "8000", nil},
		{"expose is dropped", "expose=8000", "", "8000", "", nil},
		{"an undeclared port", "", "", "8000", "", nil},
		{"a worker", "", "", "", "", nil},
		{"a port of the leading replica", "", "", "2181e 2888e|2181e|2181e", "2181e", nil},
		{"a port of the leading member", "", "", "2181e 2888e|2181e|2181e", "2181e", given{asMembers}},
		{"the leading replica is the last old one", "", "", "2181e|2181e 2888e", "2181e", given{updated}},

		{"one replica is broken", site, site, site + "|" + works, works, nil},
		{"one backend is broken", "", "", "|9000e|", "9000e", nil},
		{"one node is silent", site, site, "silent|" + works, works, nil},
		{"at most three are asked", site, site, "|||" + works, "", nil},
		{"all nodes are silent", "80", "80", "silent", "", nil},
		{"silence keeps the baseline", "", "", "silent", "9000e", given{stored}},
		{"a lost response keeps it", "", "", "terse", "9000e", given{stored}},
		{"something else has broken the site", site, site, "silent|" + site, site, given{storedSite}},

		{"after the last old replica", site, site, works, works, given{storedSite, updated}},
		{"after a version that crashed", "", "", "", "9000e", given{stored, gone}},
		{"after a version that never listened", "", "", "", "9000e", given{stored, late}},
		{"a paused update with an old replica", site, site, "|" + works, works, given{paused, updated}},
		{"a paused update without one", site, site, "", works + " lenient", given{storedSite, paused, updated}},
		{"a rollback", "", "", "", "9000e lenient", given{stored, rollback, gone}},
		{"a rollback of working replicas", "", "", "9000e", "9000e", given{stored, rollback}},
		{"a restart", "", "", "", "9000e lenient", given{stored, noUpdate, gone}},
		{"a first start", site, site, "", "lenient", given{noUpdate, gone}},
		{"off accepts a dropped port", "", "", "9001e", "9001e lenient", given{stored, noUpdate, updated, off}},
		{"also after the timeout", "", "", "9001e", "9001e lenient", given{stored, noUpdate, updated, late, off}},
	} {
		s := scene{svc: version(2, c.after)}
		s.next = task("next", s.svc, swarm.TaskStateAssigned)
		s.next.NetworksAttachments = make([]swarm.NetworkAttachment, 1)
		ask := &replicas{does: make(map[string]string)}
		for i, does := range strings.Split(c.does, "|") {
			old := task(fmt.Sprint(i), version(1, c.before), swarm.TaskStateRunning)
			old.Slot, old.NetworksAttachments = i+1, s.next.NetworksAttachments
			s.running = append(s.running, old)
			ask.does[old.ID] = does
		}
		for _, edit := range c.given {
			edit(&s)
		}
		if got := s.expected(ask); got != c.want {
			t.Errorf("%s: the next task must do %q, want %q", c.name, got, c.want)
		}
	}
}
