package nodenetwork

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Some options of Docker's bridge driver confine containers. Overlay networks do not apply them, so Compose files and
// the API must refuse them.

// ConfiningOption returns the first option that would confine the containers of a bridge network, and what to do
// instead. The name is "" if there is none.
func ConfiningOption(options map[string]string) (name, advice string) {
	const useInternal = "make the network internal"
	for _, name := range slices.Sorted(maps.Keys(options)) {
		value := options[name]
		isOn, _ := strconv.ParseBool(value)
		switch short, _ := strings.CutPrefix(name, "com.docker.network.bridge."); {
		case short == name:
		case short == "host_binding_ipv4" && !slices.Contains([]string{"", "0.0.0.0", "::"}, value):
			return name, "write the address in each published port"
		case short == "enable_icc" && !isOn:
			return name, "give services that must not reach each other separate networks"
		case short == "enable_ip_masquerade" && !isOn, short == "inhibit_ipv4" && isOn:
			return name, useInternal
		case strings.HasPrefix(short, "gateway_mode_") && (value == "isolated" || value == "routed"):
			return name, useInternal
		}
	}
	return "", ""
}
