package engineapi

import (
	"net/http"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/grants"
	"github.com/miniswarm/miniswarm/internal/api"
)

func TestAGrantBelongsToOneKey(t *testing.T) {
	admin, _ := withNeighbours(t)
	const old, leaked, fresh = "", "SHA256:a+b/c", "SHA256:d"
	create := func(status int, key string, replace, logs bool) {
		t.Helper()
		must[any](admin, status, "POST", api.CreateGrant.Path(),
			api.GrantRequest{Grant: cluster.Grant{Name: "viewer", Read: true, Logs: logs, Key: key}, Replace: replace})
	}
	onlyWorks := func(working string) {
		t.Helper()
		for _, key := range []string{old, leaked, fresh} {
			line, want := admin.throughLine("viewer", key), http.StatusForbidden
			if key == working {
				want = http.StatusOK
			}
			must[any](line, want, "GET", "/services", nil)
			line.http.CloseIdleConnections()
		}
	}
	create(http.StatusBadRequest, old, false, false)
	stored := &cluster.Grant{ID: "g", Name: "viewer", Read: true}
	admin.control.put(t, grants.Set(admin.control.snapshot(), "viewer", stored).Object)
	create(http.StatusOK, fresh, true, true) // a change of permissions revokes no key of an old grant
	onlyWorks(old)
	for _, key := range []string{leaked, fresh} {
		must[any](admin, http.StatusNoContent, "DELETE", api.RemoveGrant.Path("viewer"), nil)
		create(http.StatusOK, key, false, false)
		onlyWorks(key)
	}
	create(http.StatusConflict, leaked, false, false)
	create(http.StatusOK, "", true, true) // without --ssh-key
	onlyWorks(fresh)
	create(http.StatusOK, leaked, true, true)
	onlyWorks(leaked)
}
