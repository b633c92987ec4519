package main

import (
	"regexp"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/converge"
)

// nextSteps say what to do about refusals of the daemon that do not say it themselves. Refusal is a part of the
// daemon's text.
var nextSteps = []struct{ refusal, step string }{
	// Nodes and managers.
	{
		"is not down and can't be removed",
		"Run 'miniswarm leave' on that machine and try again when it is Down, or use 'miniswarm node rm --force'.",
	},
	{"the change may or may not have been made", "Check with 'ls' or 'inspect' before you try again."},
	{"must be demoted to worker before removal", "Run 'miniswarm node demote NODE' first."},
	{
		"The only way to restore a swarm that has lost consensus",
		"To leave safely, run 'miniswarm node demote' for this node first.\n" +
			"With --force, this node leaves anyway and deletes its copy of the cluster's data.\n" +
			"If the other managers then have no majority, run 'miniswarm recover' on one of them.",
	},
	{
		"Removing the last manager erases",
		"With --force, all services, secrets and configs are lost; to save them, run 'miniswarm backup' first.\n" +
			"To keep the cluster, promote another node and demote this one first.",
	},
	{
		"Swarm is encrypted and locked",
		"To leave without unlocking, run 'miniswarm leave --force'. It deletes this manager's copy of the data.",
	},
	{"attempting to demote the last manager of the swarm", "Run 'miniswarm node promote' for another node first."},
	{
		"this would result in a loss of quorum",
		"Start or demote the managers that 'miniswarm node ls' shows as unreachable; wait for any that are joining.",
	},
	{
		"Worker nodes can't be used to view or modify cluster state",
		"'miniswarm info' shows the addresses of the managers.",
	},
	{
		"Make sure more than half of the managers are online",
		"'miniswarm doctor' names the missing ones. If they are lost for good, see 'miniswarm recover --help'.",
	},
	{
		"Manager is being prepared or has trouble",
		"This manager is starting or has failed. Try again in a moment; if it still fails, run 'miniswarm doctor'.",
	},
	{
		"node ID was removed from swarm",
		"This node is the one that was removed. To join again, run 'miniswarm leave --force', then 'miniswarm join'.",
	},
	{
		"A valid join token is necessary to join this cluster",
		"'miniswarm token worker' on a manager shows the current token ('token manager' for managers).",
	},
	{"could not parse listen address", "Example: --listen-addr 0.0.0.0:2377."},
	{"listen address must be an IP address", "Examples: --listen-addr 0.0.0.0:2377, --listen-addr eth0."},
	{
		"advertise address must be a non-zero IP address",
		"Use an address or interface, not a host name: --advertise-addr 192.168.1.10 or --advertise-addr eth0:2377.",
	},
	{
		"data path address must be a non-zero IP address",
		"Use an address or interface, without a port: --data-path-addr 192.168.1.10 or --data-path-addr eth0.",
	},
	{
		"could not find the system's IP address",
		"Example: --advertise-addr 192.168.1.10. 'ip address' lists this machine's addresses.",
	},
	{"invalid Availability", "Use active, pause or drain."},
	{"invalid Role", "Use worker or manager."},
	{
		"this manager has stopped (",
		"'miniswarm doctor' shows this node's state.\n" +
			"Before you repeat a change, check on a working manager whether it was made.",
	},

	// Locks and certificates.
	{
		"invalid key string",
		"An unlock key begins with SWMKEY-1-. 'miniswarm unlock-key' on an unlocked manager shows it.",
	},
	{
		"invalid key provided",
		"'miniswarm unlock-key' on an unlocked manager shows the key.\n" +
			"If the key was rotated while this manager was off, enter the old key.",
	},
	{
		"Cannot update to a cert with an identical key",
		"A new root certificate needs a new key. 'miniswarm ca --rotate' without other flags creates both.",
	},
	{"certificate key mismatch", "--ca-key must be the private key of the certificate in --ca-cert."},
	{"the signing CA cert must also be provided", "Add --ca-cert with the certificate of that key."},
	{"error while validating Root CA Certificate", "Use a self-signed CA certificate that is valid now."},
	{"cannot contain multiple certificates", "Use a file that has only the root certificate."},
	{
		"rotating from one external CA to a different external CA",
		"First switch to the cluster's own CA with 'miniswarm ca --rotate' (no other flags), then repeat this command.",
	},
	{
		"there must be at least one valid, reachable external CA",
		"For what --external-ca needs, see docs/certificates.md, External CA.",
	},

	// Services.
	{
		"name conflicts with an existing object: service",
		"Choose another name, or change that service with 'miniswarm service update'.",
	},
	{
		"service mode change is not allowed",
		"Remove the service with 'miniswarm service rm', then create it in the new mode.",
	},
	{
		"does not have a previous spec",
		"There is nothing to roll back to: the service was never updated, or has already rolled back by itself.",
	},
	{"Jobs may not have an update config", "Leave out the --update-* flags (deploy.update_config in a Compose file)."},
	{"unrecognized update failure action", "Use pause, continue or rollback."},
	{"unrecognized update order", "Use stop-first or start-first."},
	{"invalid RestartCondition", "Use none, on-failure or any."},
	{"invalid resolution mode", "The endpoint mode must be vip or dnsrr."},
	{"is not a valid repository/tag", "Write the image as [REGISTRY/]NAME[:TAG], with the name in lowercase."},
	{"Must be at least 4MiB", "A number without a unit means bytes. For 512 MiB, write 512M."},
	{"duplicate mount point", "Give each mount its own target."},
	{"have a conflicting target", "Give each secret and config its own target."},
	{
		"constraint expected one operator from",
		"Examples: --constraint node.labels.zone==a, --constraint node.hostname!=vm2.",
	},
	{
		"' is invalid",
		"Write a constraint as KEY==VALUE or KEY!=VALUE, as in node.labels.zone==a.\n" +
			"KEY has only letters, digits, dots, - and _. VALUE cannot be empty or contain quotes, commas or = ! < >.",
	},
	{"invalid MountType", "Use type=volume, type=bind or type=tmpfs."},
	{"invalid MountPropagation", "Use rprivate, private, rshared, shared, rslave or slave."},
	{"negative tail values not supported", "Examples: --tail 100, --tail all."},
	{
		"logs only supported on container tasks",
		"That task only connects a container to a network. Run 'docker logs' for that container on its node.",
	},
	{"No such exec instance", "The container for the command has probably stopped or been replaced. Try again."},
	{"nothing found in stack", "'miniswarm stack ls' lists the stacks."},

	// Ports and networks.
	{
		"is already in use by service",
		"Publish another port, or free this one: 'miniswarm service update --publish-rm TARGET_PORT SERVICE'.\n" +
			"TARGET_PORT is the container's port, as in 80 or 53/udp; 'miniswarm service ls' shows it after the arrow.",
	},
	{"duplicate published ports provided", "Publish each port only once per protocol."},
	{"can't be used with dnsrr mode", "Publish the port with mode=host, or use the endpoint mode vip."},
	{
		"Service cannot be explicitly attached to the ingress network",
		"Leave that network out. Published ports use it automatically.",
	},
	{
		"but no ingress network is present",
		"Published ports need it. Run 'miniswarm network create -d overlay --ingress ingress'.",
	},
	{
		"ingress network cannot be removed because",
		"Close that service's ports first: 'miniswarm service update --publish-rm TARGET_PORT SERVICE'.\n" +
			"TARGET_PORT is the container's port, as in 80 or 53/udp.",
	},
	{
		") is already present",
		"A cluster has one ingress network. To replace it, run 'miniswarm network rm' for it first.",
	},
	{
		"is in use by service",
		"Run 'miniswarm service update --network-rm NETWORK SERVICE' first, or remove that service.",
	},
	{
		"is in use by task",
		"Try again when that task has stopped. If it is a container from 'docker run', stop or disconnect it.",
	},
	{"ipam configuration: invalid subnet", "Write the subnet as in 10.20.0.0/24."},
	{"ipam configuration: invalid range", "Write the range as a part of the subnet, as in 10.20.0.128/25."},
	{"ipam configuration: invalid gateway", "Use an address in the subnet, as in 10.20.0.1."},
	{"operation is not permitted on predefined", "That name is reserved for a built-in network. Choose another."},
	{"ingress network cannot be attachable", "Leave out --attachable."},
	{"Ingress network can only be global scope", "Use --driver overlay, and leave out --scope."},
	{"cannot downgrade network scope", "Leave out --scope."},
	{"of type NetworkDriver is not supported", "Use the driver overlay."},
	{"overlaps with network", "Choose another subnet, or leave it out to get a free one."},
	{"error during lookup of plugin", "Only the default IPAM driver is supported. Leave the IPAM driver out."},
	{"subnet size is out of range", "--default-addr-pool-mask-length must be 29 or less."},
	{"Subnet size is too small for pool", "Use a larger pool, or raise --default-addr-pool-mask-length."},
	{"not a network in CIDR form", "Give the first address of the network, as in --default-addr-pool 10.20.0.0/16."},

	// Any kind of object.
	{
		"is in use by the following",
		"Run 'miniswarm service update' with --secret-rm or --config-rm for each of these services first.",
	},
	{
		"name must be valid as a DNS name component",
		"Use up to 63 letters, digits, - and _, with a letter or digit at both ends.",
	},
	{"matches found)", "Use an ID that matches only one object; the 'ls' and 'ps' commands list the candidates."},
	{"malformed secret reference", "Give each secret of the service a source and a target that are not empty."},
	{"malformed config reference", "Give each config of the service a source and a target that are not empty."},
	{"update out of sequence", "Another change to the same object came first, so this one was not made. Try again."},
	{"invalid filter: 'type'=", "Use type=builtin or type=custom."},
	{"Invalid role filter", "Use worker or manager."},
	{"Invalid membership filter", "Use accepted or pending."},
	{"Invalid desired-state filter", "The usual values are running and shutdown."},
}

