package imagebuild

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/image/imageclean"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/stack/releases"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// openPreviews is how many preview stacks exist at most.
const openPreviews = 5

// TestYearLeavesNothingBehind plays ten changes a day. Each gets a preview stack, and is then deployed to the stack
// "shop". The first of three nodes builds. The planner, the history, the cluster's images, the nodes' cleaners and the
// marks of builds are the product's; engines and the clock are simulated. 'make soak' plays the whole year.
func TestYearLeavesNothingBehind(t *testing.T) {
	days := 10
	if os.Getenv("MINISWARM_TEST_ALL") != "" {
		days = 365
	}
	seed := testseed.First(t)
	const (
		stacks = openPreviews + 1
		// Of each of two services: the history, the previous version, the previews, and one that has just been removed.
		images = 2 * (releases.Kept + 2 + stacks)
	)
	bounds := map[string]int{
		"stored images": images + 1, "names of one stored image": 2 * stacks, "releases": releases.Kept + 2*stacks,
		"tasks": 2 * 2 * 6 * stacks, "images on a node": images + 4*stacks + 2, "lines in the log": 0,
		// A build has a tag and two marks.
		"tags where it builds": images + 3*2*(2*stacks) + 2, "tags on another node": images + 1,
	}
	synctest.Test(t, func(t *testing.T) {
		y := newYear(t, seed)
		most := map[string]int{}
		for change := range 10 * days {
			y.change(change)
			for what, n := range y.count() {
				if change >= 5*days {
					most[what] = max(most[what], n)
				}
			}
		}
		for _, what := range slices.Sorted(maps.Keys(bounds)) {
			if t.Logf("%s: at most %d", what, most[what]); most[what] > bounds[what] {
				t.Errorf("seed %d: %d %s in the second half, want at most %d", seed, most[what], what, bounds[what])
			}
		}
	})
}

// year is a cluster with its engines.
type year struct {
	t        *testing.T
	random   *rand.Rand
	previews []string
	// worker is the source of a service that seldom changes, so that many stacks share its image.
	worker int

	// The test and the cleaners take turns. The test holds mu except while it sleeps.
	mu    sync.Mutex
	world *simulate.World
	nodes []*yearNode
	log   strings.Builder
}

// yearNode is an engine that removes an image with its last name, and keeps one whose tag has moved on.
type yearNode struct {
	engineclient.Engine
	engineclient.ImageStore
	y       *year
	id      string
	cleaner *imageclean.Cleaner
	tags    localTags
	images  map[string]bool
}

func newYear(t *testing.T, seed uint64) *year {
	y := &year{t: t, random: rand.New(rand.NewPCG(seed, 0)), world: simulate.New(simulate.Options{Seed: seed})}
	y.must(y.world.Join(simulate.Machine{Spec: swarm.NodeSpec{Role: swarm.NodeRoleManager}}, simulate.Machine{},
		simulate.Machine{}))
	for node := range y.world.Snapshot().Nodes() {
		n := &yearNode{y: y, id: node.ID, tags: localTags{}, images: map[string]bool{}}
		n.cleaner = imageclean.New(imageclean.Config{Engine: n, Store: n, Needed: y.needed, StateDir: t.TempDir(),
			Logger: slog.New(slog.NewTextHandler(y, nil))})
		n.tag("postgres:17", imageID("pulled by the user"))
		y.nodes = append(y.nodes, n)
	}
	for _, n := range y.nodes {
		go func() { _ = n.cleaner.Run(t.Context()) }()
	}
	synctest.Wait()
	y.mu.Lock()
	y.push(imageID("pushed by hand"), "my_tool:latest", false)
	return y
}

func imageID(source ...any) string {
	return fmt.Sprintf("sha256:%x", sha256.Sum256(fmt.Append(nil, source...)))
}

func (y *year) must(err error) {
	y.t.Helper()
	if err != nil {
		y.t.Fatal(err)
	}
}

func (y *year) commit(txn *cluster.Txn) { y.must(y.world.Commit(txn.Changes...)) }

func (y *year) Write(line []byte) (int, error) {
	y.mu.Lock()
	defer y.mu.Unlock()
	return y.log.Write(line)
}

