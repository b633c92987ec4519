package volumetransfer

import (
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/opencontainers/go-digest"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file has the events of the durability test. An event that does not apply, or that is refused, does nothing.

const (
	stackName   = "shop"
	serviceName = "db"
	namedVolume = "uploads"
)

var (
	firstImage  = digest.FromString("first").String()
	brokenImage = digest.FromString("broken").String() // it never becomes healthy
)

// workload is what a seed's application does.
type workload struct {
	mounts        []mount.Mount
	methods       []writeMethod
	stepsPerWrite int
	// rescuers are the containers of 'docker run -v' that still exist.
	rescuers []*program
}

type dataEvent struct {
	name   string
	weight int
	play   func(*dataCluster)
}

var dataEvents = []dataEvent{
	{"write", 2, (*dataCluster).writeAll},
	{"release", 4, func(c *dataCluster) { c.release(c.newDigest()) }},
	{"broken release", 1, func(c *dataCluster) { c.release(brokenImage) }},
	{"rollback", 2, (*dataCluster).rollBack},
	{"edit the config file", 2, (*dataCluster).editConfig},
	{"scale", 5, (*dataCluster).scale},
	{"remove the service", 1, (*dataCluster).removeService},
	{"crash", 3, (*dataCluster).crash},
	{"node failure", 2, func(c *dataCluster) { c.fail(c.anyNode()) }},
	{"restart a daemon", 2, (*dataCluster).restartDaemon},
	{"restart the leader", 1, func(c *dataCluster) { c.stopCalls(); c.startLeader() }},
	{"days pass", 3, func(c *dataCluster) { c.pass(pick(c, day, 4*day, week-time.Hour, 8*day)) }},
	{"clock jump", 1, (*dataCluster).jumpClock},
	{"docker run -v", 2, (*dataCluster).rescue},
	{"look-alike names", 1, (*dataCluster).createLookAlikes},
	{"nearly full disk", 3, (*dataCluster).fillDisk},
	{"volume rm", 2, (*dataCluster).removeVolume},
	{"volume move", 2, (*dataCluster).moveVolume},
	{"fail over and back", 1, (*dataCluster).failOverAndBack},
	{"return to outdated data", 1, (*dataCluster).returnToOutdated},
}

func (c *dataCluster) play() {
	c.chooseWorkload()
	if c.oneIn(5) {
		c.takeOverFromCompose()
	} else {
		c.deploy()
	}
	c.run(settleSteps)
	events := c.chooseEvents()
	for range eventsPerSeed {
		event := pick(c, events...)
		c.logf("%s", event.name)
		event.play(c)
		c.run(pick(c, 1, 2, 3, 5, settleSteps)) // the next event often interrupts this one
		if c.oneIn(4) {
			c.expire()
		}
		if c.oneIn(4) {
			c.repair()
		}
	}
	c.repair()
	if c.oneIn(2) {
		c.logf("remove the service")
		c.removeService()
	}
	c.pass(week - time.Hour)
	if c.oneIn(3) {
		c.logf("nearly full disk")
		c.fillDisk()
	}
	c.pass(2 * week)
}

// chooseEvents leaves some kinds out, so that the others meet more often.
func (c *dataCluster) chooseEvents() (events []dataEvent) {
	for i, event := range dataEvents {
		if i == 0 || !c.oneIn(3) {
			events = append(events, slices.Repeat([]dataEvent{event}, event.weight)...)
		}
	}
	return events
}

func (c *dataCluster) chooseWorkload() {
	c.stepsPerWrite = pick(c, 4, 10, 100)
	c.methods = pick(c, []writeMethod{newFile, inPlace, mapped}, []writeMethod{inPlace}, []writeMethod{mapped})
	c.mounts = []mount.Mount{{Type: mount.TypeVolume, Target: pick(c, "/data", "/var/lib/db", "/var/cache/bind")}}
	if c.oneIn(3) {
		source := cluster.SentSource("config", c.newDigest())
		c.mounts = append(c.mounts, mount.Mount{Type: mount.TypeBind, Source: source, Target: "/etc/db.conf"})
	}
	if c.oneIn(5) {
		c.mounts = append(c.mounts, mount.Mount{Type: mount.TypeVolume, Source: namedVolume, Target: "/uploads"})
	}
}

// repair ends all lasting faults.
func (c *dataCluster) repair() {
	c.logf("repair")
	for _, n := range sortedValues(c.nodes) {
		n.isFull.Store(false)
		c.bringBack(n)
	}
	c.endRescues()
	if c.service() == nil {
		c.deploy()
	}
}

func (c *dataCluster) newDigest() string { return digest.FromString(c.ids.Next()).String() }

func (c *dataCluster) anyNode() *dataNode { return pick(c, sortedValues(c.nodes)...) }

func (c *dataCluster) service() *cluster.Service { return c.Snapshot().ServiceNamed(serviceName) }

func (c *dataCluster) writeAll() {
	for _, n := range sortedValues(c.nodes) {
		for _, t := range n.serving() {
			n.programs[t.FullName()].write()
		}
	}
}

func (c *dataCluster) deploy() {
	s := &cluster.Service{SpecVersion: swarm.Version{Index: 1}}
	s.ID, s.Spec.Name, s.Spec.Labels = c.ids.Next(), serviceName, map[string]string{cluster.LabelStack: stackName}
	s.Spec.TaskTemplate = swarm.TaskSpec{
		ContainerSpec: &swarm.ContainerSpec{Image: firstImage, Mounts: c.mounts},
		RestartPolicy: &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionAny, Delay: new(2 * stepTime)},
	}
	replicas := pick[uint64](c, 1, 2)
	scaledTo(replicas)(&s.Spec)
	c.logf("  deploy %d replicas", replicas)
	c.commit(cluster.CreateOf(s))
}

