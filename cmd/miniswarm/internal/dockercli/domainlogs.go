package dockercli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/timetext"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/https/requestlog"
)

func showDomainLogs(dc command.Cli) *cobra.Command {
	var q requestlog.Query
	var since, until, tail, format string
	cmd := &cobra.Command{
		Use: "logs [OPTIONS] DOMAIN|SERVICE", Short: "Show the HTTP access log from all nodes",
		Long: "Show the HTTP access log from all nodes, for a service with --domain-log.\n\n" +
			"Each line shows the time, client, user, request, status, duration, replica and\n" +
			"node. While the service runs two versions, the replica's version follows.",
		Args: cli.ExactArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
		Example: "  miniswarm domain logs -f shop.example.com\n  miniswarm domain logs --since 2h --format json shop_web",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if q.Since, q.Until, err = timetext.Range(since, until, time.Now()); err != nil {
				return cli.StatusError{Status: err.Error(), StatusCode: ExitUsage}
			}
			if n, err := strconv.Atoi(tail); err == nil && n >= 0 {
				q.Tail = &n
			} else if !strings.EqualFold(tail, "all") {
				return flagError("--tail", fmt.Errorf("%q is not a valid line count: use a number "+
					`such as 100, or "all"`, tail))
			}
			if format != "" && !strings.EqualFold(format, "json") {
				return flagError("--format", errors.New(`the only other format is "json"`))
			}
			q.Name = args[0]
			return printDomainLogs(cmd.Context(), dc, q, format != "")
		},
	}
	f := cmd.Flags()
	f.BoolVarP(&q.Follow, "follow", "f", false, "Follow log output")
	f.StringVar(&since, "since", "",
		"Show requests since a timestamp or relative time, such as 2026-03-10, 14:00 or 2d")
	f.StringVar(&until, "until", "", "Show requests before a timestamp or relative time")
	f.StringVarP(&tail, "tail", "n", "all", "Number of requests to show from the end of the log")
	f.StringVar(&format, "format", "", `Output format: "json" prints one object per request`)
	return cmd
}

func printDomainLogs(ctx context.Context, dc command.Cli, q requestlog.Query, asJSON bool) error {
	query, err := json.Marshal(q)
	if err != nil {
		return err
	}
	body, err := daemonclient.Open(ctx, dc.Client(), api.DomainLogs.Method(), api.DomainLogs.Path(),
		http.Header{"Content-Type": {"application/json"}}, bytes.NewReader(query))
	if err != nil {
		return err
	}
	defer body.Close()
	in, out := json.NewDecoder(body), json.NewEncoder(dc.Out())
	out.SetEscapeHTML(false)
	var incomplete error
	for err == nil {
		var e requestlog.Entry
		switch readErr := in.Decode(&e); {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(readErr, io.EOF) && (!q.Follow || !q.Until.IsZero() && time.Now().After(q.Until)):
			return incomplete
		case readErr != nil:
			return errors.New("the log stream was interrupted because the leader or all nodes " +
				"disconnected; run the command again")
		case e.Notice != "":
			if e.Node != "" {
				e.Notice = "node " + e.Node + ": " + e.Notice
			}
			fmt.Fprintln(dc.Err(), e.Notice)
			incomplete = errors.New("the log is incomplete; see above for what is missing")
		case asJSON:
			err = out.Encode(e)
		default:
			_, err = io.WriteString(dc.Out(), requestLine(e))
		}
	}
	return err
}

// requestLine formats an entry of the HTTP access log. It quotes what the client sent, which could otherwise end the
// field or inject terminal escape codes.
func requestLine(e requestlog.Entry) string {
	line := fmt.Sprintf("%s %s %s %q %d %.1fms %s %s", e.Time.Local().Format("2006-01-02T15:04:05.000Z07:00"), e.Client,
		cmp.Or(e.User, "-"), e.Method+" "+e.Host+e.Target, e.Status, 1000*e.Seconds, cmp.Or(e.Replica, "-"), e.Node)
	if e.Version.Name != "" {
		line += " " + e.Version.String()
	}
	return line + "\n"
}
