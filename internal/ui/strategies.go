package ui

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/challenge"
	"github.com/miniswarm/miniswarm/internal/study/comparison"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
	"github.com/miniswarm/miniswarm/internal/study/strategy"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file serves the editor for custom placement strategies: it runs a script, and grades it on a challenge. A
// challenge is an exercise in which a strategy must beat Swarm's on workloads that are generated from random seeds. A
// sandbox is a simulated cluster (a world) in the web UI, a link encodes one as a URL, and a frame is one step of it.

// challengeID is the id of a sandbox that began as a challenge.
const challengeID = "challenge"

const scriptName = "your script"

// strategyRun asks for a run with a script, or with a built-in strategy.
type strategyRun struct {
	Script   string
	Strategy scheduler.Strategy
	// Link is the sandbox that is to be played.
	Link string
}

// trialResult has the id of a sandbox, how a strategy has done, or a mistake in the script.
type trialResult struct {
	ID       string              `json:"id,omitempty"`
	Outcomes []challenge.Outcome `json:"outcomes,omitempty"`
	// Unseen confirms a script that has passed with all Outcomes.
	Unseen  []challenge.Outcome `json:"unseen,omitempty"`
	Figures []metricRow         `json:"figures,omitempty"`
	Mistake *scriptError        `json:"mistake,omitempty"`
}

// metricRow is a row of the table of "miniswarm simulate", with a value for each workload. A negative one is unknown.
type metricRow struct {
	Name     string    `json:"name"`
	Decimals int       `json:"decimals"`
	Values   []float64 `json:"values"`
}

type scriptError struct {
	Text string `json:"text"`
	Line int    `json:"line"`
}

// scriptErrorIn returns the mistake of a script that has caused err, or nil.
func scriptErrorIn(err error) *scriptError {
	e, ok := errors.AsType[*strategy.Error](err)
	if !ok {
		return nil
	}
	// The message says on which seed or after which change, and need not say that a link was opened.
	return &scriptError{strings.TrimPrefix(err.Error(), cannotOpenLink), e.Line}
}

func withStrategyRun(play func(*http.Request, strategyRun) (trialResult, error)) endpoint {
	return func(r *http.Request) (any, error) {
		var t strategyRun
		if err := json.NewDecoder(io.LimitReader(r.Body, 8*strategy.MaxSize)).Decode(&t); err != nil {
			return nil, fmt.Errorf("the script is larger than %d KiB, or its request is malformed (%w): "+
				"shorten it, or reload the page", strategy.MaxSize>>10, err)
		}
		if t.Strategy == "" && strings.TrimSpace(t.Script) == "" {
			return nil, errors.New("the script is empty: start from an example")
		}
		result, err := play(r, t)
		if m := scriptErrorIn(err); m != nil {
			return trialResult{Mistake: m}, nil
		}
		return result, err
	}
}

func (s *Server) runScript(r *http.Request, t strategyRun) (result trialResult, err error) {
	result.ID, err = s.openLink(r.Context(), t.Link, t.Script)
	return result, err
}

// gradeChallenge plays a challenge with the random seeds from 1 on, whichever seed the map shows. A script that passes
// them may be overfitted to them, so it also plays seeds that follow from its text.
func (s *Server) gradeChallenge(r *http.Request, t strategyRun) (result trialResult, err error) {
	c, err := s.challenge(r.PathValue("id"))
	if err != nil {
		return result, err
	}
	runs := make([]scenario.Result, challenge.Seeds)
	result.Outcomes, err = t.playSeeds(r.Context(), c, 1, func(i int, f simulate.Frame) { runs[i].Observe(f) })
	failed := slices.ContainsFunc(result.Outcomes, func(o challenge.Outcome) bool { return !o.Passed })
	if err == nil && !failed && t.Script != "" {
		result.Unseen, err = t.playSeeds(r.Context(), c, challenge.UnseenSeed(t.Script), func(int, simulate.Frame) {})
	}
	if err == nil {
		result.Figures, err = metricsOf(runs)
	}
	return result, err
}

func (t strategyRun) playSeeds(
	ctx context.Context, c *challenge.Challenge, first uint64, observe func(int, simulate.Frame),
) ([]challenge.Outcome, error) {
	outcomes := make([]challenge.Outcome, challenge.Seeds)
	for i := range outcomes {
		world, seed := simulate.New(simulate.Options{Strategy: t.Strategy}), first+uint64(i)
		err := useScript(ctx, world, t.Script)
		if err != nil {
			return nil, err
		}
		outcomes[i], err = c.Play(world, seed, func(f simulate.Frame) bool {
			observe(i, f)
			return !ended(ctx)
		})
		if err != nil {
			return nil, fmt.Errorf("on seed %d: %w", seed, err)
		}
	}
	return outcomes, nil
}

// measureSandbox returns the metrics of a sandbox before its changes.
func measureSandbox(r *http.Request, t strategyRun) (result trialResult, err error) {
	l, err := decodeLink(t.Link)
	if err != nil {
		return result, err
	} else if l.nodes == 0 {
		return result, errors.New("only a new sandbox or a challenge has results to compare")
	}
	src, err := newSandbox(r.Context(), l.nodes, t)
	if err != nil {
		return result, err
	}
	runs := make([]scenario.Result, 1)
	for _, f := range src.frames {
		f.Scorer = budgeted(f.Scorer, budgetOf(r.Context())) // one metric places all tasks again
		runs[0].Observe(f)
	}
	result.Figures, err = metricsOf(runs)
	return result, err
}

func metricsOf(runs []scenario.Result) (figures []metricRow, err error) {
	columns := make([]comparison.Column, len(runs)) // one for each run, because the page draws each
	for i := range runs {
		if err := runs[i].Finish(); err != nil {
			return nil, err
		}
		columns[i].Outcomes = []comparison.Outcome{comparison.OutcomeOf(&runs[i])}
	}
	for _, row := range comparison.Rows(columns) {
		f := metricRow{Name: row.Name, Decimals: row.Decimals}
		for _, spread := range row.Spreads {
			f.Values = append(f.Values, spread.Mean)
		}
		figures = append(figures, f)
	}
	return figures, nil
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
	if err := useScript(ctx, world, l.script); err != nil {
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
func useScript(ctx context.Context, w *simulate.World, text string) error {
	if text == "" {
		return nil
	}
	script, err := strategy.Compile(scriptName, []byte(text))
	if err != nil {
		return err
	}
	w.SetScorer(script.WithBudget(budgetOf(ctx)))
	return nil
}