// update changes the service in a random update order.
func (c *dataCluster) update(edit func(*swarm.ServiceSpec)) {
	if c.service() == nil {
		return
	}
	s := *c.service()
	s.PreviousSpec, s.PreviousSpecVersion, s.UpdateStatus = new(s.Spec), s.SpecVersion, nil
	s.SpecVersion.Index = c.Snapshot().Index() + 1
	s.Spec.TaskTemplate.ContainerSpec = new(*s.Spec.TaskTemplate.ContainerSpec)
	edit(&s.Spec)
	order := pick(c, swarm.UpdateOrderStartFirst, swarm.UpdateOrderStopFirst)
	s.Spec.RollbackConfig = &swarm.UpdateConfig{Order: order, Monitor: time.Second}
	s.Spec.UpdateConfig = &swarm.UpdateConfig{
		Order: order, Monitor: time.Second, FailureAction: swarm.UpdateFailureActionRollback,
	}
	c.logf("  %d replicas, %s", *s.Spec.Mode.Replicated.Replicas, order)
	c.commit(cluster.UpdateOf(&s))
}

func (c *dataCluster) release(image string) {
	c.update(func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = image })
}

func (c *dataCluster) rollBack() {
	if old := c.service(); old != nil && old.PreviousSpec != nil {
		c.update(func(s *swarm.ServiceSpec) { *s = *old.PreviousSpec })
	}
}

func (c *dataCluster) editConfig() {
	mounts := slices.Clone(c.mounts)
	for i, m := range mounts {
		if m.Type == mount.TypeBind {
			mounts[i].Source = cluster.SentSource("config", c.newDigest())
			c.update(func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts = mounts })
		}
	}
}

func (c *dataCluster) scale() { c.update(scaledTo(pick[uint64](c, 0, 1, 1, 2, 2, 3))) }

func (c *dataCluster) removeService() {
	if c.service() == nil {
		return
	}
	c.commit(cluster.RemoveOf(c.service()))
	if waits := c.oneIn(2); !waits {
		return
	}
	c.run(settleSteps)
	for _, n := range c.readyNodes() {
		returned, err := n.store.Load().Return(c.ctx, stackName, nil, nil)
		c.logf("  %s returns %v to Compose: %v", n.id, returned, err)
	}
}

