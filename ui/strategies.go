package ui

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/study/challenge"
	"github.com/miniswarm/miniswarm/internal/study/strategy"
	"github.com/miniswarm/miniswarm/scheduler"
	"github.com/miniswarm/miniswarm/simulate"
)

// challengeID is the id of a sandbox that began as a challenge.
const challengeID = "challenge"

// maxScriptTime ends a script that is slow within its limit of steps, since somebody waits for the page.
const maxScriptTime = 10 * time.Second

const scriptName = "your script"

var errSlowScript = &strategy.Error{
	File: scriptName, Message: fmt.Sprintf("stopped after %v: use fewer or shorter loops", maxScriptTime),
}

// trial asks for a run with a script, or with a built-in strategy.
type trial struct {
	Script   string
	Strategy scheduler.Strategy
	// Link is the sandbox that is to be shown. Seed is the first of those on which a challenge is judged.
	Link string
	Seed uint64
}

// trialResult has the id of a sandbox, the outcomes of a challenge, or a mistake in the script.
type trialResult struct {
	ID       string              `json:"id,omitempty"`
	Outcomes []challenge.Outcome `json:"outcomes,omitempty"`
	Mistake  *mistake            `json:"mistake,omitempty"`
}

type mistake struct {
	Text string `json:"text"`
	Line int    `json:"line"`
}

func withTrial(play func(*http.Request, trial) (trialResult, error)) endpoint {
	return func(r *http.Request) (any, error) {
		var t trial
		if err := json.NewDecoder(io.LimitReader(r.Body, 8*strategy.MaxSize)).Decode(&t); err != nil {
			return nil, fmt.Errorf("the script is larger than %d KiB, or its request is malformed (%w): "+
				"shorten it, or reload the page", strategy.MaxSize>>10, err)
		}
		if t.Strategy == "" && strings.TrimSpace(t.Script) == "" {
			return nil, errors.New("the script is empty: start from an example")
		}
		ctx, cancel := context.WithTimeoutCause(r.Context(), maxScriptTime, errSlowScript)
		defer cancel()
		result, err := play(r.WithContext(ctx), t)
		if err != nil && ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		if e, ok := errors.AsType[*strategy.Error](err); ok {
			// The message says on which seed or after which change, and need not say that a link was opened.
			return trialResult{Mistake: &mistake{strings.TrimPrefix(err.Error(), cannotOpenLink), e.Line}}, nil
		}
		return result, err
	}
}

func (s *Server) runScript(r *http.Request, t trial) (result trialResult, err error) {
	result.ID, err = s.openLink(r.Context(), t.Link, t.Script)
	return result, err
}

// judge plays a challenge on its seeds.
func (s *Server) judge(r *http.Request, t trial) (result trialResult, err error) {
	c, err := s.challenge(r.PathValue("id"))
	if err != nil {
		return result, err
	}
	for seed := t.Seed; len(result.Outcomes) < challenge.Seeds; seed++ {
		world := simulate.New(simulate.Options{Strategy: t.Strategy})
		if err := useScript(world, t.Script); err != nil {
			return result, err
		}
		outcome, err := c.Play(world, seed, func(simulate.Frame) bool { return !ended(r.Context()) })
		if err != nil {
			return result, fmt.Errorf("on seed %d: %w", seed, err)
		}
		result.Outcomes = append(result.Outcomes, outcome)
	}
	return result, nil
}

func (s *Server) challenge(id string) (*challenge.Challenge, error) {
	for _, c := range s.challenges {
		if c.ID == id {
			return c, nil
		}
	}
	return nil, fmt.Errorf("there is no challenge %q; %w", id, errOtherVersion)
}

// newChallenge returns a sandbox in which the challenge of a link has been played.
func (s *Server) newChallenge(ctx context.Context, l link) (*source, error) {
	c, err := s.challenge(l.challenge)
	if err != nil {
		return nil, err
	}
	world := simulate.New(simulate.Options{})
	if err := useScript(world, l.script); err != nil {
		return nil, err
	}
	src := newSource(sourceInfo{ID: challengeID, Kind: kindSandbox, Title: c.Title, CanChange: true})
	_, err = c.Play(world, l.seed, func(f simulate.Frame) bool {
		src.add(f)
		return !ended(ctx)
	})
	src.link = link{challenge: c.ID, seed: l.seed, script: l.script}
	src.publishLink()
	return src, err
}

// useScript lets a script rank the nodes of a world, unless it is empty.
func useScript(w *simulate.World, text string) error {
	if text == "" {
		return nil
	}
	script, err := strategy.Compile(scriptName, []byte(text))
	if err != nil {
		return err
	}
	w.SetScorer(timedScript{script})
	return nil
}

// timedScript gives up a pass of the scheduler that takes too long. A context only ends a run between passes.
type timedScript struct{ *strategy.Script }

func (s timedScript) Begin(snap *cluster.Snapshot, print func(string)) scheduler.ScoreFunc {
	score, began := s.Script.Begin(snap, print), time.Now()
	return func(t *cluster.Task, nodes []scheduler.NodeState) ([]scheduler.Score, error) {
		if time.Since(began) > maxScriptTime {
			return nil, errSlowScript
		}
		return score(t, nodes)
	}
}