// patternSteps are for refusals whose step depends on the rest of the line. They replace the steps of nextSteps.
var patternSteps = []struct {
	refusal *regexp.Regexp
	step    string // empty for none; ${1} is the first group of refusal
}{
	{
		regexp.MustCompile(`expanding (mounts|hostname) failed: .*function "\w+" not defined`),
		"The placeholders are {{.Task.Slot}}, {{.Task.ID}}, {{.Task.Name}}, {{.Service.ID}}, {{.Service.Name}},\n" +
			"{{.Service.Labels.KEY}}, {{.Node.ID}}, {{.Node.Hostname}}, {{.Node.Platform.OS}}\n" +
			"and {{.Node.Platform.Architecture}}.",
	},
	{
		regexp.MustCompile(`Error response from daemon: (context deadline exceeded|timed out)$`),
		"The daemon gave up waiting for a manager or for Docker Engine; 'miniswarm doctor' checks both.\n" +
			"Before you repeat a change, check whether it was made.",
	},
	{
		regexp.MustCompile(`join the cluster: .*node ID was removed from swarm`),
		"The machine that is joining was removed from this cluster earlier.\n" +
			"On that machine, run 'miniswarm leave --force', then 'miniswarm join' again.",
	},
	{
		regexp.MustCompile(`external CA corresponding to the desired CA certificate$`), // none was named
		"To sign with that root, the cluster needs its private key: add --ca-key to 'miniswarm ca --rotate'.\n" +
			"If an external CA keeps the key, add --external-ca instead; see docs/certificates.md.",
	},
	{
		regexp.MustCompile(`external CA corresponding to the current CA certificate$`), // none would be left
		"The managers do not have the root key, so only the external CA can sign certificates.\n" +
			"First switch to the cluster's own CA with 'miniswarm ca --rotate', then repeat this command.",
	},
	{
		regexp.MustCompile(`invalid protocol value '(?:tcp|udp|sctp)@[0-9a-f.:]+'`),
		"The managers are too old for a port with a host address. Upgrade miniswarm on them.",
	},
	{
		regexp.MustCompile(`port '(\d+)' is already in use by service '([^']+)' \S+ as a host-published port`),
		"Publish another port, or free ${1}: 'miniswarm service update --publish-rm target=PORT,mode=host ${2}'.\n" +
			"PORT is the TargetPort for ${1} in 'miniswarm service inspect ${2}'. For UDP, add protocol=udp.",
	},
	{
		regexp.MustCompile(`network (\S+) is in use by service \w+ \((\S+)\)`),
		"Run 'miniswarm service update --network-rm ${1} ${2}' first, or remove the service ${2}.",
	},
	{regexp.MustCompile(`certificate key mismatch: `), ""}, // a stored key, not that of --ca-key
	{
		regexp.MustCompile(`incomplete log stream.*node \S+ (is not available|disconnected|(has|does) not answer)`),
		"'miniswarm node ls' shows which nodes are down.",
	},
}

