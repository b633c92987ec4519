package checkup

import (
	"errors"
	"testing"

	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/https/proxyhost"
)

func TestProxy(t *testing.T) {
	if found := Proxy(proxyhost.Status{}); found != nil {
		t.Errorf("without domains: %v", found)
	}
	why := errors.New("why")
	for st, want := range map[proxyhost.Status]problems.Level{
		{Wanted: true, PID: 7}:                    problems.Ok,
		{Wanted: true, PID: 7, Err: why}:          problems.Warning,
		{Wanted: true, Err: why}:                  problems.Failure,
		{Wanted: true, Err: why, PortTaken: true}: problems.Failure,
	} {
		if found := Proxy(st); len(found) != 1 || found[0].Level != want {
			t.Errorf("%+v: %v, want %v", st, found, want)
		}
	}
}
