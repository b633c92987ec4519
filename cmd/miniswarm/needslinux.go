package main

import (
	"fmt"

	"github.com/urfave/cli/v2"
)

// needLinux has the commands that the client-only build lacks, and what to do instead.
var needLinux = map[string]string{
	"daemon": "Install miniswarm on a Linux machine, and run 'miniswarm init' or 'miniswarm join' there.",
	"start":  "Run it on the node: ssh USER@HOST sudo miniswarm start",
	"stop":   "Run it on the node: ssh USER@HOST sudo miniswarm stop",
	"lab":    "Run it in a Linux virtual machine, or try a simulated cluster with 'miniswarm ui'.",
}

// refuseWhatNeedsLinux makes those commands say so, whatever their arguments. They stay in the help.
func refuseWhatNeedsLinux(commands []*cli.Command) {
	for i, c := range commands {
		if instead, ok := needLinux[c.Name]; ok {
			commands[i] = &cli.Command{
				Name: c.Name, Usage: c.Usage + " (needs Linux)", Category: c.Category,
				SkipFlagParsing: true, HideHelp: true,
				Action: func(*cli.Context) error {
					return fmt.Errorf("miniswarm %s needs the full program for Linux; this one is only a client.\n%s",
						c.Name, instead)
				},
			}
		}
	}
}
