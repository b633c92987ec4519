package node

import (
	"cmp"
	"fmt"
	"io"
	"net/netip"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/network/hostrange"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// Defaults of what users cannot set with miniswarm's commands, as in Swarm. Package settings has the others.
const (
	defaultSlowFollowers = 500
	defaultHeartbeatTick = 1
	defaultElectionTick  = 10
	meshKeySize          = 32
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
	n.Spec.Availability = cmp.Or(n.Spec.Availability, swarm.NodeAvailabilityActive)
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
		FeatureLevel: cluster.CurrentFeatureLevel, PastLevel2: true,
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
	c.Spec = nc.req.Spec
	c.Spec.EncryptionConfig.AutoLockManagers = nc.req.AutoLockManagers
	c.TLSInfo, c.LastForcedRotation = root.TLSInfo(), c.Spec.CAConfig.ForceRotate
	c.DefaultAddrPool, c.SubnetSize, c.DataPathPort = nc.req.DefaultAddrPool, nc.req.SubnetSize, nc.req.DataPathPort
	return c, fillDefaults(&c.ClusterInfo)
}

// fillDefaults sets what the caller of init left zero.
func fillDefaults(c *swarm.ClusterInfo) error {
	s := &c.Spec
	s.Name = cluster.ClusterName
	if s.Labels == nil {
		s.Labels = map[string]string{}
	}
	s.Raft.LogEntriesForSlowFollowers = cmp.Or(s.Raft.LogEntriesForSlowFollowers, defaultSlowFollowers)
	s.Raft.HeartbeatTick = cmp.Or(s.Raft.HeartbeatTick, defaultHeartbeatTick)
	s.Raft.ElectionTick = cmp.Or(s.Raft.ElectionTick, defaultElectionTick)
	return settings.FillDefaults(c)
}

// checkInit refuses settings that a new cluster cannot have, in Docker's words.
func checkInit(req *swarm.InitRequest) error {
	if err := checkPools(req.DefaultAddrPool, req.SubnetSize); err != nil {
		return err
	}
	if p := req.DataPathPort; p != 0 && (p < 1024 || p > 49151) {
		return apierror.BadRequest("Datapath port number is not in valid range (1024-49151) : %d", p)
	}
	if v := req.Spec.CAConfig.NodeCertExpiry; v != 0 {
		if err := identity.CheckValidity(v); err != nil {
			return apierror.BadRequest("%v", err)
		}
	}
	if err := settings.Validate(settings.Cluster, req.Spec.Labels); err != nil {
		return apierror.InvalidSetting.Mark(apierror.BadRequest("%v", err))
	}
	if settings.ACMEDNS.Text(req.Spec.Labels) != "" {
		return apierror.BadRequest("a new cluster has no secret for --acme-dns yet: set it with 'miniswarm update'")
	}
	if err := identity.CheckExternalCAs(req.Spec.CAConfig.ExternalCAs); err != nil {
		return apierror.BadRequest("%v", err)
	}
	return nil
}

// checkPools refuses address pools that cannot be divided into subnets.
func checkPools(pools []string, size uint32) error {
	size = cmp.Or(size, uint32(settings.SubnetSize.Int(nil)))
	if size > 29 {
		return apierror.BadSubnetSize.Mark(apierror.BadRequest("subnet size is out of range: %d", size))
	}
	for _, p := range pools {
		prefix, err := netip.ParsePrefix(p)
		if err != nil || prefix.Addr() != prefix.Masked().Addr() {
			return apierror.BadPool.Mark(apierror.BadRequest("invalid base pool %q: not a network in CIDR form", p))
		}
		if uint32(prefix.Bits()) > size {
			return apierror.PoolTooSmall.Mark(
				apierror.BadRequest("invalid CIDR: %q. Subnet size is too small for pool: %d", p, size))
		}
	}
	return nil
}