func (y *year) needed(_ context.Context, refs []string) ([]string, error) {
	y.mu.Lock()
	defer y.mu.Unlock()
	return storedimages.Needed(y.world.Snapshot(), refs), nil
}

// change takes a tenth of a day.
func (y *year) change(n int) {
	if y.random.IntN(1000) == 0 {
		y.worker = n
	}
	preview := fmt.Sprint("pr", n)
	y.previews = append(y.previews, preview)
	y.deploy(preview, imageID(preview))
	y.pass(2 * time.Minute)
	if y.random.IntN(3) == 0 {
		y.deploy(preview, imageID(preview, "fixed"))
	}
	y.pass(2 * time.Minute)
	y.deploy("shop", imageID("shop", n))
	if n == 0 {
		y.nodes[0].tag("mine:1", imageID("shop", 0))
	}
	y.pass(2 * time.Minute)
	for len(y.previews) >= openPreviews || len(y.previews) > 0 && y.random.IntN(4) == 0 {
		i := y.random.IntN(len(y.previews))
		for svc := range y.world.Snapshot().Services() {
			if svc.Spec.Labels[cluster.LabelStack] == y.previews[i] {
				y.must(y.world.Commit(cluster.RemoveOf(svc)))
			}
		}
		y.previews = slices.Delete(y.previews, i, i+1)
	}
	y.pass(2 * time.Minute)
	y.pass(136 * time.Minute)
	y.mu.Unlock()
	time.Sleep(time.Minute) // one round of the cleaners, which have a clock of their own; more would only take time
	synctest.Wait()
	y.mu.Lock()
	y.checkNothingIsMissing()
}

func (y *year) push(id, name string, forDeployment bool) {
	txn, _ := storedimages.Record(y.world.Snapshot(), cluster.Image{ID: id, ForDeployment: forDeployment},
		[]string{name}, y.world.Now())
	y.commit(txn)
}

// deploy takes the steps of "stack deploy".
func (y *year) deploy(stack, web string) {
	const host = "unix:///run/miniswarm.sock"
	builder, refs := y.nodes[0], map[string]string{}
	for _, service := range [][2]string{{"web", web}, {"worker", imageID("worker", y.worker)}} {
		name, id := stack+"_"+service[0]+":latest", service[1]
		b := finishedBuild{id: id, tags: []string{name}, stages: []string{shortHash(id)}}
		b.before = maps.Clone(builder.tags)
		builder.tag(name, id)
		builder.images[b.stages[0]] = true
		y.push(id, name, true)
		for mark, id := range b.marks(host, b.tags, api.Image{ID: id, Names: b.tags}) {
			builder.tag(mark, id)
		}
		refs[stack+"_"+service[0]] = cluster.KeptRef(name, id)
	}
	for _, tag := range builder.tags.former(host, storedimages.List(y.world.Snapshot())) {
		builder.untag(tag)
	}

	history := releases.Of(y.world.Snapshot(), stack, y.world.Now())
	release := history.Begin(api.BeginRequest{}, y.world.IDs())
	y.commit(history.Txn())
	for _, name := range slices.Sorted(maps.Keys(refs)) {
		y.writeService(stack, name, refs[name])
	}
	history = releases.Of(y.world.Snapshot(), stack, y.world.Now())
	_, err := history.Report(release.ID, api.ReleaseReport{State: cluster.ReleaseSucceeded, Written: true})
	y.must(err)
	y.commit(history.Txn())
}

func (y *year) writeService(stack, name, image string) {
	spec := swarm.ServiceSpec{Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(2))}}}
	spec.Name, spec.Labels = name, map[string]string{cluster.LabelStack: stack}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: image}
	for old := range y.world.Snapshot().Services() {
		if old.Spec.Name == name {
			if next := *old; old.Spec.TaskTemplate.ContainerSpec.Image != image {
				next.Spec, next.PreviousSpec, next.UpdateStatus = spec, &old.Spec, nil
				y.must(y.world.Commit(cluster.UpdateOf(&next)))
			}
			return
		}
	}
	svc := &cluster.Service{}
	svc.ID, svc.Spec = y.world.IDs().Next(), spec
	y.must(y.world.Commit(cluster.CreateOf(svc)))
}

