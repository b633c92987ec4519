package autoscale

import (
	"fmt"
	"strings"
	"testing"
)

func TestManualScaling(t *testing.T) {
	for _, c := range []struct {
		policy   string
		from, to int
		want     string
	}{
		{usual, 4, 20, "--autoscale min=20,max=20,cpu=0.5 web"},
		{usual, 4, 3, "--autoscale min=2,max=3,cpu=0.5 web"},
		{usual, 4, 4, "<nil>"},
		{usual, 4, 0, "<nil>"},
		{usual, 0, 3, "<nil>"},
		{"off", 4, 5, "<nil>"},
	} {
		err := CheckManualScaling(&newModel(t, c.policy, c.from).svc.Spec, c.to)
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
