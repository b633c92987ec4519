package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

func TestExecForwardsSignals(t *testing.T) {
	c := sharedCluster(t)
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "w", "--constraint", "node.hostname==vm2",
		c.witness+":1")
	r := c.waitRunning(t, "w", 1)[0]
	client := func(flags string) string {
		return fmt.Sprintf("%s service exec %s w /witness hold 127.0.0.1:0", c.binary, flags)
	}
	for name, tt := range map[string]struct{ command, signal, exitCode string }{
		"Ctrl-C":            {client(""), "INT", "130"},
		"SIGTERM":           {client(""), "TERM", "130"},
		"a hangup":          {client(""), "HUP", "129"},
		"a closed terminal": {"script -qfc '" + client("-it") + "' /dev/null", "KILL", "137"},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
			defer cancel()
			// The test itself may run under nohup.
			script := fmt.Sprintf(`cd %s; env --default-signal %s >out 2>&1 & `+
				`until grep -q '[a-z0-9]' out; do sleep 0.1; done; kill -%s $!; wait $!; echo "code $?"; cat out`,
				t.TempDir(), tt.command, tt.signal)
			out, err := c.Output(ctx, "vm1", "sh", "-c", script)
			if err != nil || !strings.Contains(out, "code "+tt.exitCode) || strings.Contains(out, "still be running") {
				t.Errorf("%v\n%s", err, out)
			}
			eventually(t, "the command has ended", stepTimeout, func() error {
				have, err := c.engine("vm2").ContainerInspect(t.Context(), r.id)
				if err == nil && len(have.ExecIDs) > 0 {
					return fmt.Errorf("the container has the commands %v", have.ExecIDs)
				}
				return err
			})
		})
	}
	expectSameContainers(t, []replica{r}, c.waitRunning(t, "w", 1))
}
