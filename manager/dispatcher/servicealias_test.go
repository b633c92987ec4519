package dispatcher

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

func TestAliasLeadsToReplicasThatWereStartedWithoutIt(t *testing.T) {
	setAlias := func(alias string) func(*cluster.Service) {
		return func(s *cluster.Service) { s.Spec.Labels = map[string]string{settings.Alias.Label: alias} }
	}
	inWorld(t, func(w *world) {
		w.back(swarm.ResolutionModeVIP)
		w.editWeb(attach("x"))
		w.run("a", "n1")
		agent := w.connect("n1")
		defer agent.close()
		check := func(edit func(*cluster.Service), want string) {
			w.editWeb(edit)
			if got := agent.reached(); got != "80: a/8000 "+want {
				w.t.Errorf("reached by %q, want %q", got, want)
			}
		}
		check(setAlias("db"), "x: a db: a")
		check(attach("y"), "y: x: a db: a") // during an update
		check(setAlias("sql"), "y: x: a sql: a")
		check(setAlias(""), "y: x: a")
	})
}
