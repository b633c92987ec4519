package docker_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
)

func TestATimeoutDoesNotCountWhileClientsGetResponses(t *testing.T) {
	// A letter is a check: it passes (p), fails (f), cannot start (x) or times out (t). With a capital, a client got a
	// response since the check before. The agent restarts at a bar. The last check stops the container, unless it passes.
	for name, c := range map[string]struct {
		checks             string
		retries            int
		hostNetwork, blind bool
	}{
		"healthy":                     {checks: "PPPPp", retries: 3},
		"overloaded":                  {checks: "TTTTTTTTTTp", retries: 3},
		"deadlocked":                  {checks: "Pttt", retries: 3},
		"deadlocked, many retries":    {checks: "tttttttt", retries: 8},
		"deadlocked, one retry":       {checks: "tt", retries: 1},
		"overloaded, one retry":       {checks: "TTTTp", retries: 1},
		"deadlocked after overload":   {checks: "TTTTTttt", retries: 3},
		"load ends":                   {checks: "TTTTTttp", retries: 3},
		"rare responses":              {checks: "ttTttTttTp", retries: 3},
		"failing":                     {checks: "FFF", retries: 3},
		"failing after a timeout":     {checks: "TFF", retries: 3},
		"failing after overload":      {checks: "TTTTTFFF", retries: 3},
		"failing after a recovery":    {checks: "TTTTTpFFF", retries: 3},
		"check cannot start":          {checks: "XXX", retries: 3},
		"overloaded across a restart": {checks: "TTTTT|tTTp", retries: 3},
		"deadlocked across a restart": {checks: "TTTTT|tt", retries: 3},
		"host network":                {checks: "TTT", retries: 3, hostNetwork: true},
		"sockets cannot be watched":   {checks: "TTT", retries: 3, blind: true},
	} {
		t.Run(name, func(t *testing.T) {
			withBench(t, func(b *bench) {
				const timeout = 3 * time.Second
				responses, watches := 0, 0
				b.rt.WatchResponses = func(int) (func() bool, error) {
					if c.blind {
						return nil, errors.ErrUnsupported
					}
					before := responses
					watches++
					return func() bool { watches--; return responses > before }, nil
				}
				check := &container.HealthConfig{Test: []string{"CMD", "check"}, Timeout: timeout, Retries: c.retries}
				b.e.SetImage("app:1", fake.Program{Healthcheck: check, ManualChecks: true})
				task := b.task("app:1")
				if c.hostNetwork {
					host := swarm.Network{ID: "host", DriverState: swarm.Driver{Name: "host"}}
					task.NetworksAttachments = []swarm.NetworkAttachment{{Network: host}}
				}
				ctl := b.controller(task)
				time.AfterFunc(time.Second, func() { b.e.RecordCheck(task.FullName(), time.Now(), 0) })
				b.up(ctl)
				ended := make(chan error, 1)
				wait := func() context.CancelFunc {
					ctx, cancel := context.WithCancel(b.Context())
					go func() { ended <- ctl.Wait(ctx) }()
					return cancel
				}
				stop := wait()
				for i, letter := range c.checks {
					if letter == '|' {
						stop()
						<-ended
						ctl = b.controller(task)
						stop = wait()
						synctest.Wait()
						continue
					}
					if letter < 'a' {
						responses, letter = responses+1, letter+'a'-'A'
					}
					took := map[rune]time.Duration{'t': timeout, 'f': timeout}[letter]
					b.e.RecordCheck(task.FullName(), time.Now().Add(-took), map[rune]int{'f': 1, 'x': -1, 't': -1}[letter])
					time.Sleep(time.Minute)
					synctest.Wait()
					stopped := len(ended) > 0
					if want := i == len(c.checks)-1 && letter != 'p'; stopped != want {
						b.Errorf("after %s: stopped %t", c.checks[:i+1], stopped)
						break
					}
					if (letter == 'p' || stopped) && watches != 0 {
						b.Errorf("after %s: its sockets are still watched", c.checks[:i+1])
					}
				}
				stop()
				<-ended
			})
		})
	}
}
