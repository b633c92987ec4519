package main

import (
	"log/slog"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
)

// logFlags are the flags of commands that write a log.
func logFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name: "log-format", EnvVars: []string{"MINISWARM_LOG_FORMAT"}, Value: "text",
			Usage: `Log format: "text" or "json"`,
		},
		&cli.StringFlag{
			Name: "log-level", EnvVars: []string{"MINISWARM_LOG_LEVEL"}, Value: "info",
			Usage: `Log level: "debug", "info", "warn" or "error"`,
		},
	}
}

// newLogger returns a logger to standard error as logFlags ask for it.
func newLogger(e *cmdenv.Env, c *cli.Context) (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(c.String("log-level"))); err != nil {
		return nil, clikit.UsageError("invalid --log-level %q: use debug, info, warn or error", c.String("log-level"))
	}
	opts := &slog.HandlerOptions{Level: level}
	switch c.String("log-format") {
	case "text":
		return slog.New(slog.NewTextHandler(e.Stderr, opts)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(e.Stderr, opts)), nil
	}
	return nil, clikit.UsageError("invalid --log-format %q: use text or json", c.String("log-format"))
}
