package docker

import (
	"slices"
	"strconv"
)

// interfaceNameOption names the interface of an endpoint. Engines before 28 ignore it.
const interfaceNameOption = "com.docker.network.endpoint.ifname"

// nameInterfaceLast gives the interface on c.Networks[i] the highest number, unless the service names interfaces itself.
// The engine gives the others the lowest free numbers, in random order.
func (c *Container) nameInterfaceLast(i int) {
	named := func(to Connection) bool { return to.Endpoint.DriverOpts[interfaceNameOption] != "" }
	if slices.ContainsFunc(c.Networks, named) {
		return
	}
	endpoint := &c.Networks[i].Endpoint
	if endpoint.DriverOpts == nil {
		endpoint.DriverOpts = map[string]string{}
	}
	endpoint.DriverOpts[interfaceNameOption] = "eth" + strconv.Itoa(len(c.Networks)-1)
}
