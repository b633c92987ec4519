package daemonclient

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// Commands also quote refusals in warnings, which nothing rewords.
func TestARefusalIsWordedForPeople(t *testing.T) {
	for _, c := range []struct {
		status        int
		message, want string
		noRoute       bool
	}{
		{404, "page not found", "an older miniswarm, which cannot do this; upgrade the managers", true},
		{404, "service web not found", "daemon: service web not found", false},
		{400, "rpc error: code = FailedPrecondition desc = upgrade vm2 first", "daemon: upgrade vm2 first", false},
		{422, "the registry says: page not found", "daemon: the registry says: page not found", false},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/_ping" {
				return
			}
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(c.status)
			fmt.Fprintf(w, `{"message":%q}`, c.message)
		}))
		t.Cleanup(server.Close)
		cl, err := New("tcp://"+server.Listener.Addr().String(), "test")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { cl.Close() })
		_, err = Do(t.Context(), cl, http.MethodGet, "/miniswarm/new", nil)
		refusal, ok := errors.AsType[*RefusalError](err)
		if !ok || refusal.Status != c.status || !strings.HasSuffix(err.Error(), c.want) ||
			c.noRoute && !apierror.NoSuchRoute.Caused(err) {
			t.Errorf("%s: got %#v: %[2]v", c.message, err)
		}
		if err := cl.ServiceRemove(t.Context(), "web"); !c.noRoute && !strings.HasSuffix(fmt.Sprint(err), c.want) {
			t.Errorf("%s: Docker's client returns %v", c.message, err)
		}
	}
}
