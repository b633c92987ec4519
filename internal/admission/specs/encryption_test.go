package specs

import (
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

// Docker's clients may send a cluster's spec without its labels.
func TestTheChoiceOfEncryptionStays(t *testing.T) {
	for chosen, other := range map[string]string{"true": "false", "false": "true"} {
		c, next := &cluster.Cluster{}, map[string]string{}
		c.Spec.Labels = map[string]string{cluster.LabelEncrypt: chosen}
		if err := KeepEncryption(c, next); err != nil || next[cluster.LabelEncrypt] != chosen {
			t.Errorf("%s has become %v: %v", chosen, next, err)
		}
		if KeepEncryption(c, map[string]string{cluster.LabelEncrypt: other}) == nil {
			t.Errorf("%s can be changed to %s", chosen, other)
		}
	}
}
