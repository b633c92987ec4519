package engineapi

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

type electionUntil time.Time

func (e electionUntil) Electing() bool { return time.Now().Before(time.Time(e)) }

func TestRequestsWaitThroughASlowElection(t *testing.T) {
	t.Parallel()
	outer := newWorld(t)
	outer.control.put(t, aCluster()...)
	synctest.Test(t, func(t *testing.T) {
		w, began := outer.inBubble(t), time.Now()
		w.control.setLeader(false, "", "")
		w.api.forwarder.elections = electionUntil(began.Add(3 * electionTimeout))
		time.AfterFunc(2*electionTimeout, func() { w.control.setLeader(true, "node1", "") })
		must[map[string]any](w, http.StatusCreated, "POST", "/configs/create", `{"Name":"a","Data":"YQ=="}`)

		w.control.setLeader(false, "", "")
		w.refused("POST", "/configs/create", `{"Name":"b","Data":"YQ=="}`,
			http.StatusInternalServerError, errNoLeader.Error())
		if took := time.Since(began); took.Round(time.Second) != 3*electionTimeout {
			t.Errorf("the request was refused after %v, want at the end of the election", took)
		}
	})
}
