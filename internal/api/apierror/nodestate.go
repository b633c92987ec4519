package apierror

// Docker's own texts for requests that the state of the node forbids (swarm-semantics, 10.4). Stock tools read them.
const (
	NotInSwarm     = "This node is not part of a swarm"
	AlreadyInSwarm = `This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join ` +
		`another one.`
	NeverInSwarm = `This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this ` +
		`node to swarm and try again.`
	IsWorker = "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please " +
		"run this command on a manager node or promote the current node to a manager."
	IsLocked = `Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" ` +
		`to unlock it.`
	NotReady = "This node is not a swarm manager. Manager is being prepared or has trouble connecting to the cluster."
)

// The refusals of a node that cannot manage the cluster.
var (
	ErrIsWorker = OnWorker.Mark(Unavailable(IsWorker))
	ErrNotReady = ManagerNotReady.Mark(Unavailable(NotReady))
)
