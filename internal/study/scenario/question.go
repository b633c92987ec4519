package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file answers the questions of a scenario file, such as where a replica runs. They serve as quizzes in lessons,
// and as assertions if they have an expected answer. The world is the simulated cluster, and a frame is its state and
// decisions at one step.

// Question asks for one fact about a world.
type Question struct {
	// At is when a lesson asks its reader, before the events of that time. AnswerAt is when the fact is looked up, zero
	// for the end.
	At       time.Duration `yaml:"at"`
	AnswerAt time.Duration `yaml:"answer_at"`
	Ask      string        `yaml:"ask"`
	Choices  []string      `yaml:"choices"`

	// Exactly one of these is set. Where names a replica, Volume and CopyAge a volume, the others a service.
	Where   string `yaml:"where"`
	Running string `yaml:"running"`
	Waiting string `yaml:"waiting"`
	Spread  string `yaml:"spread"`
	Update  string `yaml:"update"`
	Runs    string `yaml:"runs"`
	Volume  string `yaml:"volume"`
	CopyAge string `yaml:"copy_age"`
	Leader  bool   `yaml:"leader"`
	// These are about a service's load in the last second, and FailedInAll about all seconds.
	Answered    string `yaml:"answered"`
	Failed      string `yaml:"failed"`
	FailedInAll string `yaml:"failed_in_all"`
	MeanMS      string `yaml:"mean_ms"`
	P95MS       string `yaml:"p95_ms"`
	Replicas    string `yaml:"replicas"`
	Verdict     string `yaml:"verdict"`
	Autoscaling string `yaml:"autoscaling"`

	// Nodes and Image narrow Running and Spread. By is the label by whose values Spread counts instead of by node.
	Nodes Names  `yaml:"nodes"`
	Image string `yaml:"image"`
	By    string `yaml:"by"`

	// Expect is the right answer, "" if any is right. Explanation is shown after the answer.
	Expect      string `yaml:"expect"`
	Explanation string `yaml:"explanation"`
}

// Answer is the answer to a question.
type Answer struct {
	Value string
	// Why has the reason, and TaskID the task that it is about, if there are any.
	Why, TaskID string `json:",omitempty"`
	// Explanation is the full reason for the task.
	Explanation *simulate.Explanation `json:",omitempty"`
}

// facts returns a question in words for each fact that q asks for.
func (q Question) facts() (all []string) {
	for _, f := range [][2]string{
		{q.Where, "Where is %s?"}, {q.Running, "How many tasks of %s run?"}, {q.Waiting, "How many tasks of %s wait?"},
		{q.Spread, "How is %s spread?"}, {q.Update, "What is the state of the update of %s?"},
		{q.Runs, "How often has %s been started?"}, {q.Volume, "Which node has the volume %s?"},
		{q.CopyAge, "How old is the standby copy of %s?"},
		{q.Answered, "How many requests per second does %s serve?"}, {q.Failed, "How many requests per second fail at %s?"},
		{q.FailedInAll, "How many requests to %s have failed in total?"},
		{q.MeanMS, "What is the mean response time of %s, in ms?"},
		{q.P95MS, "What is the p95 response time of %s, in ms?"},
		{q.Replicas, "How many replicas should %s have?"}, {q.Verdict, "What limits %s?"},
		{q.Autoscaling, "What does the autoscaler do with %s?"},
	} {
		if f[0] != "" {
			all = append(all, fmt.Sprintf(f[1], f[0]))
		}
	}
	if q.Leader {
		all = append(all, "Which node is the leader?")
	}
	return all
}

// Text returns the question in words.
func (q Question) Text() string {
	return cmp.Or(strings.TrimSpace(q.Ask), strings.Join(q.facts(), " "))
}

func (q Question) check() error {
	if len(q.facts()) != 1 {
		return errors.New("use exactly one of the keys where, running, waiting, spread, update, runs, volume, " +
			"copy_age, leader, answered, failed, failed_in_all, mean_ms, p95_ms, replicas, verdict and autoscaling")
	}
	return nil
}

// Accepts reports whether a value is the expected one, or in its range. Case and spaces do not matter.
func (q Question) Accepts(value string) bool {
	plain := func(s string) string { return strings.Join(strings.Fields(s), "") }
	return q.Expect == "" || strings.EqualFold(plain(q.Expect), plain(value)) || inRange(value, plain(q.Expect))
}

