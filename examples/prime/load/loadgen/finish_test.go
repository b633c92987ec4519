package loadgen

import (
	"maps"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// After Finish, every request under way is counted with its own outcome, and no other one begins.
func TestFinish(t *testing.T) {
	unavailable := func(replica string) func(*http.Request, int) (*http.Response, error) {
		return func(*http.Request, int) (*http.Response, error) {
			resp := response(http.StatusServiceUnavailable, "")
			resp.Header.Set(replicaHeader, replica)
			return resp, nil
		}
	}
	for name, tc := range map[string]struct {
		service *fakeService
		want    map[Class]int64
	}{
		"answered":              {&fakeService{takes: 2 * time.Second, respond: correct}, nil},
		"hanging":               {&fakeService{takes: time.Hour, respond: correct}, map[Class]int64{Timeout: 3}},
		"refused by a replica":  {&fakeService{respond: unavailable("r")}, map[Class]int64{Overloaded: 3}},
		"refused by a balancer": {&fakeService{respond: unavailable("")}, map[Class]int64{"http 503": 3}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, err := New(Config{Targets: []string{"http://a"}, Users: 3,
					Transport: func(int) http.RoundTripper { return tc.service }})
				if err != nil {
					t.Fatal(err)
				}
				time.AfterFunc(time.Second/2, g.Finish)
				got, err := g.Run(t.Context())
				if err != nil || got.Total.Requests != 3 || got.Unfinished != 0 || !maps.Equal(got.Total.Classes, tc.want) {
					t.Errorf("%d requests, %d unfinished, failures %v, error %v; want 3, 0, %v", got.Total.Requests,
						got.Unfinished, got.Total.Classes, err, tc.want)
				}
			})
		})
	}
}
