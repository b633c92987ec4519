package agent

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
)

func TestSignalsThatAreNotSent(t *testing.T) {
	const noProcess = 1 << 30
	for _, tt := range []struct {
		signal, want string
		exec         container.ExecInspect
	}{
		{"STOP", "invalid signal", container.ExecInspect{}},
		{"INT", "No such exec", container.ExecInspect{ContainerID: "other", Running: true, Pid: noProcess}},
		{"INT", "not started", container.ExecInspect{ContainerID: "mine", Running: true}},
		{"INT", "<nil>", container.ExecInspect{ContainerID: "mine", Pid: noProcess}},
	} {
		s := execSignaler{
			container: func(string) (string, error) { return "mine", nil },
			inspect:   func(context.Context, string) (container.ExecInspect, error) { return tt.exec, nil },
		}
		if err := s.signal(t.Context(), "t1", "e1", tt.signal); !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s to %+v: got %v, want %s", tt.signal, tt.exec, err, tt.want)
		}
	}
}
