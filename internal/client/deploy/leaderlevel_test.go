package deploy

import (
	"encoding/json"
	"errors"
	"net/http"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

func TestRequireLeader(t *testing.T) {
	atLevel := func(level cluster.FeatureLevel) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(api.CheckResponse{FeatureLevel: level})
		}
	}
	withoutRoute := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusNotFound)
		_ = json.NewEncoder(w).Encode(map[string]string{"message": "page not found"})
	}
	unavailable := func(w http.ResponseWriter, _ *http.Request) { apierror.Write(w, apierror.Unavailable("no leader")) }
	for name, c := range map[string]struct {
		leader        http.HandlerFunc
		fails, tooOld bool
	}{
		"previous release":  {leader: atLevel(cluster.MinFeatureLevel)},
		"older release":     {leader: atLevel(cluster.MinFeatureLevel - 1), fails: true, tooOld: true},
		"without the route": {leader: withoutRoute, fails: true, tooOld: true},
		"unavailable":       {leader: unavailable, fails: true},
	} {
		err := RequireLeader(t.Context(), newServedEnv(t, c.leader).Client())
		if _, tooOld := errors.AsType[*cluster.FeatureLevelError](err); (err != nil) != c.fails || tooOld != c.tooOld {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
