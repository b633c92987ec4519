package clikit

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
)

// fullCommands are commands that people type without their noun.
var fullCommands = map[string]string{
	"ps":         "service ps",
	"logs":       "service logs",
	"scale":      "service scale",
	"exec":       "service exec",
	"explain":    "service explain",
	"rollback":   "service rollback",
	"deploy":     "stack deploy",
	"promote":    "node promote",
	"demote":     "node demote",
	"drain":      "node update --availability drain NODE",
	"nodes":      "node ls",
	"ls":         "service ls",
	"services":   "service ls",
	"volumes":    "volume ls",
	"run":        "service create",
	"create":     "service create",
	"inspect":    "service inspect",
	"restart":    "service restart",
	"cp":         "service cp",
	"rm":         "service rm",
	"compose":    "stack deploy",
	"up":         "stack deploy",
	"down":       "stack rm",
	"status":     "doctor",
	"restore":    "recover --from",
	"join-token": "token",
}

// otherTools has hints for words for which miniswarm has no command.
var otherTools = map[string]string{
	"swarm":  "Leave out the word swarm: 'miniswarm init', 'miniswarm join' and so on.",
	"login":  "Run 'docker login', then add --with-registry-auth to 'miniswarm service create' or 'stack deploy'.",
	"build":  "Run 'docker build', then 'docker push' to a registry that all nodes reach.",
	"push":   "Run 'docker push'.",
	"pull":   "Nodes pull images automatically. For a newer one, run 'miniswarm service update --image IMAGE SERVICE'.",
	"images": "Each node has its own images: run 'docker images' there.",
	"upgrade": "To upgrade miniswarm, run 'miniswarm backup FILE', then install the new package one node at a time.\n" +
		"To upgrade a service, run 'miniswarm service update --image IMAGE SERVICE'.",
}

// unknownCommand returns the error for a word that is not one of the commands, with the one that was probably meant.
func unknownCommand(parent, word string, commands []*cli.Command) error {
	meant := dockercli.Similar(word, visibleNames(commands))
	if full := fullCommands[word]; full != "" && parent == "miniswarm" {
		meant = full
	}
	hint := ""
	switch {
	case otherTools[word] != "" && parent == "miniswarm":
		hint = otherTools[word] + "\n"
	case meant != "":
		hint = fmt.Sprintf("Did you mean '%s %s'?\n", parent, meant)
	}
	return UsageError("%s: unknown command %q\n%sSee '%[1]s --help'.", parent, word, hint)
}

func visibleNames(commands []*cli.Command) (names []string) {
	for _, c := range commands {
		if !c.Hidden {
			names = append(names, c.Name)
		}
	}
	return names
}
