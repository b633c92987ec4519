package compose

import (
	"slices"
	"testing"
)

func TestHTTPPorts(t *testing.T) {
	for value, want := range map[string][]uint32{
		`["1:8080", "2:80", "3:80", "80:3000"]`:      {80, 8080},
		`["80:80/udp"]`:                              nil,
		`[{target: 3000, app_protocol: HTTP}]`:       {3000},
		`[{target: 8080, app_protocol: https}]`:      nil,
		`["1:80", {target: 80, app_protocol: mqtt}]`: nil,
	} {
		if got := HTTPPorts(mustLoad(t, fileWith(web+"    ports: "+value+"\n")), "web"); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", value, got, want)
		}
	}
}
