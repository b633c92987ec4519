package dockercli

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestWhichUpdatesLeaveACanary(t *testing.T) {
	for names, leaves := range map[string]bool{
		"":                            false,
		"detach":                      false,
		"image":                       false,
		"force":                       false,
		"image replicas":              false,
		"env-add update-delay":        false,
		"replicas with-registry-auth": true,
		"replicas":                    true,
		"autoscale quiet":             true,
		"label-add dry-run":           true,
		"update-max-error-rate":       true,
	} {
		flags := pflag.NewFlagSet("update", pflag.ContinueOnError)
		for name := range strings.FieldsSeq(names) {
			flags.String(name, "", "")
			if err := flags.Set(name, "x"); err != nil {
				t.Fatal(err)
			}
		}
		if got := changesOnlySettings(flags); got != leaves {
			t.Errorf("%q: got %t", names, got)
		}
	}
}
