package dockercli

import (
	"testing"

	"github.com/docker/cli/opts/swarmopts"
)

func TestPortFlagAcceptsHostAddress(t *testing.T) {
	for value, want := range map[string]string{
		"80:8000":                         "80:8000/tcp/ingress",
		"127.0.0.1:80:8000":               "80:8000/tcp@127.0.0.1/ingress",
		"127.0.0.1::8000":                 "0:8000/tcp@127.0.0.1/ingress",
		"[::1]:80-81:53/udp":              "80:53/udp@::1/ingress, 81:53/udp@::1/ingress",
		"target=80,host_ip=::1,mode=host": "0:80/tcp@::1/host",
		"localhost:80:8000":               "",
	} {
		f := portFlag{new(swarmopts.PortOpt)}
		if err := f.Set(value); f.String() != want || (err != nil) != (want == "") {
			t.Errorf("%s: %s (%v), want %s", value, f, err, want)
		}
	}
}

func TestRemovalWithoutAddressRemovesAll(t *testing.T) {
	have, remove := portFlag{new(swarmopts.PortOpt)}, portFlag{new(swarmopts.PortOpt)}
	for _, value := range []string{"127.0.0.1:80:80", "[::1]:80:80", "127.0.0.1:81:81", "127.0.0.1:80:80/udp"} {
		have.Set(value)
	}
	remove.Set("80")
	const want = "0:80/tcp/ingress, 0:80/tcp@127.0.0.1/ingress, 0:80/tcp@::1/ingress"
	if err := removeOnAllAddresses(remove, have.Value()); err != nil || remove.String() != want {
		t.Errorf("removes %s (%v), want %s", remove, err, want)
	}
}

func TestListsShowHostAddress(t *testing.T) {
	got := withHostAddresses("*:80->80/tcp, *:81-82->91-92/tcp@127.0.0.1, *:53->53/udp@::1\n")
	if want := "*:80->80/tcp, 127.0.0.1:81-82->91-92/tcp, [::1]:53->53/udp\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
