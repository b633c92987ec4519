package engineapi

import (
	"net/http"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

func TestKeyCannotReachHostData(t *testing.T) {
	admin, key := withNeighbours(t)
	const label = `[{"Volume":"shop_srv","Path":"/srv"}]`
	spec := shopSpec(t, "shop_web", inMount(`"Type": "bind", "Source": "/srv"`))
	spec.Labels[cluster.LabelHostData] = strings.Replace(label, "shop_srv", "shop_taken", 1)
	if a := admin.do("POST", "/services/create", spec); a.status != http.StatusConflict {
		t.Fatalf("a name that a key has taken: %d %s", a.status, a.body)
	}
	spec.Labels[cluster.LabelHostData] = label
	if a := admin.do("POST", "/services/create", spec); a.status != http.StatusCreated {
		t.Fatal(a.body)
	}
	for _, value := range []string{label, "", hostdata.None, `[{"Volume":"shop_mine","Path":"/srv"}]`} {
		spec.Labels[cluster.LabelHostData] = value
		a := key.do("POST", admin.updatePath("shop_web"), spec)
		got := admin.control.snapshot().ServiceNamed("shop_web").Spec.Labels[cluster.LabelHostData]
		if a.status != http.StatusOK || got != label {
			t.Errorf("an update with %q: %s, and the label is %s", value, a.body, got)
		}
	}
	for _, name := range []string{"shop_srv", "shop_web.1_data-0123456789"} {
		key.refusedAt("Source", "POST", "/services/create", shopSpec(t, "shop_new", volumeNamed(name)))
	}
	spec = shopSpec(t, "shop_new", "")
	spec.Labels[cluster.LabelHostData] = label
	key.refusedAt("Labels["+cluster.LabelHostData+"]", "POST", "/services/create", spec)
}