// pass lets the leader work, and the nodes pull what they run.
func (y *year) pass(d time.Duration) {
	for frame := range y.world.Until(y.world.Now().Add(d)) {
		y.must(frame.Err)
	}
	for _, stack := range releases.All(y.world.Snapshot(), y.world.Now()) {
		stack.Settle()
		if txn := stack.Txn(); len(txn.Changes) > 0 {
			y.commit(txn)
		}
	}
	for _, img := range storedimages.Expired(y.world.Snapshot(), y.world.Now()) {
		y.must(y.world.Commit(cluster.RemoveSeen(img)))
	}
	for task := range y.world.Snapshot().Tasks() {
		for _, n := range y.nodes {
			if task.NodeID == n.id && task.Running() && n.tags[engineclient.ImageName(task.Spec.ContainerSpec.Image)] == "" {
				y.must(n.cleaner.Pull(y.t.Context(), task.Spec.ContainerSpec.Image, "", nil))
			}
		}
	}
}

func (y *year) checkNothingIsMissing() {
	snap, builder := y.world.Snapshot(), y.nodes[0]
	for r := range snap.Releases() {
		for _, spec := range r.Services {
			_, err := storedimages.Require(snap, &spec)
			y.must(err)
		}
	}
	if img, _ := storedimages.Find(snap, "my_tool"); img == nil {
		y.t.Fatal("the image that was pushed by hand is gone")
	}
	for _, tag := range []string{"postgres:17", "mine:1", "shop_web:latest", "shop_worker:latest"} {
		if !builder.images[builder.tags[tag]] {
			y.t.Fatalf("the engine that builds has lost %s", tag)
		}
	}
	if !builder.images[shortHash(builder.tags["shop_web:latest"])] {
		y.t.Fatal("the cache of the last build's first stage is gone")
	}
}

func (y *year) count() map[string]int {
	snap := y.world.Snapshot()
	counts := map[string]int{
		"stored images": snap.Len(cluster.KindImage), "releases": snap.Len(cluster.KindRelease),
		"tasks": snap.Len(cluster.KindTask), "lines in the log": strings.Count(y.log.String(), "\n"),
	}
	raise := func(what string, n int) { counts[what] = max(counts[what], n) }
	for img := range snap.Images() {
		raise("names of one stored image", len(img.Names))
	}
	for _, n := range y.nodes {
		raise("images on a node", len(n.images))
		if n == y.nodes[0] {
			raise("tags where it builds", len(n.tags))
		} else {
			raise("tags on another node", len(n.tags))
		}
	}
	return counts
}

func (n *yearNode) tag(name, id string) { n.tags[name], n.images[id] = id, true }

func (n *yearNode) untag(name string) {
	id := n.tags[name]
	if delete(n.tags, name); !slices.Contains(slices.Collect(maps.Values(n.tags)), id) {
		delete(n.images, id)
	}
}

func (n *yearNode) Image(_ context.Context, ref string) (string, error) {
	if id := n.tags[engineclient.ImageName(ref)]; id != "" {
		return id, nil
	}
	return "", cerrdefs.ErrNotFound
}

func (n *yearNode) Pull(_ context.Context, ref, _ string, _ func()) error {
	id, _ := cluster.StoredImage(ref)
	n.tag(engineclient.ImageName(ref), id)
	return nil
}

func (n *yearNode) RemoveName(_ context.Context, name string) error {
	n.untag(name)
	return nil
}

// Images counts the containers of stopped tasks too, which stay as long as their tasks.
func (n *yearNode) Images(context.Context) (images []engineclient.StoredImage, _ error) {
	n.y.mu.Lock()
	defer n.y.mu.Unlock()
	inUse, names := map[string]bool{}, map[string][]string{}
	for task := range n.y.world.Snapshot().Tasks() {
		if id, _ := cluster.StoredImage(task.Spec.ContainerSpec.Image); task.NodeID == n.id {
			inUse[id] = true
		}
	}
	for tag, id := range n.tags {
		names[id] = append(names[id], tag)
	}
	for _, id := range slices.Sorted(maps.Keys(n.images)) {
		images = append(images, engineclient.StoredImage{ID: id, Names: names[id], InUse: inUse[id]})
	}
	return images, nil
}

func (*yearNode) Directories(context.Context) ([]string, error) { return nil, nil }
