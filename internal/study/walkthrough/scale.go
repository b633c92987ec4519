package walkthrough

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/service/taskstep"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

var scaleLesson = Lesson{
	ID:       "scale",
	Title:    "What `service scale` does",
	Summary:  "From the command through Raft, the scheduler and the agents to the routing tables.",
	Exercise: "Scale `prime` to 5. How many replicas does each node keep?",
	Run:      followScaling,
}

const scaleCluster = `
nodes: [{count: 3, role: manager}]
stack:
  services:
    prime: {image: "prime:1", ports: ["80:8000"], deploy: {replicas: 4}}
`

// slowNode is the node whose containers take longest to start.
const slowNode = "node3"

// scaling is the script of the lesson.
type scaling struct {
	*script
	// pass is the planner's run that has created and placed the new tasks, and placement its decision about them.
	pass      simulate.Frame
	placement orchestrator.Decision
	// tasks are the new ones as the last step shows them, in the order of their placement.
	tasks []*cluster.Task
}

func followScaling() ([]Step, error) {
	base, err := newScript(scaleCluster)
	if err != nil {
		return nil, err
	}
	s := scaling{script: base}
	for _, stage := range []func(){s.commit, s.createTasks, s.placeTasks, s.startTasks, s.route} {
		if stage(); s.err != nil {
			return nil, s.err
		}
	}
	return s.steps, nil
}

func (s *scaling) commit() {
	s.stage = "Raft"
	start := []logEntry{{s.world.Snapshot().Index(), 1, "4 tasks run"}}
	logs := raftLogs{"node1": start, "node2": start, "node3": start}
	add := func(step Step) {
		step.Notes = logs.notes()
		s.add(s.world.Frame(), step)
	}
	add(Step{
		Title: "Managers keep the cluster's state in a log", Source: "raftstore/doc.go",
		Text: "Three machines, called nodes, run four copies of the service `prime`, its replicas. All three are " +
			"managers. One, the leader, appends every change to a log, and the others copy it by the Raft protocol. " +
			"Here, Raft is a simplified model. The later stages show what miniswarm's real code decides.",
	})

	s.do(scenario.Event{Disconnect: []string{"node1"}})
	logs.propose("node1", 1, "12 replicas")
	add(Step{
		Title: "A leader that is cut off cannot commit", Source: "raftstore/propose.go",
		Text: "You run `miniswarm service scale prime=12` on node1, just as its network fails: it is silent to the " +
			"others, and no longer their leader. It appends an entry with its term, the number of the election that it won. " +
			"But an entry counts only when a majority has it: then it is committed. One of three is no majority, so " +
			"nothing is scaled.",
	})

	s.until("an election", func(f simulate.Frame) bool { return f.Leader() == "node2" })
	logs.propose("node2", 2, "12 replicas")
	add(Step{
		Title: "The majority elects a new leader", Source: "raftstore/raftloop.go",
		Text: "node2 and node3 hear nothing from node1, and elect node2 for term 2. You run the command on node2. " +
			"It appends an entry with the new term, and waits for a second copy.",
		Swarm: "An election takes 10 to 20 seconds. Here it takes 1 to 2.",
	})

	logs.replicate("node2", "node3")
	s.do(scenario.Event{Scale: map[string]uint64{"prime": 12}})
	add(Step{
		Title: "Two of three: the entry is committed", Source: "raftstore/applier.go",
		Text: "node3 has written the entry to its disk. Any two majorities share a manager, so every later leader " +
			"will have it. The command prints `prime scaled to 12`. So far only a number has changed: 4 of 12 replicas run.",
	})

	logs.replicate("node2", "node1")
	s.do(scenario.Event{Recover: []string{"node1"}})
	add(Step{
		Title: "The higher term wins", Source: "raftstore/raftloop.go",
		Text: "node1's network works again. It hears of term 2, and follows node2. Its own entry of term 1 was never " +
			"committed, so the leader's replaces it.",
	})
}

