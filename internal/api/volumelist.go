package api

// The routes that show and remove the volumes of all nodes.
const (
	Volumes      Route = "GET /miniswarm/volumes"                // volumelist.List
	RemoveVolume Route = "POST /miniswarm/volumes/{name}/remove" // volumelist.RemoveRequest; volumelist.RemoveAnswer
)

// The values of the parameter "ask" of [Volumes]. Without it, the answer has only what the nodes have reported.
const (
	AskDisks = "disks" // the nodes add free space, containers, labels and their latest sizes
	AskSizes = "sizes" // they also measure the volumes
)
