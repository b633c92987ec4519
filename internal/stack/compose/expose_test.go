package compose

import (
	"slices"
	"testing"
)

func TestExposedPorts(t *testing.T) {
	portsOf := func(value string) []int {
		return ExposedPorts(mustLoad(t, fileWith(web+"    expose: "+value+"\n")), "web")
	}
	for value, want := range map[string][]int{
		`[9000, "80", 80/tcp, 53/udp]`:   {80, 9000},
		`[81-83/TCP, "${UNSET:-82}"]`:    {81, 82, 83},
		`[http, "80:80", 0, 70000, 9-1]`: nil,
	} {
		if got := portsOf(value); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", value, got, want)
		}
	}
	if got := portsOf("[1-8000, 9000]"); len(got) != maxExposed || !slices.Contains(got, 9000) {
		t.Errorf("with a long range: got %v", got)
	}
}
