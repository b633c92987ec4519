package dockercli

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestSimilarServices(t *testing.T) {
	var services []swarm.Service
	for _, name := range strings.Fields("prime worker1 worker2 shop_web shop_db blog_web fastapi_fastapi-app") {
		var s swarm.Service
		s.Spec.Name = name
		if stack, _, inStack := strings.Cut(name, "_"); inStack {
			s.Spec.Labels = map[string]string{cluster.LabelStack: stack}
		}
		services = append(services, s)
	}
	for _, tt := range []struct{ word, stack, want string }{
		{"prme", "", "prime"},
		{"Prime", "", "prime"},
		{"workr2", "", "worker2"},
		{"shop-web", "", "shop_web"},
		{"fastapi", "", "fastapi_fastapi-app"},
		{"fastapi-app", "", "fastapi_fastapi-app"},
		{"fastapi-ap", "", "fastapi_fastapi-app"},
		{"web", "", "blog_web shop_web"},
		{"shop", "", "shop_db shop_web"},
		{"wbe", "shop", "web"},
		{"prme", "shop", ""},
		{"nothing", "", ""},
		{"prime", "", ""},
	} {
		if got := strings.Join(similarServices(tt.word, tt.stack, services), " "); got != tt.want {
			t.Errorf("%q in stack %q: got %q, want %q", tt.word, tt.stack, got, tt.want)
		}
	}
}
