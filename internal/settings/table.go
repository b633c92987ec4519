package settings

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// Settings of the cluster for which Docker has a field. The defaults are Swarm's, except for the faster heartbeat.
var (
	Autolock = add(Setting{
		Name: "autolock", Scope: Cluster, Type: Bool, Default: "false",
		Field: func(c *swarm.ClusterInfo) any { return &c.Spec.EncryptionConfig.AutoLockManagers },
		Help:  "Require an unlock key when a manager restarts; enter it with 'miniswarm unlock'",
	})
	CertExpiry = add(Setting{
		Name: "cert-expiry", Scope: Cluster, Type: Duration, Default: "2160h", Limit: "use at least 1h",
		Field: func(c *swarm.ClusterInfo) any { return &c.Spec.CAConfig.NodeCertExpiry },
		Help:  "Validity period for node certificates, such as 720h",
	})
	DataPathPort = add(Setting{
		Name: "data-path-port", Scope: Cluster, Type: Uint, Default: "4789", When: AtCreation,
		Limit: "use a port from 1024 to 49151",
		Field: func(c *swarm.ClusterInfo) any { return &c.DataPathPort },
		Help:  "UDP port for traffic between containers on different nodes",
	})
	AddressPool = add(Setting{
		Name: "default-addr-pool", Scope: Cluster, Type: List, Default: "10.0.0.0/8", When: AtCreation,
		Field: func(c *swarm.ClusterInfo) any { return &c.DefaultAddrPool },
		Help:  "Address ranges for the cluster's networks, in CIDR notation",
	})
	SubnetSize = add(Setting{
		Name: "default-addr-pool-mask-length", Scope: Cluster, Type: Uint, Default: "24", When: AtCreation,
		Limit: "use a prefix length of at most 29",
		Field: func(c *swarm.ClusterInfo) any { return &c.SubnetSize },
		Help:  "Size of each network, as a prefix length: 24 means /24",
	})
	Heartbeat = add(Setting{
		Name: "dispatcher-heartbeat", Scope: Cluster, Type: Duration, Default: "1s", Limit: "use at least 100ms",
		Field: func(c *swarm.ClusterInfo) any { return &c.Spec.Dispatcher.HeartbeatPeriod },
		Help: "Heartbeat period; an unreachable node is marked Down after three periods, later in a " +
			"large or overloaded cluster",
	})
	MaxSnapshots = add(Setting{
		Name: "max-snapshots", Scope: Cluster, Type: Uint, Default: "0",
		Field: func(c *swarm.ClusterInfo) any { return &c.Spec.Raft.KeepOldSnapshots },
		Help:  "Number of old Raft snapshots to retain",
	})
	SnapshotInterval = add(Setting{
		Name: "snapshot-interval", Scope: Cluster, Type: Uint, Default: "10000",
		Field: func(c *swarm.ClusterInfo) any { return &c.Spec.Raft.SnapshotInterval },
		Help:  "Number of log entries between Raft snapshots",
	})
	TaskHistory = add(Setting{
		Name: "task-history-limit", Scope: Cluster, Type: Int, Default: "5",
		Field: func(c *swarm.ClusterInfo) any { return &c.Spec.Orchestration.TaskHistoryRetentionLimit },
		Help:  "Tasks to keep per replica, including the current one; -1 keeps all",
	})
)