// takeOverFromCompose deploys with a loan on the node that gets the first replica.
func (c *dataCluster) takeOverFromCompose() {
	n := c.nodes["a"]
	p := n.dockerRun("")
	p.write()
	p.exit()
	lender := p.mounts[0].volume
	c.ledger.permanent[lender] = "lent by Compose"
	c.must(n.store.Load().Lend(c.ctx, api.VolumeLoan{
		Volume: lender, Stack: stackName, Service: serviceName, Slot: 1, Target: c.mounts[0].Target,
	}))
	c.deploy()
	c.run(settleSteps)
	if c.oneIn(2) {
		c.logf("docker compose rm -v")
		c.must(n.engine.Remove(c.ctx, p.name))
	}
}

func (c *dataCluster) crash() {
	var programs []*program
	for _, n := range sortedValues(c.nodes) {
		programs = append(programs, sortedValues(n.programs)...)
	}
	if len(programs) > 0 {
		pick(c, programs...).exit()
	}
}

// fail cuts a node's power or its network. In the second case, its programs keep writing.
func (c *dataCluster) fail(n *dataNode) {
	c.logf("  %s is down", n.id)
	n.isDown.Store(true)
	if c.oneIn(2) {
		n.powerOff()
	}
	c.commit(cluster.PatchNode(n.id, cluster.NodePatch{Status: &swarm.NodeStatus{State: swarm.NodeStateDown}}))
}

func (c *dataCluster) bringBack(n *dataNode) {
	if !n.isDown.Load() {
		return
	}
	c.logf("  %s returns", n.id)
	if n.host == nil {
		n.startDaemon()
	}
	n.isDown.Store(false)
	var running []string
	for _, t := range n.serving() {
		running = append(running, t.ID)
	}
	ready := cluster.PatchNode(n.id, cluster.NodePatch{Status: &swarm.NodeStatus{State: swarm.NodeStateReady}})
	c.commit(append(orchestrator.Resume(c.Snapshot(), n.id, running), ready)...)
}

func (c *dataCluster) restartDaemon() {
	if n := c.anyNode(); n.host != nil {
		c.logf("  on %s", n.id)
		n.stopDaemon()
		c.writeAll()
		n.startDaemon()
	}
}

func (c *dataCluster) jumpClock() {
	offset := pick(c, -30*day, 0, 30*day, 400*day)
	c.logf("  the leader's clock is off by %s", offset)
	c.expire()
	c.clockOffset.Store(int64(offset))
	c.expire()
}

// fillDisk prefers a node that has something to delete.
func (c *dataCluster) fillDisk() {
	n := c.anyNode()
	if e, ok := c.pickVolume(volumelist.Outdated); ok {
		n = c.nodes[e.NodeID]
	}
	c.logf("  on %s", n.id)
	n.isFull.Store(true)
	c.expire()
	if c.oneIn(2) {
		const rounds = 12
		c.passInRounds(rounds, replicadata.ShortageGrace/rounds)
	}
}

// pickVolume chooses a line of 'volume ls' whose node is up.
func (c *dataCluster) pickVolume(states ...volumelist.State) (_ volumelist.Entry, ok bool) {
	entries := slices.DeleteFunc(volumelist.Of(c.Snapshot(), time.Now()).Volumes, func(e volumelist.Entry) bool {
		return e.Doubt != "" || !slices.Contains(states, e.State)
	})
	if len(entries) == 0 {
		return volumelist.Entry{}, false
	}
	e := pick(c, entries...)
	c.logf("  %s on %s, %s", e.Name, e.Node, e.State)
	return e, true
}

// rescue uses outdated data outside of the cluster: for a write between two rounds of the expiry, or for longer.
func (c *dataCluster) rescue() {
	e, ok := c.pickVolume(volumelist.Outdated)
	if !ok {
		return
	}
	p := c.nodes[e.NodeID].dockerRun(e.Name)
	c.rescuers = append(c.rescuers, p)
	if onlyReads := c.oneIn(3); onlyReads {
		c.expire() // only a round can notice a reader
		return
	}
	p.write()
	if c.oneIn(2) {
		c.endRescues()
	}
}

func (c *dataCluster) endRescues() {
	for _, p := range c.rescuers {
		if p.node.programs[p.name] != nil {
			p.exit()
		}
		c.must(p.node.engine.Remove(c.ctx, p.name))
	}
	c.rescuers = nil
}

