package cmdenv

import (
	"cmp"

	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/localdaemon"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// NewClient returns a client of the daemon that the command line names.
func NewClient(c *cli.Context) (*client.Client, error) {
	return daemonclient.New(c.String(FlagHost), c.App.Version)
}

// WithClient returns the action of a command that needs a client of the daemon from its start.
func WithClient(e *Env, run func(*Env, *cli.Context, *client.Client) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		cl, err := NewClient(c)
		if err != nil {
			return err
		}
		defer cl.Close()
		return WithAdvice(run(e, c, cl), c)
	}
}

// WithAdvice adds what to do if err says that the daemon cannot be reached.
func WithAdvice(err error, c *cli.Context) error {
	return daemonclient.WithAdvice(err, c.String(FlagHost))
}

// LocalHost returns the address of the daemon that this machine's settings describe. A client has none.
func LocalHost() string {
	if ClientOnly {
		return ""
	}
	settings, _ := localdaemon.ReadSettings() // starting the daemon reports the error
	return daemonclient.URL(cmp.Or(settings["MINISWARM_SOCKET"], daemonclient.DefaultHost))
}
