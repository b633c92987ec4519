package rules

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// An older manager stores such labels unchecked. Without its list or its logins, the domain would be open to everybody.
func TestARestrictionThatCannotBeReadClosesTheDomain(t *testing.T) {
	for _, c := range []struct{ name, allow, password, clients, cause string }{
		{"no guard", "", "", "[]", ""},
		{"a list", "192.0.2.7, 10.1.0.0/16", "", "[192.0.2.7/32 10.1.0.0/16]", ""},
		{"a word", "office", "", "[]", `"office" is not a valid IP address`},
		{"one bad range", "192.0.2.7, 10.1.0.0/33", "", "[]", `"10.1.0.0/33" is not a valid IP address`},
		{"only a comma", ",", "", "[]", "has no address"},
		{"a missing secret", "", "logins", "[]", "there is no secret logins"},
		{"a missing secret beside a list", "192.0.2.7", "logins", "[192.0.2.7/32]", "there is no secret logins"},
	} {
		svc := &cluster.Service{}
		svc.ID, svc.Spec.Name = "s1", "web"
		svc.Spec.Labels = map[string]string{
			cluster.LabelDomain: "a.test:80", settings.DomainAllow.Label: c.allow, settings.DomainPassword.Label: c.password,
		}
		state := cluster.NewState()
		txn := &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{cluster.CreateOf(svc)}}
		if _, err := state.Apply(txn, 1); err != nil {
			t.Fatal(err)
		}
		closed := c.cause != ""
		r, err := Of(state.Snapshot(), svc)
		if r.Closed != closed || (err != nil) != closed || fmt.Sprint(r.Allow) != c.clients {
			t.Errorf("%s: closed is %t, the clients are %v, and the error is %v", c.name, r.Closed, r.Allow, err)
		}
		if told := Closed(state.Snapshot()); (told != nil) != closed || !strings.Contains(fmt.Sprint(told), c.cause) {
			t.Errorf("%s: the operator is told %q, want %q", c.name, told, c.cause)
		}
	}
}