// createLookAlikes gives a node volumes whose names differ from a replica's only in the hash. The first is a user's
// named volume, and the others expire, as if a former cluster had left them.
func (c *dataCluster) createLookAlikes() {
	n, other := c.anyNode(), &cluster.Task{}
	if n.host == nil {
		return
	}
	other.ServiceAnnotations.Name, other.Slot = serviceName, pick(c, 1, 2)
	target := c.mounts[0].Target
	newName := func() string {
		other.ServiceID = c.ids.Next()
		return replicadata.Name(other, target)
	}
	p := n.dockerRun(newName())
	c.ledger.permanent[p.mounts[0].volume] = "named"
	p.write()
	p.exit()
	c.must(n.engine.Remove(c.ctx, p.name))
	for range 3 {
		v, err := n.engine.CreateVolume(c.ctx, newName(), map[string]string{replicadata.LabelTarget: target})
		c.must(err)
		replicastore.LetExpire(n.engine.home(v.Name))
		c.run(1)
		c.expire()
	}
}

// removeVolume does what the API's handler of 'volume rm --force --node' does.
func (c *dataCluster) removeVolume() {
	e, ok := c.pickVolume(volumelist.Current, volumelist.Outdated)
	if !ok {
		return
	}
	snap, n := c.Snapshot(), c.nodes[e.NodeID]
	req := volumelist.RemoveRequest{Nodes: []string{n.id}, Outdated: e.State == volumelist.Outdated, Force: true}
	named := n.writesOf(e.Name)
	_, err := volumelist.Choose(snap, volumelist.Of(snap, time.Now(), e.Name), e.Name, req)
	if err == nil {
		err = c.client.Remove(c.ctx, n.id, e.Name)
	}
	if err != nil {
		c.logf("  refused: %v", err)
		return
	}
	c.ledger.removeByCommand(named)
	n.reportVolumes()
	changes, err := volumelist.Forget(c.Snapshot(), e)
	c.must(err)
	c.commit(changes...)
}

func (c *dataCluster) otherNode(id string) string {
	return pick(c, slices.DeleteFunc(sortedValues(c.nodes), func(n *dataNode) bool { return n.id == id })...).id
}

func (c *dataCluster) moveVolume() {
	if e, ok := c.pickVolume(volumelist.Current); ok {
		c.transfer("moves", c.coordinator.Move, e.Name, request{From: e.NodeID, Node: c.otherNode(e.NodeID)})
	}
}

// failOverAndBack moves a volume onto outdated data with writes that its standby copy lacked.
func (c *dataCluster) failOverAndBack() {
	e, ok := c.pickVolume(volumelist.Current)
	if !ok {
		return
	}
	home, standby := c.nodes[e.NodeID], c.otherNode(e.NodeID)
	if !c.transfer("standby copies", c.coordinator.Copy, e.Name, request{From: home.id, Node: standby}) {
		return
	}
	c.run(5)
	c.writeAll()
	c.fail(home)
	if !c.transfer("failovers", c.coordinator.Move, e.Name, request{Node: standby, FromCopy: true}) {
		return
	}
	c.run(settleSteps)
	c.bringBack(home)
	c.run(5)
	c.transfer("moves back", c.coordinator.Move, e.Name, request{From: standby, Node: home.id})
}

// returnToOutdated fails over to the source of a move, whose target is lost.
func (c *dataCluster) returnToOutdated() {
	if e, ok := c.pickVolume(volumelist.Outdated); ok && e.MovedTo != "" {
		c.fail(c.nodes[e.MovedTo])
		c.transfer("returns", c.coordinator.Move, e.Name, request{Node: e.NodeID, FromCopy: true})
	}
}

type transferCommand func(context.Context, string, request) (api.TransferPlans, error)

func (c *dataCluster) transfer(kind string, command transferCommand, volume string, req request) (hasBegun bool) {
	if _, err := command(c.ctx, volume, req); err != nil {
		c.logf("  refused: %v", err)
		return false
	}
	c.logf("  %s: to %s", kind, req.Node)
	c.ledger.totals[kind]++
	return true
}
