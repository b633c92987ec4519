package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/health/notify"
	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
)

// notifyFlags returns the flags of "update" for alerts. The URL is not in package settings, because settings are stored
// in labels, which are not secret.
func notifyFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name: "notify",
			Usage: `Webhook URL to notify when a failure begins or ends; "-" reads it from stdin, "off" ` +
				"disables notifications",
		},
		&cli.BoolFlag{Name: "notify-test", Usage: "Send a test notification to the --notify URL"},
	}
}

// notifyURL returns the webhook URL that --notify names, "" for none.
func notifyURL(e *cmdenv.Env, c *cli.Context) (string, error) {
	text := strings.TrimSpace(c.String("notify"))
	switch {
	case text == "" && c.IsSet("notify"): // more likely an unset shell variable than intended
		return "", errors.New(`--notify is empty: give a URL, or "off" to stop notifications`)
	case text == "", strings.EqualFold(text, "off"):
		return "", nil
	case text == "-":
		read, err := inputfile.Read(e.Stdin)
		if err == nil {
			text, err = inputfile.Text(read)
		}
		if err != nil {
			return "", fmt.Errorf("read the URL from standard input: %w", err)
		}
	}
	return notify.CleanURL(text)
}

// updateNotify applies --notify and --notify-test.
func updateNotify(e *cmdenv.Env, c *cli.Context, cl client.APIClient, url string) error {
	if c.IsSet("notify") {
		a, err := daemonclient.Notify(c.Context, cl, url)
		switch {
		case err != nil:
			return cmdenv.WithAdvice(err, c)
		case url == "":
			fmt.Fprintln(e.Stdout, "Failure notifications are disabled.")
		case c.Bool("notify-test"):
			fmt.Fprintf(e.Stdout, "Failures are reported to %s.\n", a.Receiver)
		default:
			fmt.Fprintf(e.Stdout, "Failures are reported to %s. To try it: miniswarm update --notify-test\n",
				a.Receiver)
		}
		if a.Form == "json" {
			fmt.Fprintln(e.Stdout, "Messages are plain JSON. For a chat service, end the URL with "+
				"#slack, #mattermost, #discord, #google-chat, #teams or #ntfy.")
		} else if a.Form != "" {
			fmt.Fprintf(e.Stdout, "Messages are formatted for %s.\n", a.Form)
		}
	}
	if c.Bool("notify-test") {
		a, err := daemonclient.Read[api.NotifyResponse](c.Context, cl, api.NotifyTest, nil)
		if err != nil {
			return cmdenv.WithAdvice(err, c)
		}
		fmt.Fprintf(e.Stdout, "%s has accepted a test message.\n", a.Receiver)
	}
	return nil
}
