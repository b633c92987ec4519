package engineapi

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/api"
)

// loggedInAs returns the world as a user of its plain socket sees it.
func (w *world) loggedInAs(login string) *world {
	as, socket := *w, w.api.Socket()
	as.http = directClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		socket.ServeHTTP(w, r.WithContext(caller.With(r.Context(), caller.Caller{Login: login})))
	}))
	return &as
}

func (w *world) accessLog() (lines []string) {
	w.t.Helper()
	for _, e := range must[api.AccessLogAnswer](w, http.StatusOK, "GET", api.AccessLog.Path(), nil).Entries {
		lines = append(lines, fmt.Sprintf("%s: %s: %s", e.Who, e.What, e.Result))
	}
	return lines
}

func TestAccessLogAndAuthorsThroughAFollower(t *testing.T) {
	for name, grants := range map[string][]cluster.Grant{"with": {{ID: "g", Name: "ci"}}, "without": nil} {
		t.Run(name+" grants", func(t *testing.T) {
			leader := newWorld(t)
			f := follower(t, leader)
			for _, w := range []*world{leader, f} {
				c := &cluster.Cluster{FeatureLevel: 3, Grants: grants}
				c.ID = "cluster"
				w.control.put(t, c)
			}
			f = f.loggedInAs("zoë")
			f.do("POST", api.BeginRelease.Path("shop"), api.BeginRequest{},
				headerLogin, "mallory", "Connection", headerLogin)
			f.refused("POST", api.AppendAccessLog.Path(), []cluster.AccessEntry{{ID: "forged"}}, 404, "page not found")

			want := []string{"zoë: stack deploy shop: started", "zoë: POST /miniswarm/access/log: failed"}
			author := "zoë"
			if grants == nil {
				want, author = nil, ""
			}
			if got := f.accessLog(); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
			if got := slices.Collect(leader.control.snapshot().Releases()); len(got) != 1 || got[0].Author != author {
				t.Errorf("got %+v, want a release by %q", got, author)
			}
		})
	}
}
