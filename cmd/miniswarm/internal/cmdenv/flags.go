package cmdenv

import "github.com/urfave/cli/v2"

// The global flags.
const (
	FlagHost  = "host"
	FlagStale = "stale"
)

const flagLogFile = "log-file"

// LogFileFlag returns --log-file, for commands that may start the daemon.
func LogFileFlag() cli.Flag {
	return &cli.StringFlag{
		Name: flagLogFile, EnvVars: []string{"MINISWARM_LOG_FILE"}, Value: "/var/log/miniswarm.log",
		Usage: "Log file of the daemon, on machines without systemd",
	}
}

// AddressFlags are the flags for commands that make this machine a node.
func AddressFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name: "advertise-addr", DefaultText: "found automatically",
			Usage: "Address or interface advertised to other nodes",
		},
		&cli.StringFlag{
			Name: "data-path-addr", DefaultText: "--advertise-addr",
			Usage: "Address or interface for traffic between containers",
		},
		&cli.StringFlag{
			Name: "listen-addr", DefaultText: "0.0.0.0:2377", Usage: "Listen address for cluster traffic",
		},
		LogFileFlag(),
	}
}
