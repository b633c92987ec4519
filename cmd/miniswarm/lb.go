package main

import (
	"time"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/ingress/lb"
)

// This file has "miniswarm lb", an external load balancer that runs in front of the nodes.

func lbCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "lb", Usage: "Run a load balancer in front of the nodes", Category: cmdenv.GroupTools,
		Description: `Published ports work on every node, but a client that knows only one node's
address is cut off when that node fails. Run the load balancer on a machine in
front of the nodes: it sends connections only to healthy nodes.`,
		UsageText: `miniswarm lb --listen :80 --to vm1,vm2,vm3
miniswarm lb --listen :80 --to vm1,vm2,vm3 --http
miniswarm lb --listen :443 --from-managers
miniswarm lb --listen :443 --to vm1,vm2,vm3 --proxy-protocol`,
		Flags: append([]cli.Flag{
			&cli.DurationFlag{
				Name: "check-interval", Value: 500 * time.Millisecond,
				Usage: "Interval between health checks",
			},
			&cli.StringFlag{
				Name:  "check-path",
				Usage: "URL path for health checks, such as /health; without it, a check only opens a TCP connection",
			},
			&cli.DurationFlag{
				Name: "first-byte-timeout", DefaultText: "no limit",
				Usage: "With --http: retry a GET on another node if the response has not started after this time",
			},
			&cli.BoolFlag{
				Name: "from-managers",
				Usage: "Use all Ready nodes of the cluster; run it on a manager, or specify one " +
					"with 'miniswarm --host'",
			},
			&cli.DurationFlag{
				Name: "grace", Value: 10 * time.Second,
				Usage: "Grace period for open connections on shutdown",
			},
			&cli.BoolFlag{
				Name:  "http",
				Usage: "Balance HTTP requests, not TCP connections; reads such as GET are retried on another node",
			},
			&cli.StringFlag{Name: "listen", Aliases: []string{"l"}, Value: ":80", Usage: "Address to listen on"},
			&cli.StringFlag{
				Name: "policy", Value: lb.LeastOfTwo.String(),
				Usage: `Load balancing policy: "least-of-two" (the less busy of two random nodes) or "round-robin"`,
			},
			&cli.UintFlag{
				Name: "port", DefaultText: "the port of --listen",
				Usage: "Port to forward to on the nodes, unless --to specifies one",
			},
			&cli.BoolFlag{
				Name: "proxy-protocol",
				Usage: "Send client addresses using the PROXY protocol; for domains, list this " +
					"machine in --trusted-proxies",
			},
			&cli.StringSliceFlag{Name: "to", Usage: "Backend nodes, as HOST[:PORT],..."},
		}, logFlags()...),
		Action: func(c *cli.Context) error { return runLB(e, c) },
	}
}

func runLB(e *cmdenv.Env, c *cli.Context) error {
	logger, err := newLogger(e, c)
	if err != nil {
		return err
	}
	policy, err := lb.ParsePolicy(c.String("policy"))
	if err != nil {
		return clikit.UsageError("invalid --policy: %v", err)
	}
	source, err := newNodeSource(c, logger)
	if err != nil {
		return err
	}
	cfg := lb.Config{
		Listen:           c.String("listen"),
		Source:           source,
		Policy:           policy,
		Check:            lb.Check{Interval: c.Duration("check-interval"), Path: c.String("check-path")},
		FirstByteTimeout: c.Duration("first-byte-timeout"),
		ProxyProtocol:    c.Bool("proxy-protocol"),
		Grace:            c.Duration("grace"),
		Log:              logger,
	}
	if c.Bool("http") {
		cfg.Mode = lb.HTTP
	}
	balancer, err := lb.New(cfg)
	if err != nil {
		return err
	}
	return balancer.Run(c.Context)
}