// Answer looks the fact up in the last frame. The earlier frames give the reasons.
func (q Question) Answer(frames []simulate.Frame) (Answer, error) {
	f := frames[len(frames)-1]
	switch {
	case q.Leader:
		return Answer{Value: cmp.Or(f.Leader(), "nobody")}, nil
	case q.loadService() != "":
		return q.answerAboutLoad(f)
	case q.Runs != "":
		return runsOf(f.Snapshot, q.Runs)
	case q.Volume != "":
		return placeOf(f.Snapshot, q.Volume)
	case q.CopyAge != "":
		return copyAgeOf(f.Snapshot, q.CopyAge, f.Time)
	case q.Where != "":
		t, err := findTask(f.Snapshot, q.Where)
		if err != nil {
			return Answer{}, err
		}
		if !t.Live() || !t.Wanted() {
			return explained("nowhere", frames, t)
		}
		node := simulate.NodeName(f.Snapshot, t.NodeID)
		a, err := explained(node, frames, t)
		if isDown(f, t.NodeID) {
			a.Why = fmt.Sprintf("%s is down, and the task has not been replaced yet.\n%s", node, a.Why)
		}
		return a, err
	}
	s, err := FindService(f.Snapshot, cmp.Or(q.Running, q.Waiting, q.Spread, q.Update))
	switch {
	case err != nil:
		return Answer{}, err
	case q.Update != "" && s.UpdateStatus == nil:
		return Answer{Value: "none"}, nil
	case q.Update != "":
		return Answer{Value: string(s.UpdateStatus.State), Why: s.UpdateStatus.Message}, nil
	case q.Waiting == "":
		return q.countRunning(f, s)
	}
	waiting := slices.DeleteFunc(slices.Collect(f.Snapshot.TasksOfService(s.ID)),
		func(t *cluster.Task) bool { return !simulate.Waiting(t) })
	if len(waiting) == 0 {
		return Answer{Value: "0"}, nil
	}
	return explained(strconv.Itoa(len(waiting)), frames, waiting[0])
}

func explained(value string, frames []simulate.Frame, t *cluster.Task) (Answer, error) {
	e, err := simulate.Why(frames, t.ID)
	return Answer{Value: value, Why: e.Summary, TaskID: t.ID, Explanation: &e}, err
}

func (q Question) countRunning(f simulate.Frame, s *cluster.Service) (_ Answer, err error) {
	nodes := slices.Collect(f.Snapshot.Nodes())
	if len(q.Nodes) > 0 {
		if nodes, err = simulate.FindNodes(f, q.Nodes...); err != nil {
			return Answer{}, err
		}
	}
	onNode, counts, sum := make(map[string]int), make(map[string]int), 0
	for t := range f.Snapshot.TasksOfService(s.ID) {
		if f.Serves(t) && (q.Image == "" || simulate.HasImage(t, q.Image)) {
			onNode[t.NodeID]++
		}
	}
	for _, n := range nodes {
		group := n.Description.Hostname
		if q.By != "" {
			group = n.Spec.Labels[strings.TrimPrefix(q.By, "node.labels.")]
		}
		counts[group] += onNode[n.ID]
		sum += onNode[n.ID]
	}
	if q.Running != "" {
		return Answer{Value: strconv.Itoa(sum)}, nil
	}
	var numbers, named []string
	for _, group := range slices.SortedFunc(maps.Keys(counts), scheduler.CompareNames) {
		numbers = append(numbers, strconv.Itoa(counts[group]))
		named = append(named, fmt.Sprintf("%s has %d", cmp.Or(group, "(none)"), counts[group]))
	}
	why := fmt.Sprintf("Running tasks by %s: %s.", cmp.Or(q.By, "node"), strings.Join(named, ", "))
	return Answer{Value: strings.Join(numbers, ", "), Why: why}, nil
}

// findTask returns the task with that id, or the newest task of a replica such as web.3.
func findTask(snap *cluster.Snapshot, ref string) (*cluster.Task, error) {
	service, slot, isName := strings.Cut(ref, ".")
	if found := snap.Matches(cluster.KindTask, ref); len(found) == 1 && len(ref) >= 12 {
		return found[0].(*cluster.Task), nil
	} else if !isName {
		return nil, fmt.Errorf("there is no task %q: name a replica as SERVICE.NUMBER, "+
			"or SERVICE.NODE for a global service", ref)
	}
	s, err := FindService(snap, service)
	if err != nil {
		return nil, err
	}
	var newest *cluster.Task
	for t := range snap.TasksOfService(s.ID) {
		if simulate.TaskName(snap, t) == s.Spec.Name+"."+slot &&
			(newest == nil || t.Wanted() && !newest.Wanted() || t.Wanted() == newest.Wanted() &&
				t.CreatedAt.After(newest.CreatedAt)) {
			newest = t
		}
	}
	if newest == nil {
		return nil, fmt.Errorf("service %s has no replica %s", s.Spec.Name, slot)
	}
	return newest, nil
}

// runsOf answers how many runs of a job have begun.
func runsOf(snap *cluster.Snapshot, ref string) (Answer, error) {
	s, err := FindService(snap, ref)
	if err != nil {
		return Answer{}, err
	}
	if s.JobStatus == nil {
		return Answer{}, fmt.Errorf("%s is not a job, so it has no runs: ask with \"running\"", s.Spec.Name)
	}
	runs := s.JobStatus.JobIteration.Index
	if s.Spec.Labels[cluster.LabelSchedule] == "" { // its first run has the number 0
		runs++
	}
	return Answer{Value: strconv.FormatUint(runs, 10)}, nil
}
