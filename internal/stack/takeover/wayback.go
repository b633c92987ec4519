package takeover

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"github.com/miniswarm/miniswarm/internal/api"
)

// This file words the commands with which users go back to Docker Compose.

// WayBack returns the commands that undo a takeover.
func WayBack(stack string, p api.ComposeProject) string {
	return fmt.Sprintf("To go back, run 'miniswarm stack rm --wait %s', then the command that it prints: normally %s. "+
		"If volumes have moved, move them back first.", stack, composeCommand(p, "start"))
}

// HowToStart says what to do with a project that was restored.
//
// Stored by 0.9: a container that has got "restart: always" back.
func HowToStart(p api.ComposeProject) string {
	text := fmt.Sprintf("To go back to Docker Compose, run %s, with any other files and profiles that you use.",
		composeCommand(p, "start"))
	if slices.ContainsFunc(p.Containers, func(c api.ComposeContainer) bool { return c.StartsAtBoot }) {
		text += " Its containers with 'restart: always' also start at the next boot, unless you remove them or " +
			"deploy the stack again."
	}
	return text
}

// HowToRecreate says what to do with a project that was not restored.
func HowToRecreate(stack string, p api.ComposeProject) string {
	return fmt.Sprintf("%s was not restored. To go back to it, run 'miniswarm stack rm --wait %s' again, as an "+
		"administrator. After a takeover by 0.8, move any moved volumes back, and run %s instead, with the files that "+
		"you usually give Compose. That deletes what the containers wrote outside their mounts.",
		Title(p), stack, composeCommand(p, "up -d --force-recreate"))
}

// composeCommand quotes a command for the project, and says where to run it. It names even a default file, because
// Compose would otherwise add an override.
func composeCommand(p api.ComposeProject, command string) string {
	flags := repeatFlag("-f", relativeTo(p.Dir, p.Files)) + repeatFlag("--env-file", relativeTo(p.Dir, p.EnvFiles))
	if p.Name != path.Base(p.Dir) {
		flags = repeatFlag("-p", []string{p.Name}) + flags
	}
	return fmt.Sprintf("'docker compose%s %s' in %s on %s",
		flags, command, cmp.Or(p.Dir, "the project's directory"), p.Node)
}
