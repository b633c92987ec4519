package humanize

import "testing"

func TestOnlyOneIsSingular(t *testing.T) {
	for n, want := range map[int]string{0: "0 new nodes", 1: "1 new node", 2: "2 new nodes", 21: "21 new nodes"} {
		if got := Count(n, "new node"); got != want {
			t.Errorf("Count(%d) = %q, want %q", n, got, want)
		}
	}
}
