package main

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab/claim"
)

func TestUpdateExplainsSpecialValues(t *testing.T) {
	n, host := daemonWithoutEngine(t)
	if _, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: claim.Addr(t).String()}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ flag, value, want string }{
		{"--task-history-limit", "3", ""},
		{"--task-history-limit", "-3",
			"A negative task history limit means no limit: finished tasks are kept forever.\n"},
		{"--dispatcher-heartbeat", "0s", "A heartbeat period of 0s means the default, 1s.\n"},
	} {
		code, out, errs := callAt(t, host, "update", c.flag+"="+c.value)
		if code != 0 || out != "Cluster updated.\n"+c.want {
			t.Errorf("%s %s: code %d, %q, %s", c.flag, c.value, code, out, errs)
		}
	}
}
