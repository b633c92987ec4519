package engineapi

import (
	"net/http"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

func TestARenamedServiceKeepsItsRestrictions(t *testing.T) {
	for _, g := range restrictionValues {
		admin, key := withLogins(t)
		admin.updated(site(t, "shop_web", "shop.test", "1", g[0], g[1]), "")
		id := admin.control.snapshot().ServiceNamed("shop_web").ID
		isNamed := func(name string) {
			t.Helper()
			if svc := admin.control.snapshot().ServiceNamed(name); svc == nil || svc.ID != id {
				t.Fatalf("%s is not the original service", name)
			}
			key.hasLabel(name, g[0], g[1])
			key.removes(name, false)
		}
		must[any](key, http.StatusCreated, "POST", "/services/create", site(t, "shop_worker", "", "1"))
		must[any](key, http.StatusOK, "POST", api.BeginRelease.Path("shop"), api.BeginRequest{})

		path, renamed := key.updatePath("shop_web"), site(t, "shop_new", "shop.test", "2")
		foreign := renamed
		foreign.Name = "other_web"
		key.refusedAt("Name", "POST", path, foreign)
		must[any](admin, http.StatusConflict, "POST", path, site(t, "shop_worker", "shop.test", "2"))
		must[any](admin, http.StatusNotImplemented, "POST", path, site(t, "shop_new", "shop.test/a", "2"))

		must[any](key, http.StatusOK, "POST", path, renamed)
		isNamed("shop_new")
		key.updated(renamed, "&rollback=previous")
		isNamed("shop_new")
		must[any](key, http.StatusOK, "POST", api.RollBackStack.Path("shop"), api.RollbackRequest{To: 1})
		isNamed("shop_web")
	}
}

func TestARenamedServiceHasTheVolumesOfItsSlotsChecked(t *testing.T) {
	admin, key := withLogins(t)
	survivor := &cluster.Task{} // of scaling down
	survivor.ID, survivor.ServiceID, survivor.Slot = "survivor", admin.control.snapshot().ServiceNamed("shop_web").ID, 3
	admin.control.put(t, survivor)
	other := shopSpec(t, "other_db", volumeNamed("shop_data3"))
	other.Annotations = inStack("other", "other_db")
	must[any](admin, http.StatusCreated, "POST", "/services/create", other)
	for _, name := range []string{"shop_web", "shop_new"} {
		spec := shopSpec(t, name, volumeNamed("shop_data{{.Task.Slot}}"))
		spec.Labels[cluster.LabelDomain] = "shop.test:80"
		key.refusedAt("TaskTemplate.ContainerSpec.Mounts[0].Source", "POST", key.updatePath("shop_web"), spec)
	}
}