// createTasks shows the first half of the planner's pass.
func (s *scaling) createTasks() {
	s.stage = "Orchestrator"
	s.pass = s.until("the new tasks were placed", func(f simulate.Frame) bool {
		for _, d := range f.Decisions {
			if d.Kind == orchestrator.Place {
				s.placement = d
			}
		}
		return s.placement.Placement != nil
	})
	for _, id := range s.placement.Tasks {
		t := *s.pass.Snapshot.Task(id)
		t.NodeID, t.NetworksAttachments, t.Status = "", nil, swarm.TaskStatus{State: swarm.TaskStatePending}
		s.tasks = append(s.tasks, &t)
	}
	s.add(s.withPlaced(0), Step{
		Title: fmt.Sprintf("The orchestrator adds %d tasks", len(s.tasks)), Source: "orchestrator/scale.go",
		Text: "A task is the order to run one container. After every commit, the leader's orchestrator compares what " +
			"is wanted with what exists: 12 replicas, 4 tasks. It creates the difference, and leaves the four running " +
			"tasks alone. The new ones have no node yet. This stage and the next become one log entry.",
		Swarm: "Creating the tasks, giving them addresses and placing them are separate log entries.",
	})
}

// withPlaced returns the pass as it was when n tasks had a node.
func (s *scaling) withPlaced(n int) simulate.Frame {
	f := withTasks(s.pass, s.tasks)
	f.Decisions = slices.Clone(f.Decisions)
	for i, d := range f.Decisions {
		if d.Kind == orchestrator.Place {
			f.Decisions[i].Tasks = d.Tasks[:n]
		}
	}
	return f
}

// placeTasks shows the second half of the pass, task by task.
func (s *scaling) placeTasks() {
	s.stage = "Scheduler"
	ranking := slices.Clone(s.placement.Placement.Winners)
	notes := func() map[string]Note {
		all := make(map[string]Note)
		for i, n := range ranking {
			all[n.Hostname] = Note{Title: fmt.Sprintf("Rank %d, with %s", i+1, humanize.Count(n.ServiceTasks, "task"))}
		}
		return all
	}
	s.add(s.withPlaced(0), Step{
		Title: "The scheduler ranks the nodes once", Source: "scheduler/rank.go", Notes: notes(),
		Text: "It first drops the nodes that cannot run the task; here all can. The node with the fewest tasks of " +
			"`prime` ranks first, so that losing a machine costs few replicas. This ranking serves all the new tasks.",
		Swarm: "Chance decides between equal nodes. Here the lowest node id does.",
	})
	var ranks []int // of the nodes that have got the tasks so far
	for i, id := range s.placement.Tasks {
		t := s.pass.Snapshot.Task(id)
		rank := slices.IndexFunc(ranking, func(n scheduler.Choice) bool { return n.NodeID == t.NodeID })
		text := describeTurn(ranking, ranks, rank)
		s.tasks[i], ranks = t, append(ranks, rank)
		ranking[rank].ServiceTasks++
		f := s.withPlaced(i + 1)

		why, err := simulate.Why([]simulate.Frame{f}, id)
		if s.err = cmp.Or(s.err, err); s.err != nil {
			return
		}
		if best := why.Decision.Table[0]; best.NodeID != t.NodeID {
			text += fmt.Sprintf(" Ranking again would choose %s. The scheduler does not look back, which is faster; "+
				"lesson 10 shows when that ends unevenly.", best.Hostname)
		}
		s.add(f, Step{
			Title:  fmt.Sprintf("%s goes to %s", simulate.TaskName(f.Snapshot, t), ranking[rank].Hostname),
			Source: "scheduler/fill.go", Notes: notes(), Text: text,
		})
	}
}

// describeTurn puts into words that the scheduler has chosen a rank after the earlier ones. ranking has the counts
// before that choice.
func describeTurn(ranking []scheduler.Choice, earlier []int, rank int) string {
	chosen := ranking[rank]
	switch {
	case len(earlier) == 0:
		return chosen.Hostname + " ranks first. It keeps getting tasks until the next node in the ranking has fewer."
	case slices.Contains(earlier, len(ranking)-1):
		return "The last node in the ranking has had its turn. The remaining tasks go round robin: one for each node " +
			"in the order of the ranking, again and again."
	case earlier[len(earlier)-1] == rank:
		next := ranking[rank+1]
		return fmt.Sprintf("%s had %d, and the next in the ranking, %s, had %d. That is not fewer, so %[1]s keeps its turn.",
			chosen.Hostname, chosen.ServiceTasks, next.Hostname, next.ServiceTasks)
	}
	previous := ranking[rank-1]
	return fmt.Sprintf("%s had %d, and the next in the ranking, %s, had only %d. So the turn passes to %[3]s.",
		previous.Hostname, previous.ServiceTasks, chosen.Hostname, chosen.ServiceTasks)
}

