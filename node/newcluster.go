package node

import (
	"fmt"
	"io"
	"net/netip"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/hostrange"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/httperr"
)

// Defaults of a new cluster. Those that users can see are Swarm's; heartbeats and ticks are faster.
const (
	defaultTaskHistory      = 5
	defaultSnapshotInterval = 10000
	defaultSlowFollowers    = 500
	defaultHeartbeatTick    = 1
	defaultElectionTick     = 10
	defaultHeartbeat        = time.Second
	defaultCertExpiry       = 90 * 24 * time.Hour
	defaultSubnetSize       = 24
	defaultDataPathPort     = 4789
	defaultPool             = "10.0.0.0/8"
	meshKeySize             = 32
)

// newCluster is what init decides about a cluster.
type newCluster struct {
	clusterID, nodeID string
	ca                *identity.CA
	unlock            identity.UnlockKey // nil without autolock
	req               swarm.InitRequest
	dataAddr          string
	ranges            []hostrange.Range
	ids               cluster.IDs
	random            io.Reader
	now               time.Time
}

// firstObjects returns the transaction that creates the cluster object, this node and the ingress network.
// configureCA may change the cluster's CA.
func (nc *newCluster) firstObjects(configureCA func(*cluster.Cluster) (*cluster.Cluster, error)) (*cluster.Txn, error) {
	c, err := nc.clusterObject()
	if err != nil {
		return nil, err
	}
	if c, err = configureCA(c); err != nil {
		return nil, err
	}

	n := &cluster.Node{Role: swarm.NodeRoleManager, DataAddr: nc.dataAddr}
	n.ID = nc.nodeID
	n.Description = hostrange.With(n.Description, nc.ranges) // ingress gets its subnet before the agent reports
	n.Spec.Role, n.Spec.Availability = swarm.NodeRoleManager, nc.req.Availability
	n.Spec.Labels = map[string]string{}
	if n.Spec.Availability == "" {
		n.Spec.Availability = swarm.NodeAvailabilityActive
	}
	n.Status = swarm.NodeStatus{State: swarm.NodeStateUnknown, Addr: nc.dataAddr}

	ingress := &cluster.Network{}
	ingress.ID = nc.ids.Next()
	ingress.Spec.Name, ingress.Spec.Ingress, ingress.Spec.Labels = "ingress", true, map[string]string{}
	ingress.Spec.DriverConfiguration = &swarm.Driver{Name: "overlay"}
	ingress.Spec.Scope = "swarm"

	changes := []cluster.Change{cluster.CreateOf(c), cluster.CreateOf(n), cluster.CreateOf(ingress)}
	return &cluster.Txn{Time: nc.now, Changes: changes}, nil
}

func (nc *newCluster) clusterObject() (*cluster.Cluster, error) {
	keyPEM, err := nc.ca.KeyPEM()
	if err != nil {
		return nil, err
	}
	root := nc.ca.Root()
	tokens, err := identity.NewJoinTokens(root.PEM(), nc.random)
	if err != nil {
		return nil, err
	}
	c := &cluster.Cluster{
		RootCA:     root.PEM(),
		RootCAKey:  keyPEM,
		JoinTokens: tokens,
		MeshKey:    make([]byte, meshKeySize),
		UnlockKeys: nc.unlock,
	}
	if _, err := io.ReadFull(nc.random, c.MeshKey); err != nil {
		return nil, fmt.Errorf("cannot get random bytes from this machine for the key of the routing mesh: %w; "+
			"try again, and see 'dmesg' if that fails too", err)
	}
	c.ID = nc.clusterID
	c.Spec = withDefaults(nc.req.Spec)
	c.Spec.EncryptionConfig.AutoLockManagers = nc.req.AutoLockManagers
	c.TLSInfo, c.LastForcedRotation = root.TLSInfo(), c.Spec.CAConfig.ForceRotate
	c.DefaultAddrPool, c.SubnetSize, c.DataPathPort = nc.req.DefaultAddrPool, nc.req.SubnetSize, nc.req.DataPathPort
	if len(c.DefaultAddrPool) == 0 {
		c.DefaultAddrPool = []string{defaultPool}
	}
	if c.SubnetSize == 0 {
		c.SubnetSize = defaultSubnetSize
	}
	if c.DataPathPort == 0 {
		c.DataPathPort = defaultDataPathPort
	}
	return c, nil
}

// withDefaults sets what the caller of init left zero.
func withDefaults(s swarm.Spec) swarm.Spec {
	s.Name = cluster.ClusterName
	if s.Labels == nil {
		s.Labels = map[string]string{}
	}
	if s.Orchestration.TaskHistoryRetentionLimit == nil {
		limit := int64(defaultTaskHistory)
		s.Orchestration.TaskHistoryRetentionLimit = &limit
	}
	if s.Raft.SnapshotInterval == 0 {
		s.Raft.SnapshotInterval = defaultSnapshotInterval
	}
	if s.Raft.KeepOldSnapshots == nil {
		s.Raft.KeepOldSnapshots = new(uint64)
	}
	if s.Raft.LogEntriesForSlowFollowers == 0 {
		s.Raft.LogEntriesForSlowFollowers = defaultSlowFollowers
	}
	if s.Raft.HeartbeatTick == 0 {
		s.Raft.HeartbeatTick = defaultHeartbeatTick
	}
	if s.Raft.ElectionTick == 0 {
		s.Raft.ElectionTick = defaultElectionTick
	}
	if s.Dispatcher.HeartbeatPeriod == 0 {
		s.Dispatcher.HeartbeatPeriod = defaultHeartbeat
	}
	if s.CAConfig.NodeCertExpiry == 0 {
		s.CAConfig.NodeCertExpiry = defaultCertExpiry
	}
	return s
}

// checkInit refuses settings that a new cluster cannot have, in Docker's words.
func checkInit(req *swarm.InitRequest) error {
	if err := checkPools(req.DefaultAddrPool, req.SubnetSize); err != nil {
		return err
	}
	if p := req.DataPathPort; p != 0 && (p < 1024 || p > 49151) {
		return httperr.BadRequest("Datapath port number is not in valid range (1024-49151) : %d", p)
	}
	if v := req.Spec.CAConfig.NodeCertExpiry; v != 0 {
		if err := identity.CheckValidity(v); err != nil {
			return httperr.BadRequest("%v", err)
		}
	}
	if err := identity.CheckExternalCAs(req.Spec.CAConfig.ExternalCAs); err != nil {
		return httperr.BadRequest("%v", err)
	}
	return nil
}

// checkPools refuses address pools that cannot be divided into subnets.
func checkPools(pools []string, size uint32) error {
	if size == 0 {
		size = defaultSubnetSize
	}
	if size > 29 {
		return httperr.BadRequest("subnet size is out of range: %d", size)
	}
	for _, p := range pools {
		prefix, err := netip.ParsePrefix(p)
		if err != nil || prefix.Addr() != prefix.Masked().Addr() {
			return httperr.BadRequest("invalid base pool %q: not a network in CIDR form", p)
		}
		if uint32(prefix.Bits()) > size {
			return httperr.BadRequest("invalid CIDR: %q. Subnet size is too small for pool: %d", p, size)
		}
	}
	return nil
}
