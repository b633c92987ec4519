package ui

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// A source is a timeline that the web UI can show: of a live cluster, a recording, a lesson, or a sandbox (a simulation
// that the user can change). Each step has a frame, with the changes and the whole cluster after them. The page
// long-polls for new steps, and asks for views of one step, a moment.

// The kinds of sources.
const (
	kindLive      = "live"
	kindRecording = "recording"
	kindSandbox   = "sandbox"
	kindLesson    = "lesson"
)

const (
	// maxSteps is how many steps a source keeps. Beyond that, it forgets the oldest tenth.
	maxSteps = 10_000
	// timelineWait is how long a request for the timeline waits for news. The page takes 4 s without a response for a
	// lost connection.
	timelineWait = 2 * time.Second
)

type sourceInfo struct {
	ID        string `json:"id"`
	Kind      string `json:"kind"`
	Title     string `json:"title"`
	CanChange bool   `json:"canChange"`
	// Exercise is set in a lesson, and in a sandbox that continues its last step.
	Exercise string `json:"exercise,omitempty"`
}

func (s sourceInfo) isReal() bool { return s.Kind == kindLive || s.Kind == kindRecording }

// source is the history of one cluster.
type source struct {
	sourceInfo

	// simulating guards checkpoints and link. It is held during a whole change of a sandbox, and is taken before mu.
	simulating  sync.Mutex
	checkpoints []checkpoint
	link        link
	// restoring is set while the changes come from a link, and so must stay within its limits.
	restoring bool

	mu sync.Mutex
	// frames has a frame for each step. Moments share the array, so its elements are never overwritten.
	frames []simulate.Frame
	steps  []step
	status sourceStatus
	// added is when the last step was added, by this machine's clock.
	added time.Time
	// colors has a number for the id of each service, which keeps it at all steps.
	colors map[string]int
	// changed is closed and replaced when there is news.
	changed chan struct{}
}

type sourceStatus struct {
	// Revision changes when steps that a page may have are no longer valid.
	Revision int `json:"revision"`
	// First is the number of the oldest step that is kept.
	First int `json:"first"`
	// Start is the time of step 0 in Unix milliseconds.
	Start   int64  `json:"start"`
	Problem string `json:"problem"`
	// Unsettled is set if more would happen in a sandbox after its last step.
	Unsettled bool `json:"unsettled"`
	// Mistake is the first error that the script of a sandbox has made since the last change.
	Mistake *scriptError `json:"mistake,omitempty"`
	// Link is the URL fragment that restores a sandbox. NoLink says why there is none.
	Link   string `json:"link"`
	NoLink string `json:"noLink"`
}

type timeline struct {
	sourceStatus
	Steps []step `json:"steps,omitempty"`
}

func newSource(info sourceInfo) *source {
	return &source{
		sourceInfo: info, colors: map[string]int{}, changed: make(chan struct{}),
		status: sourceStatus{Revision: rand.IntN(1 << 30)}, // differs from that of a source which this one replaces
	}
}

// update runs change under the lock and wakes the waiting requests.
func (s *source) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	close(s.changed)
	s.changed = make(chan struct{})
}

// add appends a step and returns its number.
func (s *source) add(f simulate.Frame) (number int) {
	f.Scorer = budgeted(f.Scorer, nil) // the frame outlives the request
	s.update(func() {
		number = s.status.First + len(s.steps)
		next := stepOf(&f, number)
		if last := len(s.steps) - 1; last < 0 {
			s.status.Start = next.Time
			s.assignColors(cluster.NewState().Snapshot(), f.Snapshot)
		} else {
			s.assignColors(s.frames[last].Snapshot, f.Snapshot)
			if len(f.Notes) == 0 {
				next.Lines = append(managerLines(s.steps[last], next), next.Lines...)
			}
		}
		if len(s.steps) == maxSteps {
			const forget = maxSteps / 10
			s.frames, s.steps = slices.Clone(s.frames[forget:]), slices.Clone(s.steps[forget:])
			s.status.First += forget
		}
		s.frames, s.steps = append(s.frames, f), append(s.steps, next)
		s.added = time.Now()
	})
	return number
}

// observe adds a frame of a real cluster. If the frame only says that managers have caught up, it amends the last step.
func (s *source) observe(f simulate.Frame) {
	s.mu.Lock()
	last := len(s.steps) - 1
	amends := last >= 0 && !f.Full && len(f.Changes)+len(f.Decisions)+len(f.Notes) == 0 &&
		len(managerLines(s.steps[last], stepOf(&f, 0))) == 0
	if amends {
		s.steps[last].managers = f.Managers
	}
	s.mu.Unlock()
	if !amends {
		s.add(f)
	}
}

// truncate removes the steps after one.
func (s *source) truncate(number int) {
	s.update(func() {
		if keep := number - s.status.First + 1; keep < len(s.steps) {
			s.frames, s.steps = slices.Clone(s.frames[:keep]), s.steps[:keep]
			s.status.Revision++
		}
	})
}

// timeline returns the steps after one, or all steps if the revision is not the current one. If there are none, it
// first waits for news.
func (s *source) timeline(ctx context.Context, after, revision int) timeline {
	s.mu.Lock()
	defer s.mu.Unlock()
	if revision == s.status.Revision && after >= s.status.First+len(s.steps)-1 {
		changed := s.changed
		s.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		case <-time.After(timelineWait):
		}
		s.mu.Lock()
	}
	from := 0
	if revision == s.status.Revision {
		from = min(max(0, after+1-s.status.First), len(s.steps))
	}
	return timeline{s.status, slices.Clone(s.steps[from:])}
}

// assignColors gives each new service the first color that no other has. The caller holds mu.
func (s *source) assignColors(before, after *cluster.Snapshot) {
	taken := map[int]bool{}
	var added []*cluster.Service
	for service := range after.Services() {
		if before.Service(service.ID) == nil {
			added = append(added, service)
		} else {
			taken[s.colors[service.ID]] = true
		}
	}
	slices.SortFunc(added, byServiceName)
	for color := 0; len(added) > 0; color++ {
		if !taken[color] {
			s.colors[added[0].ID], added = color, added[1:]
		}
	}
}

func byServiceName(a, b *cluster.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) }

func (s *source) color(serviceID string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.colors[serviceID]
}

// moment is a source at one step. The views of the page are its methods.
type moment struct {
	source *source
	number int
	// frames ends with the frame of the step.
	frames   []simulate.Frame
	snap     *cluster.Snapshot
	managers []simulate.Manager
	// now is the time of the step. The last step of a live cluster lasts until the present, by the leader's clock.
	now time.Time
	// before is set in a preview: the cluster without the change.
	before *cluster.Snapshot
}

// at returns the moment of a step, or of the nearest step that is kept. It returns nil if there are no steps.
func (s *source) at(number int) *moment {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.steps) == 0 {
		return nil
	}
	i := min(max(0, number-s.status.First), len(s.steps)-1)
	now := s.frames[i].Time
	if s.Kind == kindLive && i == len(s.steps)-1 {
		now = now.Add(time.Since(s.added))
	}
	return &moment{
		source: s, number: s.steps[i].Number, frames: s.frames[: i+1 : i+1], snap: s.frames[i].Snapshot,
		managers: s.steps[i].managers, now: now,
	}
}

// latest returns the cluster at the last step, an empty one if there are no steps.
func (s *source) latest() *cluster.Snapshot {
	if m := s.at(math.MaxInt); m != nil {
		return m.snap
	}
	return cluster.NewState().Snapshot()
}

func (m *moment) frame() simulate.Frame { return m.frames[len(m.frames)-1] }
