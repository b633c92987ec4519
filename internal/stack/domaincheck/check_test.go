package domaincheck

import (
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestOnlyDomainsExcuseARenamedDomain(t *testing.T) {
	state, web := cluster.NewState(), newShop(t, "").web
	state.Restore(&cluster.Baseline{ID: web.ID, Ports: []cluster.BaselinePort{{Name: "old.test", Status: 200}}})
	for failing, want := range map[string]int{"http://proxy:80": 200, "https://other.test": 0} {
		c := Check{Snapshot: state.Snapshot(), Expected: map[string]int{failing: 503}}
		if got, _ := c.expectedOf(web, cluster.Domain{Name: "shop.test"}); got != want {
			t.Errorf("beside %s: got %d, want %d", failing, got, want)
		}
	}
}
