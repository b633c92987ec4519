package recording

import (
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestDetailsOfAnUpdateAreMaskedInACopy(t *testing.T) {
	const why = "because of token=abc"
	s := &cluster.Service{UpdateDetails: &cluster.UpdateDetails{Why: why}}
	got := masker("key").object(s).(*cluster.Service).UpdateDetails.Why
	if got != "because of token=***" || s.UpdateDetails.Why != why {
		t.Errorf("the recording has %q, the cluster %q", got, s.UpdateDetails.Why)
	}
}