// hasOwnStep matches the messages that contain a refusal of nextSteps and already say what to do.
var hasOwnStep = regexp.MustCompile(
	`failed to create service .*already exists|` +
		`; (to join again, run|create this network again)|request fewer lines with --tail`,
)

// withNextSteps adds the next step below each line of an error that has one. It adds the same step only once.
func withNextSteps(text string) string {
	var out []string
	for line := range strings.SplitSeq(text, "\n") {
		out = append(out, line)
		if strings.HasPrefix(line, converge.OutputPrefix) || strings.Contains(line, "a bug in miniswarm") ||
			hasOwnStep.MatchString(line) {
			continue
		}
		for _, step := range stepsFor(line) {
			if step != "" && !slices.Contains(out, step) {
				out = append(out, step)
			}
		}
	}
	return strings.Join(out, "\n")
}

// stepsFor returns the next steps for one line of an error.
func stepsFor(line string) (steps []string) {
	for _, p := range patternSteps {
		if match := p.refusal.FindStringSubmatchIndex(line); match != nil {
			return []string{string(p.refusal.ExpandString(nil, p.step, line, match))}
		}
	}
	for _, n := range nextSteps {
		if strings.Contains(line, n.refusal) {
			steps = append(steps, n.step)
		}
	}
	return steps
}
