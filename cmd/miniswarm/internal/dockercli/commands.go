package dockercli

import (
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/config"
	"github.com/docker/cli/cli/command/network"
	"github.com/docker/cli/cli/command/node"
	"github.com/docker/cli/cli/command/secret"
	"github.com/docker/cli/cli/command/service"
	"github.com/docker/cli/cli/streams"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/stack"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/volume"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file lists the top-level commands that run on Docker's CLI code, and attaches miniswarm's additions to them.
// Most additions wrap a subcommand's RunE. recordingCLI is the environment of these commands: its API client records
// what they change, for waiting and dry runs.

//lint:file-ignore SA1019 Docker intends to make its commands internal. Until then, with the version pinned, using them
// is the only way to behave exactly like Docker.

// Noun is a command with subcommands, such as "service".
type Noun struct {
	Name, Usage string

	new func(command.Cli) *cobra.Command
	// extra are our own subcommands of Docker's noun.
	extra []func(command.Cli) *cobra.Command
	// adapt changes Docker's subcommands; nil leaves them.
	adapt func(*recordingCLI, *cobra.Command)
}

// Nouns returns all nouns, in the order of the help.
func Nouns() []Noun {
	return []Noun{
		{
			Name: "node", Usage: "Manage nodes", new: node.NewNodeCommand, adapt: adaptNode,
			extra: []func(command.Cli) *cobra.Command{nodeStats},
		},
		{
			Name: "service", Usage: "Manage services", new: service.NewServiceCommand, adapt: adaptService,
			extra: []func(command.Cli) *cobra.Command{
				explainService, execService, runService, copyService, forwardService, restartService, listRuns,
				serviceStats,
			},
		},
		{Name: "stack", Usage: "Deploy and manage stacks from Compose files", new: newStackCommand, adapt: adaptStack},
		{Name: "task", Usage: "Show the tasks of services", new: newTaskCommand},
		{Name: "image", Usage: "Manage images stored in the cluster", new: newImageCommand},
		{Name: "domain", Usage: "Show service domains and their TLS certificates", new: newDomainCommand},
		{Name: "network", Usage: "Manage networks", new: network.NewNetworkCommand, adapt: adaptNetwork},
		{Name: "volume", Usage: "Manage volumes across all nodes", new: newVolumeCommand},
		{Name: "secret", Usage: "Manage secrets", new: secret.NewSecretCommand, adapt: addContentUpdate},
		{Name: "config", Usage: "Manage configs", new: config.NewConfigCommand, adapt: addContentUpdate},
	}
}

// adaptNode adds --allow and --wait to "node update", and makes "node demote" work with several managers.
func adaptNode(rc *recordingCLI, cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		switch sub.Name() {
		case "promote":
			confirmRoleChange(rc, sub)
		case "demote":
			demoteOwnLast(rc, sub)
			confirmRoleChange(rc, sub)
		case "update":
			addSettingFlags(sub, settings.Node)
			awaitPromotion(rc, sub)
			addDrainWait(rc, sub)
		case "ls":
			addNodeNotes(rc, sub)
			addResourcesFlag(rc, sub)
		}
		switch sub.Name() {
		case "update", "rm", "promote", "demote":
			addNodeDryRun(rc, sub)
		}
		if sub.Name() == "update" {
			addMoveVolumes(rc, sub) // after the dry run, which mutes the output
			addDrainImages(rc, sub)
		}
	}
}

// adaptService adds dry runs, waiting with reasons, and flags for devices to the commands about services.
func adaptService(rc *recordingCLI, cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		switch sub.Name() {
		case "create", "update":
			addSettingFlags(sub, settings.Container)
			addSettingFlags(sub, settings.Service)
			addDomainFlags(rc, sub)
			if sub.Name() == "create" {
				scheduleMakesAJob(sub)
			}
			acceptHostAddresses(rc, sub)
			acceptIDsForRemoval(rc, sub)
			warnIgnoredStartInterval(rc, sub)
			waitForConvergence(rc, sub)
			if sub.Name() == "create" {
				runBefore(sub, keepEmptyEntrypoint)
				runBefore(sub, limitEnvFiles)
			} else {
				addCanaryFlag(rc, sub)
			}
		case "scale":
			adaptScale(rc, sub)
		case "rollback", "restart":
			waitForConvergence(rc, sub)
		case "inspect":
			showDomains(rc, sub)
		case "logs":
			adaptLogs(rc, sub)
		case "ls":
			showHostAddresses(rc, sub)
			showDomains(rc, sub)
			listPausedUpdates(rc, sub)
		case "rm":
			reportKeptVolumes(rc, sub)
			adaptRemove(rc, sub, waitForServices)
		}
	}
}

// adaptStack adds the commands that read Compose files, logs and waiting.
func adaptStack(rc *recordingCLI, cmd *cobra.Command) {
	deploy := stack.DeployCommand(rc)
	deploy.ValidArgsFunction = completeWith(rc, stackNames)
	addDryRunFlag(deploy)
	history, rollback := stack.HistoryCommand(rc), stack.RollbackCommand(rc)
	history.ValidArgsFunction, rollback.ValidArgsFunction = deploy.ValidArgsFunction, deploy.ValidArgsFunction
	addDryRunFlag(rollback)
	cmd.AddCommand(deploy, history, rollback, stack.ConfigCommand(rc), stackLogs(rc))
	for _, sub := range cmd.Commands() {
		switch sub.Name() {
		case "ps", "logs", "history":
			stack.DefaultToProject(rc, sub)
		case "services":
			showHostAddresses(rc, sub)
			showDomains(rc, sub)
			listPausedUpdates(rc, sub)
			stack.DefaultToProject(rc, sub) // last, because the others need the name
		case "rm":
			describeFailedRemovals(rc, sub)
			adaptRemove(rc, sub, waitForStacks)
			reportKeptVolumes(rc, sub)
		}
	}
}

// newVolumeCommand returns "volume". Noun.Root passes a recordingCLI.
func newVolumeCommand(dc command.Cli) *cobra.Command { return volume.Command(dc.(volume.CLI)) }

// Terminal is standard output for a display of progress.
func (c *recordingCLI) Terminal() *streams.Out { return c.terminal }