// Settings of the cluster that miniswarm adds.
var (
	Encrypt = add(Setting{
		Name: "encrypt", Scope: Cluster, Label: cluster.LabelEncrypt, Type: Bool, When: AtCreation,
		Help:  "Encrypt container traffic between all nodes (default: only if one has a public address)",
		Check: checkExactly(cluster.LabelEncrypt, "true", "false"),
	})
	KeyRotation = add(Setting{
		Name: "rotate-network-keys", Scope: Cluster, Label: cluster.LabelKeyRotation, Type: Bool, When: AtUpdate,
		Help:  "Rotate the WireGuard keys of all nodes now",
		Check: func(string) error { return nil }, // any change of the label is a request
		FromFlag: func(value string, now time.Time) (string, error) {
			if value != "true" {
				return "", nil
			}
			return now.UTC().Format(time.RFC3339Nano), nil
		},
	})
	Rebalance = add(Setting{
		Name: "rebalance", Scope: Cluster, Label: cluster.LabelRebalance, When: AtUpdate,
		Type: Choice, Choices: []string{"auto", "off"}, Default: "off",
		Help:    `Rebalance replicas after node changes: "auto" or "off"`,
		Invalid: "invalid rebalance mode %q: use auto or off",
	})
	RebalanceAfter = add(Setting{
		Name: "rebalance-after", Scope: Cluster, Label: cluster.LabelRebalanceAfter, When: AtUpdate,
		Type: Duration, Default: "5m", Limit: "use at least 1s",
		Help: "How long nodes must stay unchanged before an automatic rebalance (5m in a new cluster)",
		Check: func(value string) error {
			if quiet, err := time.ParseDuration(value); err != nil || quiet < time.Second {
				return fmt.Errorf("invalid --rebalance-after %q: use a duration of at least 1s, such as 5m "+
					"(--rebalance off turns automatic rebalancing off)", value)
			}
			return nil
		},
	})
	KeepLogs = add(Setting{
		Name: "keep-logs", Scope: Cluster, Label: "miniswarm.keep-logs", Type: Text, Default: "7d,1GiB",
		Help:  `Log retention for removed tasks, by age and size per node, such as "30d,5GiB"; or "off"`,
		Check: checkedBy("miniswarm.keep-logs", parseLogLimits),
	})
	BackupEvery = add(Setting{
		Name: "backup-every", Scope: Cluster, Label: "miniswarm.backup.every", Type: Text, When: AtUpdate,
		Help:  `Report a problem if 'backup --all' does not succeed this often, such as 24h; or "off"`,
		Check: checkedBy("miniswarm.backup.every", parseBackupPeriod), FromFlag: orOff(parseBackupPeriod),
	})
	Strategy = add(Setting{
		Name: "strategy", Scope: Cluster, Label: "miniswarm.strategy",
		Type: Choice, Choices: []string{"spread", "even", "pack"}, Default: "spread",
		Help:    `Placement strategy: "spread" over the nodes as in Swarm, strictly "even", or "pack" onto few`,
		Invalid: "unknown strategy %q: use spread, even or pack",
	})
)

// Settings of the cluster for domains.
var (
	ACMEEmail = add(Setting{
		Name: "acme-email", Scope: Cluster, Label: "miniswarm.acme.email", Type: Text,
		Help:  `Request ACME certificates for domains with this contact email, and accept the CA's terms; or "off"`,
		Check: checkedBy("miniswarm.acme.email", parseEmail), FromFlag: orOff(parseEmail),
	})
	ACMEDirectory = add(Setting{
		Name: "acme-directory", Scope: Cluster, Label: "miniswarm.acme.directory", Type: Text,
		Default: "https://acme-v02.api.letsencrypt.org/directory",
		Help:    "URL of the ACME server that issues certificates for domains",
		Check:   checkedBy("miniswarm.acme.directory", parseDirectory), FromFlag: orOff(parseDirectory),
	})
	ACMEDNS = add(Setting{
		Name: "acme-dns", Scope: Cluster, Label: "miniswarm.acme.dns", Type: Text, When: AtUpdate,
		Help:  `Use the DNS challenge with the credentials in a secret: cloudflare:SECRET, rfc2136:SECRET or "off"`,
		Check: checkedBy("miniswarm.acme.dns", parseDNSProvider), FromFlag: orOff(parseDNSProvider),
	})
	ACMERoot = add(Setting{
		Name: "acme-root", Scope: Cluster, Label: "miniswarm.acme.root", Type: PEM,
		Help:  `Root CA certificate file for a private ACME server, or "none"`,
		Check: checkedBy("miniswarm.acme.root", parseRoots), FromFlag: orOff(parseRoots),
	})
	TrustedProxies = add(Setting{
		Name: "trusted-proxies", Scope: Cluster, Label: "miniswarm.trusted-proxies", Type: List,
		Help:  `IP addresses or ranges of upstream proxies trusted to report the client IP; or "none"`,
		Check: checkedBy("miniswarm.trusted-proxies", parseRanges), FromFlag: orOff(parseRanges),
	})
)

// Settings of a node.
var (
	Allow = add(Setting{
		Name: "allow", Scope: Node, Label: cluster.LabelAllow, Type: Text, When: AtUpdate,
		Help: `Let services on this node use "privileged", "devices", "gpus" (comma separated), or "none"; ` +
			"replaces the earlier list",
		Check: func(value string) error {
			if _, err := cluster.ParseAllowance(value); err != nil {
				return fmt.Errorf("label %s: %w", cluster.LabelAllow, err)
			}
			return nil
		},
		FromFlag: func(value string, _ time.Time) (string, error) {
			if strings.EqualFold(value, "none") {
				return "", nil
			}
			allowance, err := cluster.ParseAllowance(strings.ToLower(value))
			if err == nil && allowance == (cluster.Allowance{}) {
				err = errors.New(`the value is empty; use "none" to allow no host access`)
			}
			return allowance.String(), err
		},
	})
)

