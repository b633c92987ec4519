package ui

import (
	"context"
	"net/http"

	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/strategy"
)

// This file limits how long the script of a custom strategy may run. A budget counts Starlark execution steps.

// maxScriptSteps is what a script may spend in one request, since somebody waits for the page. Steps, unlike seconds,
// are the same on every machine.
const maxScriptSteps = 50_000_000

type budgetKey struct{}

// withBudget gives each request its own budget.
func (s *Server) withBudget(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), budgetKey{}, &strategy.Budget{Steps: s.scriptSteps})))
	})
}

// budgetOf returns the budget of a request, and outside of one a new budget.
func budgetOf(ctx context.Context) *strategy.Budget {
	if b, ok := ctx.Value(budgetKey{}).(*strategy.Budget); ok {
		return b
	}
	return &strategy.Budget{Steps: maxScriptSteps}
}

// budgeted returns a scorer that spends from b, or from no budget if b is nil.
func budgeted(scorer simulate.Scorer, b *strategy.Budget) simulate.Scorer {
	if script, ok := scorer.(*strategy.Script); ok {
		return script.WithBudget(b)
	}
	return scorer
}

// setWorldBudget lets the script of a world, if it has one, spend from b.
func setWorldBudget(w *simulate.World, b *strategy.Budget) *simulate.World {
	if w.Scorer() != nil {
		w.SetScorer(budgeted(w.Scorer(), b))
	}
	return w
}
