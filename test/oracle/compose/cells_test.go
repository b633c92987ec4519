package compose

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// hostRoot has the absolute directories. The hosts of a lab share the machine's files, but each has its own /etc.
const hostRoot = "/etc/oracle"

// dataClass decides what must happen to a replica when its node is unavailable.
type dataClass int

const (
	noData     dataClass = iota // it fails over
	perReplica                  // a single replica waits; one of several fails over, and leaves it behind
	declared                    // it waits
)

// mountKind is a row of the matrix. In its strings, CELL stands for the name of the cell.
type mountKind struct {
	name string
	data dataClass
	// mount is the entry in the service's volumes, and volume the definition in the file's.
	mount, volume string
	// image is a key of images, "plain" by default.
	image string
	// mode is the probe's, "write" by default.
	mode string
	// file is a file of the project. Each release rewrites it, unless it is a database.
	file       string
	isDatabase bool
	// splits is set if a further replica would lack the data of a single one.
	splits bool
	// onOneNode and onEveryNode are scripts that run before the first deployment.
	onOneNode, onEveryNode string
}

// images has the last instruction of each image's Dockerfile.
var images = map[string]string{"plain": "", "volume": "VOLUME /mount", "files": "COPY content /mount/"}

const hostDir = hostRoot + "/CELL"

var mountKinds = []mountKind{
	{name: "named-volume", data: declared, splits: true, mount: "CELL:/mount", volume: "{}", image: "files"},
	{name: "external-volume", data: declared, mount: "CELL:/mount", volume: "{external: true}",
		onOneNode: `docker volume create CELL; echo host >"$(docker volume inspect -f {{.Mountpoint}} CELL)/content"`},
	{name: "anonymous-volume", data: perReplica, mount: "/mount"},
	{name: "image-volume", data: perReplica, image: "volume"},
	{name: "node-modules", data: perReplica, mount: "/mount", image: "files"},
	{name: "tmpfs", mount: "{type: tmpfs, target: /mount}"},
	{name: "read-only-file", mount: "./CELL.conf:/mount:ro", file: "CELL.conf"},
	{name: "read-only-dir", mount: "./CELL:/mount:ro", file: "CELL/content"},
	{name: "config-file", mount: "./CELL.conf:/mount", file: "CELL.conf", mode: "read"},
	{name: "database-file", data: perReplica, mount: "./CELL.db:/mount", file: "CELL.db", isDatabase: true},
	{name: "edited-file", data: perReplica, mount: "./CELL.conf:/mount", file: "CELL.conf"},
	{name: "existing-dir", data: declared, splits: true, mount: "./CELL:/mount", file: "CELL/content"},
	{name: "missing-dir", data: declared, splits: true, mount: "./CELL:/mount", image: "files"},
	{name: "no-node-dir", data: declared, splits: true, mount: hostDir + ":/mount", image: "files"},
	{name: "one-node-dir", data: declared, mount: hostDir + ":/mount",
		onOneNode: "mkdir " + hostDir + "; echo host >" + hostDir + "/content"},
	{name: "every-node-dir", data: declared, mount: hostDir + ":/mount",
		onEveryNode: "mkdir " + hostDir},
}

// usage is a column of the matrix.
type usage struct {
	name               string
	services, replicas int
}

var usages = []usage{{"single", 1, 1}, {"pair", 2, 1}, {"replicas", 1, 2}}

// sampleCells run without -all.
const sampleCells = "(named-volume|existing-dir|every-node-dir)-pair|(image-volume|database-file)-single"

// cell is one mount with the services that use it. Cells have nothing writable in common, so the placement group of
// one cannot hide that another has none.
type cell struct {
	name  string
	kind  mountKind
	usage usage
}

func selectCells(t *testing.T) []cell {
	expr := *cellFilter
	if !*allStages {
		expr = cmp.Or(expr, sampleCells)
	}
	filter, err := regexp.Compile(expr)
	check(t, err)
	var cells []cell
	for _, k := range mountKinds {
		for _, u := range usages {
			if name := k.name + "-" + u.name; filter.MatchString(name) {
				cells = append(cells, cell{name, k, u})
			}
		}
	}
	if len(cells) == 0 {
		t.Fatalf("no cell matches %q", expr)
	}
	return cells
}

func (c cell) expand(text string) string { return strings.ReplaceAll(text, "CELL", c.name) }

func (c cell) services() []string { return []string{c.name + "-a", c.name + "-b"}[:c.usage.services] }

func (c cell) image() string { return cmp.Or(c.kind.image, "plain") }

// replicas returns the replica count of a service. Scaling adds one to a cell's first service. Without a placement
// group it goes to another node, even if the two services of a pair have met by chance.
func (c cell) replicas(service string, v version) int {
	if v.scaled && service == c.services()[0] {
		return c.usage.replicas + 1
	}
	return c.usage.replicas
}

// placement asks for separate data where scaling would be refused otherwise. Compose ignores it.
func (c cell) placement() string {
	if c.kind.splits && c.usage.services*c.usage.replicas == 1 {
		return ", placement: {max_replicas_per_node: 1}"
	}
	return ""
}

// waits reports whether the replicas wait for their node. A directory that every node has pins only a single replica
// or a placement group.
func (c cell) waits() bool {
	if c.kind.data == perReplica {
		return c.usage.replicas == 1
	}
	eachNodeHasItsOwn := c.kind.onEveryNode != "" && c.usage.replicas > 1
	return c.kind.data == declared && !eachNodeHasItsOwn
}

// version is a state of the project.
type version struct {
	release int
	scaled  bool
}

func releaseContent(release int) string { return fmt.Sprintf("release-%d\n", release) }

func composeFile(cells []cell, v version, shared, extraSetting string) string {
	const format = `  %s:
    image: registry:5000/%s:%d
    command: %s %[1]s
    restart: unless-stopped
    deploy: {replicas: %[5]d%s}
    volumes:
      - %s
    %s
`
	var services strings.Builder
	var volumes []string
	for _, c := range cells {
		mounts := []string{shared + ":/oracle:ro", hostRoot + "/node:/node:ro", c.expand(c.kind.mount)}
		mounts = slices.DeleteFunc(mounts, func(m string) bool { return m == "" })
		for _, s := range c.services() {
			fmt.Fprintf(&services, format, s, c.image(), v.release, cmp.Or(c.kind.mode, "write"),
				c.replicas(s, v), c.placement(), strings.Join(mounts, "\n      - "), extraSetting)
		}
		if c.kind.volume != "" {
			volumes = append(volumes, c.name+": "+c.kind.volume)
		}
	}
	return fmt.Sprintf("name: shop\nservices:\n%svolumes: {%s}\n", &services, strings.Join(volumes, ", "))
}