// Settings of a service. Package jobschedule checks the three of a schedule together.
var (
	Autoscale = add(Setting{
		Name: "autoscale", Scope: Service, Label: cluster.LabelAutoscale, Type: Text,
		Help:  `Autoscale replicas based on load: "min=2,max=12,cpu=0.5" (or connections=50, requests=100), or "off"`,
		Check: checkScalingPolicy, FromFlag: scalingPolicyFromFlag,
	})
	Schedule = add(Setting{
		Name: "schedule", Scope: Service, Label: cluster.LabelSchedule, Type: Text,
		Help: `Run the job on a cron schedule, such as "0 3 * * *"`,
	})
	ScheduleOverlap = add(Setting{
		Name: "schedule-overlap", Scope: Service, Label: cluster.LabelScheduleOverlap,
		Type: Choice, Choices: []string{"skip", "queue", "replace"}, Default: "skip",
		Help:    `If the last run is still active: "skip" the new run, "queue" it, or "replace" the last one`,
		Invalid: "invalid schedule overlap %q: use skip, queue or replace",
	})
	ScheduleTimezone = add(Setting{
		Name: "schedule-timezone", Scope: Service, Label: cluster.LabelScheduleTimezone, Type: Text, Default: "UTC",
		Help: "Time zone of the schedule, such as Europe/Berlin",
	})
	Balance = add(Setting{
		Name: "balance", Scope: Service, Label: cluster.LabelBalance,
		Type: Choice, Choices: []string{"round-robin", "source"}, Default: "round-robin",
		Help: `Load balancing mode: "round-robin", or "source" for sticky sessions by client IP`,
	})
	Alias = add(Setting{
		Name: "alias", Scope: Service, Label: "miniswarm.alias", Type: Text, When: NoFlag,
		Help: "DNS alias for the service on all its networks; changing it does not replace tasks",
		Check: func(value string) error {
			if !hostName.MatchString(value) {
				return fmt.Errorf("label miniswarm.alias has the invalid value %q: use a host name", value)
			}
			return nil
		},
	})
	UpdateReadyTimeout = add(Setting{
		Name: "update-ready-timeout", Scope: Service, Label: "miniswarm.update.ready-timeout", Type: Text, Default: "5m",
		Help: "Readiness timeout: time for a new replica to listen and respond like the old ones, " +
			`such as 10m; or "off"`,
		Check: checkedBy("miniswarm.update.ready-timeout", parseReadyTimeout),
	})
	BackupExclude = add(Setting{
		Name: "backup-exclude", Scope: Service, Label: "miniswarm.backup.exclude", Type: List,
		Help: "Set the volumes to exclude from 'backup --all', such as caches, by name or container path",
	})
	BackupInclude = add(Setting{
		Name: "backup-include", Scope: Service, Label: "miniswarm.backup.include", Type: List, When: NoFlag,
		Help: "Host paths that 'backup --all' saves whatever their location, by host or container path",
	})
	Store = add(Setting{
		Name: "store", Scope: Service, Label: cluster.LabelStore, Type: Text, When: NoFlag,
		Help:  `Name of the replicated store that the service is a member of, or "off"; overrides detection`,
		Check: checkedBy(cluster.LabelStore, parseStore),
	})
	StayWithVolumes = add(Setting{
		Name: "stay-with-volumes", Scope: Service, Label: cluster.LabelStayWithVolumes, Type: Bool, Default: "true",
		Help: "Pin each replica to the node that has its local volumes",
	})
)

