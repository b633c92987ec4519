package dockercli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/docker/cli/cli"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cluster"
)

// addAllowFlag adds --allow to "node update": the access to the host that containers on the node may have. It is
// stored as a label of the node, so that every client of Docker's API can read and set it.
func addAllowFlag(update *cobra.Command) {
	var allow string
	update.Flags().StringVar(&allow, "allow", "",
		`Let services on this node use "privileged", "devices", "gpus" (comma separated), or "none"; `+
			"replaces the earlier list")
	runBefore(update, func(cmd *cobra.Command) error {
		if !cmd.Flags().Changed("allow") {
			return nil
		}
		if allow == "none" {
			return cmd.Flags().Set("label-rm", cluster.LabelAllow)
		}
		allowance, err := cluster.ParseAllowance(allow)
		if err == nil && allowance == (cluster.Allowance{}) {
			err = errors.New(`the value is empty; use "none" to allow no host access`)
		}
		if err != nil {
			return flagError("--allow", err)
		}
		return cmd.Flags().Set("label-add", cluster.LabelAllow+"="+allowance.String())
	})
}

// addHostAccessFlags adds --privileged, --device and --gpus to "service create" and "service update". Docker has no
// such flags for services. They are stored as labels of the containers.
func addHostAccessFlags(cmd *cobra.Command) {
	var (
		privileged bool
		devices    []string
		gpus       string
	)
	f := cmd.Flags()
	f.BoolVar(&privileged, "privileged", false, "Run privileged containers (needs 'node update --allow privileged')")
	f.StringArrayVar(
		&devices, "device", nil,
		"Set the devices, PATH[:PATH-IN-CONTAINER[:rwm]] (needs 'node update --allow devices')",
	)
	f.StringVar(&gpus, "gpus", "",
		`Set the GPUs: "all", a count, or comma-separated IDs (needs 'node update --allow gpus')`)
	runBefore(cmd, func(cmd *cobra.Command) error {
		for _, flag := range []struct{ name, label, value string }{
			{"privileged", cluster.LabelPrivileged, privilegedValue(privileged)},
			{"device", cluster.LabelDevices, strings.Join(devices, ",")},
			{"gpus", cluster.LabelGPUs, gpus},
		} {
			if !cmd.Flags().Changed(flag.name) {
				continue
			}
			if err := setContainerLabel(cmd, flag.label, flag.value); err != nil {
				return flagError("--"+flag.name, err)
			}
		}
		return nil
	})
}

// privilegedValue returns the value of the label, which is empty for the default.
func privilegedValue(privileged bool) string {
	if !privileged {
		return ""
	}
	return strconv.FormatBool(privileged)
}

// setContainerLabel sets a label of the containers, or removes it if the value is empty, through Docker's own flags.
func setContainerLabel(cmd *cobra.Command, label, value string) error {
	if _, err := cluster.ParseExtras(map[string]string{label: value}); err != nil {
		if reason := errors.Unwrap(err); reason != nil {
			return reason // without the label, which the user did not type
		}
		return err
	}
	switch update := cmd.Name() == "update"; {
	case value == "" && update:
		return cmd.Flags().Set("container-label-rm", label)
	case value == "":
		return nil
	case update:
		return cmd.Flags().Set("container-label-add", label+"="+value)
	}
	return cmd.Flags().Set("container-label", label+"="+value)
}

func flagError(flag string, err error) error {
	return cli.StatusError{Status: fmt.Sprintf("invalid %s: %v", flag, err), StatusCode: ExitUsage}
}

// runBefore makes a command call f first, and stop if f returns an error.
func runBefore(cmd *cobra.Command, f func(*cobra.Command) error) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := f(cmd); err != nil {
			return err
		}
		return run(cmd, args)
	}
}
