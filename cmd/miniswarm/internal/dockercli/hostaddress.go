package dockercli

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/opts/swarmopts"
	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cluster"
)

// A host address binds a published port to one IP, as in "-p 127.0.0.1:8080:80". Docker's API has no field for it, so
// it is stored in the port's protocol, as "tcp@127.0.0.1". This file converts between the two forms in the flags and
// the output of Docker's service commands.

// portFlag is Docker's flag for ports, which also accepts a host address.
type portFlag struct{ *swarmopts.PortOpt }

func (f portFlag) Set(value string) error {
	text, rest := cutHostAddress(value)
	addr, err := cluster.ParseHostAddress(text)
	if err != nil {
		return err
	}
	before := len(f.Value())
	if err := f.PortOpt.Set(rest); err != nil {
		return err
	}
	added := f.Value()[before:] // the flag's own array
	for i := range added {
		added[i] = cluster.WithHostAddress(added[i], addr)
	}
	return nil
}

// cutHostAddress takes the address out of "ADDRESS:PUBLISHED:TARGET" or "host_ip=ADDRESS,target=...".
func cutHostAddress(value string) (addr, rest string) {
	if strings.Contains(value, "=") {
		fields := strings.Split(value, ",")
		i := slices.IndexFunc(fields, func(f string) bool { return strings.HasPrefix(f, "host_ip=") })
		if i < 0 {
			return "", value
		}
		addr = strings.TrimPrefix(fields[i], "host_ip=")
		return addr, strings.Join(slices.Delete(fields, i, i+1), ",")
	}
	parts := strings.Split(value, ":")
	n := len(parts) - 2
	if n < 1 {
		return "", value
	}
	return strings.Join(parts[:n], ":"), strings.TrimPrefix(strings.Join(parts[n:], ":"), ":")
}

// acceptHostAddresses lets the flags for ports of "service create" and "service update" have host addresses.
func acceptHostAddresses(dc command.Cli, cmd *cobra.Command) {
	dockers := map[string]*swarmopts.PortOpt{}
	for _, name := range []string{"publish", "publish-add", "publish-rm"} {
		if flag := cmd.Flags().Lookup(name); flag != nil {
			if ports, ok := flag.Value.(*swarmopts.PortOpt); ok {
				dockers[name], flag.Value = ports, portFlag{ports}
			}
		}
	}
	runBefore(cmd, func(cmd *cobra.Command) error {
		for name, ports := range dockers {
			cmd.Flags().Lookup(name).Value = ports // Docker's command asserts the type
		}
		if !cmd.Flags().Changed("publish-rm") {
			return nil
		}
		name := cmd.Flags().Arg(0)
		svc, _, err := dc.Client().ServiceInspectWithRaw(cmd.Context(), name, swarm.ServiceInspectOptions{})
		if err != nil || svc.Spec.EndpointSpec == nil {
			return err
		}
		return removeOnAllAddresses(portFlag{dockers["publish-rm"]}, svc.Spec.EndpointSpec.Ports)
	})
}

// removeOnAllAddresses makes "--publish-rm 80" remove that port whatever its host address is.
func removeOnAllAddresses(remove portFlag, published []swarm.PortConfig) (err error) {
	for _, p := range published {
		named := func(r swarm.PortConfig) bool {
			return r.TargetPort == p.TargetPort && r.PublishMode == p.PublishMode && r.Protocol == cluster.Transport(p)
		}
		if addr := cluster.HostAddress(p); addr.IsValid() && slices.ContainsFunc(remove.Value(), named) {
			err = errors.Join(err, remove.Set(fmt.Sprintf("host_ip=%s,target=%d,protocol=%s,mode=%s",
				addr, p.TargetPort, cluster.Transport(p), p.PublishMode)))
		}
	}
	return err
}

// listedPort is a port with a host address as Docker's lists of services print it, also in JSON.
var listedPort = regexp.MustCompile(`\*:([0-9-]+(?:>|\\u003e)[0-9-]+/[a-z]+)@([0-9a-f.:]+)`)

// showHostAddresses makes a list of services print the host address of a port in place of Docker's star.
func showHostAddresses(rc *recordingCLI, list *cobra.Command) {
	run := list.RunE
	list.RunE = func(list *cobra.Command, args []string) error {
		return rc.editOutput(func() error { return run(list, args) }, withHostAddresses)
	}
}

func withHostAddresses(list string) string {
	return listedPort.ReplaceAllStringFunc(list, func(port string) string {
		m := listedPort.FindStringSubmatch(port)
		if addr, _ := netip.ParseAddr(m[2]); addr.Is6() {
			return "[" + m[2] + "]:" + m[1]
		}
		return m[2] + ":" + m[1]
	})
}
