package checkup

import (
	"errors"
	"testing"

	"github.com/miniswarm/miniswarm/internal/https/proxyhost"
	"github.com/miniswarm/miniswarm/node/doctor"
)

func TestProxy(t *testing.T) {
	if found := Proxy(proxyhost.Status{}); found != nil {
		t.Errorf("without domains: %v", found)
	}
	why := errors.New("why")
	for st, want := range map[proxyhost.Status]doctor.Level{
		{Wanted: true, PID: 7}:                    doctor.Ok,
		{Wanted: true, PID: 7, Err: why}:          doctor.Warning,
		{Wanted: true, Err: why}:                  doctor.Failure,
		{Wanted: true, Err: why, PortTaken: true}: doctor.Failure,
	} {
		if found := Proxy(st); len(found) != 1 || found[0].Level != want {
			t.Errorf("%+v: %v, want %v", st, found, want)
		}
	}
}
