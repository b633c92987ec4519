package ui

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// This file rebuilds a sandbox from a shared link, and keeps the link current as the sandbox changes. A sandbox is a
// simulated cluster; being deterministic, it is restored by replaying the user's changes. A source is its timeline, a
// frame one step of it, and a moment the cluster at one step. A checkpoint is a saved copy of the simulator.

// maxRestoreTime ends a link that is slow within its other limits.
const maxRestoreTime = 20 * time.Second

const cannotOpenLink = "cannot open the link: "

var (
	errLinkTooLarge = fmt.Errorf("a link holds at most %d nodes and %d replicas", maxLinkNodes, maxLinkReplicas)
	errLinkTooBusy  = fmt.Errorf("a link holds at most %.0f simulated hours and %d changes of tasks and nodes",
		maxLinkSpan.Hours(), maxLinkChanges)
	errOtherVersion = errors.New("it is probably from another version of miniswarm")
)

// openLink restores the sandbox of a link, and returns its id. It replaces a sandbox with that id. script is the
// strategy, empty for Swarm's; one in the link's text never runs.
func (s *Server) openLink(ctx context.Context, text, script string) (string, error) {
	hasScript := script != "" || strings.Contains(text, "&script=")
	for _, id := range []string{kindSandbox, copyID, challengeID} {
		if src := s.source(id); src != nil && text != "" && !hasScript && src.linkText() == text {
			return id, nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, maxRestoreTime)
	defer cancel()
	src, err := s.restore(ctx, text, script)
	if budget := budgetOf(ctx); budget.Spent() {
		err = budget.Err
	} else if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("its simulation takes more than %v here; try a faster machine", maxRestoreTime)
	} else if err == nil {
		err = ctx.Err() // the last steps may be missing
	}
	if err != nil {
		return "", fmt.Errorf(cannotOpenLink+"%w", err)
	}
	s.put(src)
	return src.ID, nil
}

// restore makes the changes of a link again. Another script than the link's leads to other steps, so each change then
// follows the last step.
func (s *Server) restore(ctx context.Context, text, script string) (*source, error) {
	l, err := decodeLink(text)
	if err != nil {
		return nil, err
	}
	sameSteps := l.script == script
	l.script = script
	src, err := s.initialSandbox(ctx, l)
	if err != nil {
		return nil, err
	}
	src.restoring = true
	defer func() { src.restoring = false }()
	for i, e := range l.events {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if !sameSteps {
			e.After, e.Fresh = src.at(math.MaxInt).number, false
		}
		m := src.at(e.After)
		if m.number != e.After {
			return nil, fmt.Errorf("change %d follows a step that does not exist; %w", i+1, errOtherVersion)
		}
		if e.Fresh {
			src.checkpoints = nil
		}
		c, err := e.Form.change(m.snap)
		if err == nil {
			err = src.apply(ctx, e.After, c)
		}
		if err != nil {
			return nil, fmt.Errorf("change %d: %w", i+1, err)
		}
	}
	return src, nil
}

// initialSandbox returns the sandbox of a link before its events.
func (s *Server) initialSandbox(ctx context.Context, l link) (*source, error) {
	switch {
	case l.challenge != "":
		return s.newChallenge(ctx, l)
	case l.lesson == "":
		return newSandbox(ctx, l.nodes, strategyRun{Script: l.script})
	case l.script != "":
		return nil, errors.New("a script cannot continue a lesson; use it in a new sandbox or in a challenge")
	}
	if lesson := s.source(l.lesson); lesson != nil && lesson.Kind == kindLesson {
		if m := lesson.at(l.at); m.number == l.at {
			return m.copyToSandbox(), nil
		}
	}
	return nil, fmt.Errorf("there is no lesson %q with a step %d; %w", l.lesson, l.at, errOtherVersion)
}

// recordInLink adds a change after a moment to the link of its sandbox, in place of the later ones. first is the
// change's own frame. The caller holds source.simulating.
func (m *moment) recordInLink(c *change, first simulate.Frame) error {
	s := m.source
	e := event{After: m.number, Form: c.form, excess: linkExcess(m.frames, first.Snapshot)}
	if s.restoring && e.excess != nil {
		return e.excess
	}
	e.Fresh = !slices.ContainsFunc(s.checkpoints, func(c checkpoint) bool { return c.step <= m.number })
	s.link.events = append(slices.DeleteFunc(s.link.events, func(e event) bool { return e.After >= m.number }), e)
	return nil
}

// linkExcess returns the limit of links that a cluster or the frames before it exceed.
func linkExcess(frames []simulate.Frame, snap *cluster.Snapshot) error {
	nodes, replicas, changes := snap.Len(cluster.KindNode), 0, 0
	for s := range snap.Services() {
		replicas += max(settings.Replicas(&s.Spec), settings.ScalingPolicyOf(&s.Spec).Max)
	}
	for i := range frames {
		changes += len(frames[i].Changes)
	}
	switch {
	case nodes > maxLinkNodes || replicas > maxLinkReplicas:
		return errLinkTooLarge
	case changes > maxLinkChanges || frames[len(frames)-1].Time.Sub(frames[0].Time) > maxLinkSpan:
		return errLinkTooBusy
	}
	return nil
}

// publishLink tells the pages the link of a sandbox. The caller holds simulating, or is the sandbox's only user.
func (s *source) publishLink() {
	text, err := s.link.encode()
	s.update(func() {
		if s.status.Link, s.status.NoLink = text, ""; err != nil {
			s.status.NoLink = "This sandbox has no link: " + err.Error() + "."
		}
	})
}

func (s *source) linkText() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status.Link
}
