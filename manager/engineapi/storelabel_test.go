package engineapi

import (
	"net/http"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
)

func TestAKeyDeclaresAStoreOnlyInItsStack(t *testing.T) {
	admin, key := withNeighbours(t)
	other := shopSpec(t, "other_db", "")
	other.Annotations = inStack("other", "other_db")
	other.Labels[cluster.LabelStore] = "db"
	must[any](admin, http.StatusCreated, "POST", "/services/create", other)
	for _, name := range []string{"shop_a", "shop_b"} {
		must[any](key, http.StatusCreated, "POST", "/services/create", site(t, name, "", "1", cluster.LabelStore, "db"))
	}
	snap := admin.control.snapshot()
	if store := members.Find(snap.Services())[snap.ServiceNamed("shop_a").ID]; len(store) != 2 {
		t.Errorf("the store has the members %v, want two", store)
	}
}

func TestTheStoreLabelIsRefusedOnContainers(t *testing.T) {
	admin, _ := withNeighbours(t)
	spec := shopSpec(t, "shop_db", inContainer(`"Labels": {"miniswarm.store": "db"}`))
	must[any](admin, http.StatusBadRequest, "POST", "/services/create", spec)
	spec.Labels[cluster.LabelStore] = "db"
	must[any](admin, http.StatusCreated, "POST", "/services/create", spec)
}