// agentTexts says what an agent has done when a task is in a state.
var agentTexts = map[swarm.TaskState]string{
	swarm.TaskStateAccepted: "Each agent compares the two states, takes one step that brings them closer, and reports " +
		"the result to the leader. It repeats that until they are equal. The first step only accepts the task.",
	swarm.TaskStatePreparing: "The agent (`agent/runner.go`) asks its Docker Engine for the networks and the image, " +
		"and creates the container.",
	swarm.TaskStateReady: "The container exists, but does not run. In an update that stops the old task first, " +
		"the desired state is `ready` until that has stopped, so the agent waits here.",
	swarm.TaskStateStarting: "The agent starts the container. If it has a health check, the task stays in this state " +
		"until the check passes.",
	swarm.TaskStateRunning: "Observed and desired state are equal, so the agent only watches the container. If it " +
		"exits, the task fails, and the orchestrator creates a new one. On " + slowNode + ", the containers take longer.",
}

func (s *scaling) startTasks() {
	s.stage = "Agents"
	s.add(s.present(), Step{
		Title: "Each agent learns of its tasks", Source: "manager/dispatcher/push.go", Notes: s.states(),
		Text: "Every node runs an agent, to which the leader sends that node's tasks. A task has two states. The " +
			"leader sets the desired state, here `running`. The agent reports the observed state, so far `assigned`.",
	})
	for !s.tasks[0].Running() {
		from := s.tasks[0].Status.State
		s.advance(func(t *cluster.Task) bool {
			return t.Status.State != swarm.TaskStateStarting || simulate.NodeName(s.pass.Snapshot, t.NodeID) != slowNode
		})
		to := s.tasks[0].Status.State
		if to == from {
			s.err = fmt.Errorf("the first new task stays %s", from)
			return
		}
		s.add(s.present(), Step{
			Title: fmt.Sprintf("From %s to %s", from, to), Text: agentTexts[to],
			Source: "internal/service/taskstep/step.go", Notes: s.states(),
		})
	}
}

// advance lets the agents finish one step for some of the new tasks.
func (s *scaling) advance(finishes func(*cluster.Task) bool) {
	for i, t := range s.tasks {
		if t.Running() || !finishes(t) {
			continue
		}
		next := *t
		next.Status.State, next.Status.Message = taskstep.Next(t.Status.State, t.DesiredState).Done()
		s.tasks[i] = &next
	}
}

// present returns the cluster after the pass, with the states that the agents have reported.
func (s *scaling) present() simulate.Frame {
	f := withTasks(s.pass, s.tasks)
	f.Decisions = nil
	return f
}

// states returns the observed and the desired state of each node's new tasks.
func (s *scaling) states() map[string]Note {
	notes := make(map[string]Note)
	for _, t := range s.tasks {
		node := simulate.NodeName(s.pass.Snapshot, t.NodeID)
		text := fmt.Sprintf("%s: %s → %s", simulate.TaskName(s.pass.Snapshot, t), t.Status.State, t.DesiredState)
		notes[node] = Note{"Observed → desired", append(notes[node].Items, Item{Text: text, Pending: !t.Running()})}
	}
	return notes
}

func (s *scaling) route() {
	s.stage = "Routing mesh"
	var routes mesh
	add := func(step Step) {
		f := s.present()
		if s.err = cmp.Or(s.err, routes.plan(f)); s.err == nil {
			step.Notes = routes.tables()
			s.add(f, step)
		}
	}
	add(Step{
		Title: "Running tasks enter every node's routing table", Source: "manager/dispatcher/meshtable.go",
		Text: "The leader sends all nodes the addresses of the tasks that are ready for requests. Those that are " +
			"still starting on " + slowNode + " are in no table, so no request reaches them too early.",
		Swarm: "Nodes tell each other of their tasks directly, by gossip, without the leader.",
	})
	s.advance(func(*cluster.Task) bool { return true })
	add(Step{
		Title: "All replicas get requests", Source: "ingress/plan/publishedports.go",
		Text: "Each node has turned the list into rules for its kernel, in an order of its own. Port 80 of any node " +
			"now leads to all twelve replicas, and the first four were never restarted.",
	})
}
