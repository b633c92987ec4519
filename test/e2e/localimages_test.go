package e2e

import (
	"regexp"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Users learn of "image push" when they need it, and a pushed image hides no other one.
func TestLocalPushedAndRegistryImages(t *testing.T) {
	c := ownCluster(t, "localimages", lab.Options{Nodes: 2, Cluster: true})
	name := c.Registry() + "/local:1"
	docker := func(args ...string) { c.runOn(t, "vm1", append([]string{"docker"}, args...)...) }
	docker("pull", c.witness+":1")
	docker("pull", c.witness+":2")
	docker("tag", c.witness+":1", name)
	deploy := "stack deploy app -c " + writeFile(t, "compose.yml",
		"services: {web: {image: "+name+", deploy: {placement: {constraints: [node.hostname==vm1]}}}}")

	const onlySome, push = "only some nodes have image", "miniswarm image push"
	c.exits(t, 0, deploy, onlySome, push)
	c.exits(t, 0, "service create --detach --name web --constraint node.hostname==vm2 "+name, onlySome, push)
	c.exits(t, 0, "service scale --detach web=2", onlySome, push)
	c.untilPrinted(t, "doctor", `(?s)No such image.*miniswarm\s+image\s+push`)
	c.typed(t, "image push "+name)
	expectNone(t, c.exits(t, 0, "service update web --image "+name), onlySome)
	c.exits(t, 0, deploy)

	// The registry gets another image of that name.
	docker("tag", c.witness+":2", name)
	docker("push", name)
	ways := []string{"miniswarm image rm " + name, "write the image as miniswarm.internal/"}
	c.exits(t, 1, deploy, append(ways, "compose.yml:1: services.web.image")...)
	c.exits(t, 1, "service update --dry-run web --image "+name, ways...)
	c.exits(t, 1, "service create --name other "+name, ways...)
	refusal := c.exits(t, 1, "service update web --image "+name, ways...)
	own := regexp.MustCompile(`miniswarm\.internal/\S+`).FindString(refusal)
	c.exits(t, 0, "service scale web=1")
	c.exits(t, 0, "service update web --image "+own)

	// Both have the same image now, although its manifests may differ.
	c.typed(t, "image push "+name)
	c.exits(t, 0, deploy)
}
