package ingress

import (
	"slices"
	"testing"
)

func TestFirewallIsCheckedAfterAChangeAFailureAndALongQuiet(t *testing.T) {
	var f firewall
	var checked []int
	for round := range 80 {
		f.present.Store(round != 5)
		if round == 40 {
			f.quiet.Store(0)
		}
		if f.checkDue() {
			checked = append(checked, round)
		}
	}
	if want := []int{0, 5, 30, 40, 70}; !slices.Equal(checked, want) {
		t.Errorf("checked in the rounds %v, want %v", checked, want)
	}
}
