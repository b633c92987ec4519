package timedcheck

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/miniswarm/miniswarm/internal/health/problems"
)

func TestFindingsSurviveATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failing := func(name string, block func(context.Context)) Check {
			return Check{name, func(ctx context.Context) []problems.Finding {
				block(ctx)
				return []problems.Finding{problems.Fail(name, "Fix it.", "failed")}
			}}
		}
		quick := failing("quick", func(context.Context) {})
		for name, block := range map[string]func(context.Context){
			"interrupted": func(ctx context.Context) { <-ctx.Done() },
			"stuck":       func(context.Context) { <-t.Context().Done() },
		} {
			got := ""
			for _, f := range Start(t.Context(), NodeLimit, quick, failing("slow", block), quick)() {
				got += fmt.Sprintf("%s %s %v; ", f.Check, f.Level, f.TimedOut)
			}
			if got != "quick failure false; slow warning true; quick warning true; " {
				t.Errorf("%s: %s", name, got)
			}
		}
	})
}
