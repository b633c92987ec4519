package firewallcheck

import "testing"

func TestZoneOfADevice(t *testing.T) {
	const rules = `
	chain filter_IN_work {
		jump filter_IN_work_allow
	}
	chain filter_INPUT_ZONES {
		jump filter_IN_policy_allow-host-ipv6
		iifname "eth1" goto filter_IN_work
		goto filter_IN_public
	}
	chain filter_IN_policy_allow-host-ipv6_allow {}
	chain filter_IN_work_allow {}
	chain filter_IN_public_allow {}`
	for device, want := range map[string]string{"eth1": "--zone=work ", "eth0": "--zone=public "} {
		if got := zoneOption(rules, device); got != want {
			t.Errorf("%s: got %q, want %q", device, got, want)
		}
	}
}