// Settings of a service for domains.
var (
	Domain = add(Setting{
		Name: "domain", Scope: Service, Label: cluster.LabelDomain, Type: List,
		Help:  "Set the domains that every node's reverse proxy serves over HTTPS, NAME[/PATH][:PORT]",
		Check: checkedBy(cluster.LabelDomain, domain.Parse), FromFlag: domainsFromFlag,
	})
	DomainCertificate = add(Setting{
		Name: "domain-certificate", Scope: Service, Label: "miniswarm.domain.certificate", Type: List,
		Help: "Set the secrets with custom TLS certificates for the domains, each a PEM chain and key",
	})
	DomainPassword = add(Setting{
		Name: "domain-password", Scope: Service, Label: cluster.LabelDomainPassword, Type: Text,
		Help: "Require basic auth for the domains, using this secret in 'htpasswd -B' format",
	})
	DomainAllow = add(Setting{
		Name: "domain-allow", Scope: Service, Label: cluster.LabelDomainAllow, Type: List,
		Help:  "IP allowlist: serve the domains only to these addresses or ranges",
		Check: checkedBy(cluster.LabelDomainAllow, parseClients),
	})
	DomainRedirect = add(Setting{
		Name: "domain-redirect", Scope: Service, Label: cluster.LabelDomainRedirect, Type: List,
		Help:  "Redirect these names to the first domain, preserving path and query",
		Check: checkedBy(cluster.LabelDomainRedirect, domain.ParseRedirects),
	})
	DomainUnavailablePage = add(Setting{
		Name: "domain-unavailable-page", Scope: Service, Label: cluster.LabelDomainPage, Type: Text,
		Help: "Config with the error page that the domains serve while no replica is available",
	})
	DomainCompress = add(Setting{
		Name: "domain-compress", Scope: Service, Label: cluster.LabelDomainCompress, Type: Bool, Default: "false",
		Help: "Compress the domains' text responses with zstd or gzip",
	})
	DomainHeader = add(Setting{
		Name: "domain-header", Scope: Service, Label: cluster.LabelPrefixDomainHeader + "NAME", Type: List,
		Help:  `Set a response header of the domains, "NAME: VALUE"; "NAME:" removes it, and "" resets all headers`,
		Limit: "use one line of text",
	})
	DomainStripPrefix = add(Setting{
		Name: "domain-strip-prefix", Scope: Service, Label: cluster.LabelDomainStripPrefix, Type: Bool, Default: "false",
		Help: "Remove the domain's path from requests, and send it in X-Forwarded-Prefix",
	})
	DomainLog = add(Setting{
		Name: "domain-log", Scope: Service, Label: cluster.LabelDomainLog, Type: Bool, Default: "false",
		Help: "Enable the HTTP access log for 'miniswarm domain logs'",
	})
	UpdateMaxErrorRate = add(Setting{
		Name: "update-max-error-rate", Scope: Service, Label: "miniswarm.update.max-error-rate", Type: Text,
		Help:  `Fail an update if new replicas raise the domains' HTTP error rate by this much (default 50%), or "off"`,
		Check: checkedBy("miniswarm.update.max-error-rate", parseErrorRate), FromFlag: orOff(parseErrorRate),
	})
)

// Settings of a service's containers.
var (
	Devices = add(Setting{
		Name: "device", Scope: Container, Label: cluster.LabelDevices, Type: List,
		Help:  "Set the devices, PATH[:PATH-IN-CONTAINER[:rwm]] (needs 'node update --allow devices')",
		Check: checkExtra(cluster.LabelDevices),
	})
	GPUs = add(Setting{
		Name: "gpus", Scope: Container, Label: cluster.LabelGPUs, Type: Text,
		Help:  `Set the GPUs: "all", a count, or comma-separated IDs (needs 'node update --allow gpus')`,
		Check: checkExtra(cluster.LabelGPUs),
	})
	Privileged = add(Setting{
		Name: "privileged", Scope: Container, Label: cluster.LabelPrivileged, Type: Bool, Default: "false",
		Help:     "Run privileged containers (needs 'node update --allow privileged')",
		Check:    checkExtra(cluster.LabelPrivileged),
		FromFlag: onlyIfTrue,
	})
	Socket = add(Setting{
		Name: "socket", Scope: Container, Label: cluster.LabelSocket, When: NoFlag,
		Type: Choice, Choices: []string{cluster.SocketCluster, cluster.SocketEngine, cluster.SocketDiscover},
		Default: cluster.SocketCluster,
		Help: "What a mount of /var/run/docker.sock exposes: the cluster, the node's Docker Engine, or only the " +
			"lists that Traefik and Prometheus read",
	})
)

var hostName = regexp.MustCompile(`^[\w-]{1,63}(\.[\w-]{1,63})*$`)

// checkExactly is for a label that nodes compare letter by letter, so that "True" would have no effect.
func checkExactly(label string, values ...string) func(string) error {
	return func(value string) error {
		if !slices.Contains(values, value) {
			return fmt.Errorf("label %s has the invalid value %q: use %s", label, value, strings.Join(values, " or "))
		}
		return nil
	}
}

func onlyIfTrue(value string, _ time.Time) (string, error) {
	if on, _ := strconv.ParseBool(value); on { // the flag's parser has checked the value
		return "true", nil
	}
	return "", nil
}

func checkExtra(label string) func(string) error {
	return func(value string) error {
		_, err := cluster.ParseExtras(map[string]string{label: value})
		return err
	}
}
