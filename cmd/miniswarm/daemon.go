//go:build linux && !client

package main

import (
	"os"
	"os/user"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/localdaemon"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/systemd"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/node"
)

func daemonCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "daemon", Usage: "Run the daemon of this node in the foreground", Category: cmdenv.GroupTools,
		Description: `'miniswarm start', 'init' and 'join' run the daemon in the background, as the
systemd service miniswarm if the machine has systemd. To set an option of that
service, put its variable into /etc/default/miniswarm, as in
MINISWARM_LOG_LEVEL=debug, and run 'miniswarm stop && miniswarm start'.

--advertise-addr, --data-path-addr and --listen-addr are defaults: an address
given to 'init' or 'join' takes precedence. To change that address later,
restart the daemon with a new value for the option.`,
		UsageText: "miniswarm daemon\nminiswarm daemon --log-level debug",
		Flags: append([]cli.Flag{
			&cli.StringFlag{
				Name: "advertise-addr", EnvVars: []string{"MINISWARM_ADVERTISE_ADDR"},
				Usage: "Address advertised to other nodes",
			},
			&cli.StringFlag{
				Name: "data-path-addr", EnvVars: []string{"MINISWARM_DATA_PATH_ADDR"}, DefaultText: "--advertise-addr",
				Usage: "Address for traffic between containers",
			},
			&cli.StringFlag{
				Name: "engine", EnvVars: []string{"MINISWARM_ENGINE"}, Value: defaultEngine,
				Usage: "Address of this machine's Docker Engine",
			},
			&cli.StringFlag{
				Name: "listen-addr", EnvVars: []string{"MINISWARM_LISTEN_ADDR"}, DefaultText: "0.0.0.0:2377",
				Usage: "Listen address for cluster traffic",
			},
			&cli.StringSliceFlag{
				Name: "manager-addr", EnvVars: []string{"MINISWARM_MANAGER_ADDR"},
				Usage: "HOST[:PORT] of a manager to try in addition to the known managers",
			},
			&cli.BoolFlag{
				Name: "no-data-plane", EnvVars: []string{"MINISWARM_NO_DATA_PLANE"},
				Usage: "Do not configure the kernel: no published ports, no overlay networks",
			},
			&cli.StringFlag{
				Name: "run-dir", EnvVars: []string{"MINISWARM_RUN_DIR"}, Value: defaultRunDir,
				Usage: "Directory for secrets and configs of running containers; must be in memory (tmpfs)",
			},
			&cli.StringFlag{
				Name: "socket", EnvVars: []string{"MINISWARM_SOCKET"},
				Value: strings.TrimPrefix(daemonclient.DefaultHost, "unix://"),
				Usage: "Path of the API socket",
			},
			&cli.StringFlag{
				Name: "socket-group", EnvVars: []string{"MINISWARM_SOCKET_GROUP"}, DefaultText: "docker, if it exists",
				Usage: "Name or ID of the group allowed to use the socket",
			},
			&cli.StringFlag{
				Name: "state-dir", EnvVars: []string{"MINISWARM_STATE_DIR"}, Value: defaultStateDir,
				Usage: "Directory for the daemon's persistent state",
			},
		}, logFlags()...),
		Action: func(c *cli.Context) error {
			logs := *e
			if systemd.LogsToJournal() {
				logs.Stderr = systemd.Journal{To: e.Stderr}
			}
			logger, err := newLogger(&logs, c)
			if err != nil {
				return err
			}
			pacing.ShiftBeat()
			if err := localdaemon.Protect(); err != nil { // usual in a container, and the daemon works without it
				logger.Debug("not protected against a lack of memory", "err", err)
			}
			n, err := node.New(node.Config{
				StateDir:      c.String("state-dir"),
				RunDir:        c.String("run-dir"),
				Socket:        strings.TrimPrefix(c.String("socket"), "unix://"),
				SocketGroup:   socketGroup(c),
				Engine:        c.String("engine"),
				ListenAddr:    c.String("listen-addr"),
				AdvertiseAddr: c.String("advertise-addr"),
				DataPathAddr:  c.String("data-path-addr"),
				ManagerAddrs:  c.StringSlice("manager-addr"),
				DataPlane:     !c.Bool("no-data-plane"),
				Version:       version,
				Logger:        logger,
			})
			if err != nil {
				return err
			}
			return n.Run(c.Context)
		},
	}
}

// socketGroup returns the group of the socket. By default, those who may use the engine may use the daemon.
func socketGroup(c *cli.Context) string {
	if _, err := user.LookupGroup("docker"); err == nil && os.Geteuid() == 0 && !c.IsSet("socket-group") {
		return "docker"
	}
	return c.String("socket-group")
}
