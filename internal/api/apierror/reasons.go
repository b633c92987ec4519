package apierror

// The parts of a spec that an error can name, as paths in Docker's JSON.
const (
	FieldMode          = "Mode"
	FieldUpdateConfig  = "UpdateConfig"
	FieldEndpointMode  = "EndpointSpec.Mode"
	FieldPorts         = "EndpointSpec.Ports"
	FieldRestartPolicy = "TaskTemplate.RestartPolicy"
	FieldResources     = "TaskTemplate.Resources"
	FieldConstraints   = "TaskTemplate.Placement.Constraints"
	FieldNetworks      = "TaskTemplate.Networks"
	FieldImage         = "TaskTemplate.ContainerSpec.Image"
	FieldMounts        = "TaskTemplate.ContainerSpec.Mounts"
	FieldSecrets       = "TaskTemplate.ContainerSpec.Secrets"
	FieldConfigs       = "TaskTemplate.ContainerSpec.Configs"
	FieldLabels        = "Labels"
	FieldIPAM          = "IPAM"
)

// The reasons: the machine-readable causes of API errors (see reason.go). Each has a code, the spec field at fault, a
// frozen text and advice for the user. The frozen text, a regular expression for reasonLike, recognizes the error in
// responses without a code, which Docker and older daemons send. A released code never changes.
var (
	InvalidSetting = reason("invalid-setting", "", " has the invalid value ", "")
	NotGranted     = reason("not-granted", "", " may not do this (", "")

	// Nodes and managers.
	NodeNotDown = reason("node-not-down", "", "is not down and can't be removed",
		"Run 'miniswarm leave' on that machine and try again when it is Down, or use 'miniswarm node rm --force'.")
	OutcomeUnknown = reason("outcome-unknown", "", "the change may or may not have been made",
		"Check with 'ls' or 'inspect' before you try again.")
	NodeIsManager = reason("node-is-manager", "", "must be demoted to worker before removal",
		"Run 'miniswarm node demote NODE' first.")
	LeaveAsManager = reason("leave-as-manager", "",
		"The only way to restore a swarm that has lost consensus",
		"To leave safely, run 'miniswarm node demote' for this node first.\n"+
			"With --force, this node leaves anyway and deletes its copy of the cluster's data.\n"+
			"If the other managers then have no majority, run 'miniswarm recover' on one of them.")
	LeaveAsLastManager = reason("leave-as-last-manager", "", "Removing the last manager erases",
		"With --force, all services, secrets and configs are lost; to save them, run 'miniswarm backup' first.\n"+
			"To keep the cluster, promote another node and demote this one first.")
	LeaveLocked = reason("leave-locked", "", "Swarm is encrypted and locked",
		"To leave without unlocking, run 'miniswarm leave --force'. It deletes this manager's copy of the data.")
	DemoteLastManager = reason("demote-last-manager", "",
		"attempting to demote the last manager of the swarm", "Run 'miniswarm node promote' for another node first.")
	QuorumAtRisk = reason("quorum-at-risk", "", "this would result in a loss of quorum",
		"Start or demote the managers that 'miniswarm node ls' shows as unreachable; wait for any that are joining.")
	OnWorker = reason("on-worker", "", "Worker nodes can't be used to view or modify cluster state",
		"'miniswarm info' shows the addresses of the managers.")
	NoLeader = reason("no-leader", "", "Make sure more than half of the managers are online",
		"'miniswarm doctor' names the missing ones. If they are lost for good, see 'miniswarm recover --help'.")
	ManagerNotReady = reason("manager-not-ready", "", "Manager is being prepared or has trouble",
		"This manager is starting or has failed. Try again in a moment; if it still fails, run 'miniswarm doctor'.")
	NodeRemoved = reason("node-removed", "", "node ID was removed from swarm",
		"This node is the one that was removed. To join again, run 'miniswarm leave --force', then 'miniswarm join'.")
	WrongJoinToken = reason("wrong-join-token", "", "A valid join token is necessary to join this cluster",
		"'miniswarm token worker' on a manager shows the current token ('token manager' for managers).")
	MalformedListenAddr = reason("malformed-listen-addr", "", "could not parse listen address",
		"Example: --listen-addr 0.0.0.0:2377.")
	BadListenAddr = reason("bad-listen-addr", "", "listen address must be an IP address",
		"Examples: --listen-addr 0.0.0.0:2377, --listen-addr eth0.")
	BadAdvertiseAddr = reason("bad-advertise-addr", "", "advertise address must be a non-zero IP address",
		"Use an address or interface, not a host name: --advertise-addr 192.168.1.10 or --advertise-addr eth0:2377.")
	BadDataPathAddr = reason("bad-data-path-addr", "", "data path address must be a non-zero IP address",
		"Use an address or interface, without a port: --data-path-addr 192.168.1.10 or --data-path-addr eth0.")
	NoSystemAddr = reason("no-system-addr", "", "could not find the system's IP address",
		"Example: --advertise-addr 192.168.1.10. 'ip address' lists this machine's addresses.")
	BadAvailability = reason("bad-availability", "", "invalid Availability", "Use active, pause or drain.")
	BadRole         = reason("bad-role", "", "invalid Role", "Use worker or manager.")
	ManagerStopped  = reason("manager-stopped", "", "this manager has stopped (",
		"'miniswarm doctor' shows this node's state.\n"+
			"Before you repeat a change, check on a working manager whether it was made.")

	// Locks and certificates.
	MalformedUnlockKey = reason("malformed-unlock-key", "", "invalid key string",
		"An unlock key begins with SWMKEY-1-. 'miniswarm unlock-key' on an unlocked manager shows it.")
	WrongUnlockKey = reason("wrong-unlock-key", "", "invalid key provided",
		"'miniswarm unlock-key' on an unlocked manager shows the key.\n"+
			"If the key was rotated while this manager was off, enter the old key.")
	SameRootKey = reason("same-root-key", "", "Cannot update to a cert with an identical key",
		"A new root certificate needs a new key. 'miniswarm ca --rotate' without other flags creates both.")
	RootKeyMismatch = reason("root-key-mismatch", "", "certificate key mismatch",
		"--ca-key must be the private key of the certificate in --ca-cert.")
	RootCertMissing = reason("root-cert-missing", "", "the signing CA cert must also be provided",
		"Add --ca-cert with the certificate of that key.")
	BadRootCert = reason("bad-root-cert", "", "error while validating Root CA Certificate",
		"Use a self-signed CA certificate that is valid now.")
	SeveralRootCerts = reason("several-root-certs", "", "cannot contain multiple certificates",
		"Use a file that has only the root certificate.")
	BetweenExternalCAs = reason("between-external-cas", "",
		"rotating from one external CA to a different external CA",
		"First switch to the cluster's own CA with 'miniswarm ca --rotate' (no other flags), then repeat this command.")
	ExternalCAUnusable = reason("external-ca-unusable", "",
		"there must be at least one valid, reachable external CA",
		"For what --external-ca needs, see docs/certificates.md, External CA.")

	// Services.
	ServiceNameTaken = reason("service-name-taken", "", "name conflicts with an existing object: service",
		"Choose another name, or change that service with 'miniswarm service update'.")
	ModeChange = reason("mode-change", FieldMode, "service mode change is not allowed",
		"Remove the service with 'miniswarm service rm', then create it in the new mode.")
	NoPreviousSpec = reason("no-previous-spec", "", "does not have a previous spec",
		"There is nothing to roll back to: the service was never updated, or was already rolled back automatically.")
	JobWithUpdateConfig = reason("job-with-update-config", FieldUpdateConfig,
		"Jobs may not have an update config",
		"Leave out the --update-* flags (deploy.update_config in a Compose file).")
	BadFailureAction = reason("bad-failure-action", "", "unrecognized update failure action",
		"Use pause, continue or rollback.")
	BadUpdateOrder = reason("bad-update-order", "", "unrecognized update order",
		"Use stop-first or start-first.")
	BadRestartCondition = reason("bad-restart-condition", FieldRestartPolicy, "invalid RestartCondition",
		"Use none, on-failure or any.")
	BadEndpointMode = reason("bad-endpoint-mode", FieldEndpointMode, "invalid resolution mode",
		"The endpoint mode must be vip or dnsrr.")
	BadImage = reason("bad-image", FieldImage, "is not a valid repository/tag",
		"Write the image as [REGISTRY/]NAME[:TAG], with the name in lowercase.")
	ImageNotStored = reason("image-not-kept", FieldImage, "the cluster keeps no image",
		"'miniswarm image ls' lists the images that it has; 'miniswarm image push' adds one.")
	WrongPlatform = reasonLike("wrong-platform", FieldImage, `but the service's nodes are (\S+)$`,
		"Build it with 'docker build --platform ${1}', and push it again.")
	NoRoomForImage = reason("no-room-for-image", "", "stay free for the cluster's own data",
		"Free space on that manager's disk, or remove images with 'miniswarm image rm'.")
	MemoryTooSmall = reason("memory-too-small", FieldResources, "Must be at least 4MiB",
		"A number without a unit means bytes. For 512 MiB, write 512M.")
	DuplicateMount = reason("duplicate-mount", FieldMounts, "duplicate mount point",
		"Give each mount its own target.")
	DuplicateTarget = reason("duplicate-target", "", "have a conflicting target",
		"Give each secret and config its own target.")
	ConstraintWithoutOperator = reason("constraint-without-operator", FieldConstraints,
		"constraint expected one operator from",
		"Examples: --constraint node.labels.zone==a, --constraint node.hostname!=vm2.")
	BadConstraint = reason("bad-constraint", FieldConstraints, "' is invalid",
		"Write a constraint as KEY==VALUE or KEY!=VALUE, as in node.labels.zone==a.\n"+
			"KEY has only letters, digits, dots, - and _. VALUE cannot be empty or contain quotes, commas or = ! < >.")
	BadMountType = reason("bad-mount-type", FieldMounts, "invalid MountType",
		"Use type=volume, type=bind or type=tmpfs.")
	BadMountPropagation = reason("bad-mount-propagation", FieldMounts, "invalid MountPropagation",
		"Use rprivate, private, rshared, shared, rslave or slave.")
	NegativeTail = reason("negative-tail", "", "negative tail values not supported",
		"Examples: --tail 100, --tail all.")
	TaskWithoutLogs = reason("task-without-logs", "", "logs only supported on container tasks",
		"That task only connects a container to a network. Run 'docker logs' for that container on its node.")
	NoSuchExec = reason("no-such-exec", "", "No such exec instance",
		"The container for the command has probably stopped or been replaced. Try again.")
	EmptyStack = reason("empty-stack", "", "nothing found in stack",
		"'miniswarm stack ls' lists the stacks.")

	// Domains.
	DomainInUse = reasonLike("domain-in-use", FieldLabels, `the domain (\S+) belongs to service (\S+)`,
		"Use another name or path, or free this one: 'miniswarm service update --domain-rm ${1} ${2}'.")
	DomainUnservable = reason("domain-unservable", FieldLabels, " cannot have a domain, because ", "")
	PortOfDomains    = reason("port-of-domains", FieldPorts, "cannot be published beside a domain",
		"Serve this service by a domain (--domain NAME:PORT) in place of the port, or publish another port.")
	ProxyPortPublished = reason("proxy-port-published", FieldLabels, "of every node, but service ",
		"First replace that service's ports 80 and 443 with a domain of its own.\n"+
			"If it is a reverse proxy for other sites, remove it instead, and give each site a domain.")
	ProxyPortTaken = reason("proxy-port-taken", FieldLabels, "of every node, but on ",
		"Stop that program, or move it to another port.")

	// Ports and networks.
	PortInUse = reason("port-in-use", FieldPorts, "is already in use by service",
		"Publish another port, or free this one: 'miniswarm service update --publish-rm TARGET_PORT SERVICE'.\n"+
			"TARGET_PORT is the container's port, as in 80 or 53/udp; 'miniswarm service ls' shows it after the arrow.")
	DuplicatePort = reason("duplicate-port", FieldPorts, "duplicate published ports provided",
		"Publish each port only once per protocol.")
	IngressPortWithDNSRR = reason("ingress-port-with-dnsrr", FieldPorts, "can't be used with dnsrr mode",
		"Publish the port with mode=host, or use the endpoint mode vip.")
	AttachedToIngress = reason("attached-to-ingress", FieldNetworks,
		"Service cannot be explicitly attached to the ingress network",
		"Leave that network out. Published ports use it automatically.")
	NoIngress = reason("no-ingress", "", "but no ingress network is present",
		"Published ports need it. Run 'miniswarm network create -d overlay --ingress ingress'.")
	IngressInUse = reason("ingress-in-use", "", "ingress network cannot be removed because",
		"Close that service's ports first: 'miniswarm service update --publish-rm TARGET_PORT SERVICE'.\n"+
			"TARGET_PORT is the container's port, as in 80 or 53/udp.")
	SecondIngress = reason("second-ingress", "", ") is already present",
		"A cluster has one ingress network. To replace it, run 'miniswarm network rm' for it first.")
	NetworkUsedByService = reasonLike("network-used-by-service", "", `(\S+) is in use by service (\w+)`,
		"Run 'miniswarm service update --network-rm NETWORK SERVICE' first, or remove that service.")
	NetworkUsedByTask = reason("network-used-by-task", "", "is in use by task",
		"Try again when that task has stopped. If it is a container from 'docker run', stop or disconnect it.")
	BadSubnet = reason("bad-subnet", FieldIPAM, "ipam configuration: invalid subnet",
		"Write the subnet as in 10.20.0.0/24.")
	BadIPRange = reason("bad-ip-range", FieldIPAM, "ipam configuration: invalid range",
		"Write the range as a part of the subnet, as in 10.20.0.128/25.")
	BadGateway = reason("bad-gateway", FieldIPAM, "ipam configuration: invalid gateway",
		"Use an address in the subnet, as in 10.20.0.1.")
	PredefinedNetwork = reason("predefined-network", "", "operation is not permitted on predefined",
		"That name is reserved for a built-in network. Choose another.")
	AttachableIngress = reason("attachable-ingress", "", "ingress network cannot be attachable",
		"Leave out --attachable.")
	LocalIngress = reason("local-ingress", "", "Ingress network can only be global scope",
		"Use --driver overlay, and leave out --scope.")
	NetworkScope  = reason("network-scope", "", "cannot downgrade network scope", "Leave out --scope.")
	NetworkDriver = reason("network-driver", "", "of type NetworkDriver is not supported",
		"Use the driver overlay.")
	SubnetOverlaps = reason("subnet-overlaps", FieldIPAM, "overlaps with network",
		"Choose another subnet, or leave it out to get a free one.\n"+
			"If you no longer need the other network, remove it with 'miniswarm network rm NETWORK'.")
	IPAMDriver = reason("ipam-driver", FieldIPAM, "error during lookup of plugin",
		"Only the default IPAM driver is supported. Leave the IPAM driver out.")
	BadSubnetSize = reason("bad-subnet-size", "", "subnet size is out of range",
		"--default-addr-pool-mask-length must be 29 or less.")
	PoolTooSmall = reason("pool-too-small", "", "Subnet size is too small for pool",
		"Use a larger pool, or raise --default-addr-pool-mask-length.")
	BadPool = reason("bad-pool", "", "not a network in CIDR form",
		"Give the first address of the network, as in --default-addr-pool 10.20.0.0/16.")

	// Any kind of object.
	ObjectInUse = reason("object-in-use", "", "is in use by the following",
		"Run 'miniswarm service update' with --secret-rm or --config-rm for each of these services first.")
	CertificateInUse = reason("certificate-in-use", "", "as the certificate of domains",
		"For each service that has it as a certificate, run 'miniswarm service update --domain-certificate \"\" SERVICE'\n"+
			"first, or name the secrets that stay. If replicas get the secret too, --secret-rm takes it from them.")
	RuleInUse = reason("rule-in-use", "", "is in use by a rule for the domains",
		"Run 'miniswarm service update' with --domain-password or --domain-unavailable-page for each of these\n"+
			"services first. Name another one, or \"\" to remove the rule.")
	BadName = reason("bad-name", "", "name must be valid as a DNS name component",
		"Use up to 63 letters, digits, - and _, with a letter or digit at both ends.")
	Ambiguous = reason("ambiguous", "", "matches found)",
		"Use an ID that matches only one object; the 'ls' and 'ps' commands list the candidates.")
	BadSecretReference = reason("bad-secret-reference", FieldSecrets, "malformed secret reference",
		"Give each secret of the service a source and a target that are not empty.")
	BadConfigReference = reason("bad-config-reference", FieldConfigs, "malformed config reference",
		"Give each config of the service a source and a target that are not empty.")
	OutOfSequence = reason("out-of-sequence", "", "update out of sequence",
		"Another change to the same object came first, so this one was not made. Try again.")
	BadTypeFilter = reason("bad-type-filter", "", "invalid filter: 'type'=",
		"Use type=builtin or type=custom.")
	BadRoleFilter       = reason("bad-role-filter", "", "Invalid role filter", "Use worker or manager.")
	BadMembershipFilter = reason("bad-membership-filter", "", "Invalid membership filter",
		"Use accepted or pending.")
	BadStateFilter = reason("bad-state-filter", "", "Invalid desired-state filter",
		"The usual values are running and shutdown.")

	// Commands act on these, and word their own advice.
	NoSuchRoute     = reasonLike("no-such-route", "", `page not found$`, "")
	KeyMayNot       = reason("key-may-not", "", "is refused at", "")
	Overtaken       = reasonLike("overtaken", "", `was overtaken by release|has ended this deployment`, "")
	NotFound        = reasonLike("not-found", "", `not found$`, "")
	NameTaken       = reason("name-taken", "", "already exists", "")
	ManagersTimeout = reasonLike("managers-timeout", "", `the managers did not answer in time(?: \((.*)\))?`, "")
	NameTooLong     = reason("name-too-long", "", "name must be 63 characters or fewer", "")
	OnlyLabels      = reason("only-labels", "", "only updates to Labels are allowed", "")
	UnknownNetwork  = reasonLike("unknown-network", "", `^network (\S+) not found$`, "")

	// Special cases of the reasons above.
	JoinerRemoved = reasonLike("joiner-removed", "", `join the cluster: .*node ID was removed from swarm`,
		"The machine that is joining was removed from this cluster earlier.\n"+
			"On that machine, run 'miniswarm leave --force', then 'miniswarm join' again.")
	NewRootWithoutKey = reasonLike("new-root-without-key", "",
		`external CA corresponding to the desired CA certificate$`,
		"To sign with that root, the cluster needs its private key: add --ca-key to 'miniswarm ca --rotate'.\n"+
			"If an external CA keeps the key, add --external-ca instead; see docs/certificates.md.")
	RootWithoutKey = reasonLike("root-without-key", "",
		`external CA corresponding to the current CA certificate$`,
		"The managers do not have the root key, so only the external CA can sign certificates.\n"+
			"First switch to the cluster's own CA with 'miniswarm ca --rotate', then repeat this command.")
	HostPortInUse = reasonLike("host-port-in-use", FieldPorts,
		`port '(\d+)' is already in use by service '([^']+)' \S+ as a host-published port`,
		"Publish another port, or free ${1}: 'miniswarm service update --publish-rm target=PORT,mode=host ${2}'.\n"+
			"PORT is the TargetPort for ${1} in 'miniswarm service inspect ${2}'. For UDP, add protocol=udp.")
)
