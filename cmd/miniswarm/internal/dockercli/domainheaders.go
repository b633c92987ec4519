package dockercli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/cli/opts"
	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// applyHeaderFlag turns each --domain-header into a label. An update keeps the service's other headers, unless one of
// the arguments is empty.
func applyHeaderFlag(rc *recordingCLI, cmd *cobra.Command) error {
	f := cmd.Flags()
	args := f.Lookup(settings.DomainHeader.Name).Value.(pflag.SliceValue).GetSlice()
	labels, err := headerLabels(args)
	headers, invalid := settings.DomainHeadersOf(labels)
	if err := cmp.Or(err, invalid); err != nil {
		return flagError("--"+settings.DomainHeader.Name, err)
	}
	for label, value := range labels {
		err = errors.Join(err, f.Set(cmp.Or(f.Lookup("label"), f.Lookup("label-add")).Name, label+"="+value))
	}
	if err != nil || cmd.Name() != "update" {
		return err
	}
	// The stored labels may spell a header's name in another case.
	for _, label := range f.Lookup("label-rm").Value.(*opts.ListOpts).GetSlice() {
		if name, isHeader := strings.CutPrefix(label, cluster.LabelPrefixDomainHeader); isHeader {
			headers[strings.ToLower(name)] = ""
		}
	}
	resetsAll := slices.Contains(args, "")
	if len(headers) == 0 && !resetsAll {
		return nil
	}
	svc, _, err := rc.Client().ServiceInspectWithRaw(cmd.Context(), f.Arg(0), swarm.ServiceInspectOptions{})
	for label := range svc.Spec.Labels {
		name, isHeader := strings.CutPrefix(label, cluster.LabelPrefixDomainHeader)
		_, isNamed := headers[strings.ToLower(name)]
		if isReplaced := isNamed || resetsAll; isHeader && isReplaced {
			err = errors.Join(err, f.Set("label-rm", label)) // Docker removes labels before it adds any
		}
	}
	return err
}

func headerLabels(args []string) (map[string]string, error) {
	labels := map[string]string{}
	for _, arg := range args {
		if arg == "" {
			continue
		}
		end := strings.IndexAny(arg, ":=")
		if end < 0 {
			return nil, fmt.Errorf(`%.80q has no value: write "NAME: VALUE", or "NAME:" to remove it from responses`, arg)
		}
		label := cluster.LabelPrefixDomainHeader + strings.TrimSpace(arg[:end])
		if _, twice := labels[label]; twice {
			return nil, fmt.Errorf("%.80q is given twice: separate its values with commas", arg[:end])
		}
		labels[label] = strings.TrimSpace(arg[end+1:])
	}
	return labels, nil
}
