package imagebuild

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// This file implements build cleanup: it removes from the user's Docker the images of earlier deployments that newer
// builds have replaced. It recognizes them by an extra tag, called a mark.

// ownRepository has the tags that miniswarm adds for itself. One of the form CLUSTER-NAME-TAG[-STAGE] is a mark. It
// says that a build for a NAME in a CLUSTER has given the image a TAG, or has left the image as an earlier stage. Each
// deploy key counts as a cluster of its own, because it may see only its own images.
//
// Only marks and marked tags are removed from an image, so Docker keeps one that has any other name. A label could not
// do this: it changes the image, and other images inherit it.
const ownRepository = "miniswarm-build:"

// listedOwner is the CLUSTER of a tag that build.tags lists too. No cluster has that name, so the tag stays, and its
// build is removed only when the tag has moved on.
const listedOwner = "build.tags"

// Owner returns the CLUSTER of the marks: the host, and the name of the deploy key if one is used.
func Owner(ctx context.Context, env Env) (string, error) {
	info, err := env.Client().Info(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot ask the manager for whom the images are built: %w", err)
	}
	return owner(env.Host(), info.Labels), nil
}

func owner(host string, labels []string) string {
	if i := slices.IndexFunc(labels, func(l string) bool { return strings.HasPrefix(l, caller.GrantLabel) }); i >= 0 {
		return host + " " + labels[i]
	}
	return host
}

// localTags has the ids of the images in the user's Docker, by their tags. An untagged image is under its id.
type localTags map[string]string

// finishedBuild is what a build has left in the user's Docker. One that has failed has no id.
type finishedBuild struct {
	id           string
	tags, stages []string
	listed       []string // the tags of build.tags
	before       localTags
}

func shortHash(text string) string { return fmt.Sprintf("%.5x", sha256.Sum256([]byte(text))) }

// marks returns the marks that a build for these names of the cluster lacks. pushed is empty after a failure.
func (b finishedBuild) marks(host string, names []string, pushed api.Image) localTags {
	marks, had := localTags{}, slices.Collect(maps.Keys(b.before))
	for i, tag := range b.tags {
		tag, _ = Tagged(tag) // Docker has accepted it
		name, tagged := names[max(0, slices.Index(names, tag))], "-"+shortHash(tag+b.id)
		if pushed.ID != "" && !slices.Contains(pushed.Names, name) { // a deploy key gets only names of its stacks
			name = pushed.ID
		}
		owner := host
		if slices.Contains(b.listed, tag) {
			owner = listedOwner
		}
		mark := ownRepository + shortHash(owner) + "-" + shortHash(name) + tagged
		isMarked := slices.ContainsFunc(had, func(other string) bool { return strings.HasSuffix(other, tagged) })
		// A tag that the image had before, without a mark, is the user's.
		if b.id != "" && b.before != nil && (b.before[tag] != b.id || isMarked) {
			marks[mark] = b.id
		}
		for j := 0; i == 0 && j < len(b.stages); j++ {
			marks[mark+"-"+b.stages[j]] = b.stages[j]
		}
	}
	maps.DeleteFunc(marks, func(mark, _ string) bool { return b.before[mark] != "" })
	return marks
}

// former returns the tags, and then the marks, of the builds whose tag has moved on or whose name the cluster has lost.
func (local localTags) former(host string, stored []api.Image) []string {
	isStored, tagOf, stays := map[string]bool{}, map[string]string{}, map[string]bool{}
	for _, img := range stored {
		isStored[shortHash(img.ID)] = true
		for _, name := range img.Names {
			isStored[shortHash(name)] = true
		}
	}
	onNode := map[string]bool{}
	for tag, id := range local {
		tagOf[shortHash(tag+id)], onNode[id] = tag, onNode[id] || strings.HasPrefix(tag, cluster.ImageHost+"/")
	}
	var tags, marks []string
	for _, mark := range slices.Sorted(maps.Keys(local)) {
		rest, isOwn := strings.CutPrefix(mark, ownRepository)
		parts := strings.Split(rest, "-")
		if !isOwn || len(parts) < 3 {
			continue
		}
		if tag := tagOf[parts[2]]; tag != "" && (parts[0] != shortHash(host) || isStored[parts[1]]) {
			stays[tag], onNode[local[mark]] = true, false
		} else if marks = append(marks, mark); tag != "" && len(parts) == 3 {
			tags = append(tags, tag)
		}
	}
	marks = slices.DeleteFunc(marks, func(mark string) (isLast bool) {
		// One mark outlasts a node's name for the image, because a node would leave the images of the build's steps.
		isLast, onNode[local[mark]] = onNode[local[mark]], false
		return isLast
	})
	return append(slices.DeleteFunc(tags, func(tag string) bool { return stays[tag] }), marks...)
}

// withoutUsed drops the names of images that a container uses, or may use because Docker does not respond. Docker
// itself protects only the last name of such an image, which is its mark.
func (local localTags) withoutUsed(ctx context.Context, names []string) []string {
	isUsed := map[string]bool{}
	return slices.DeleteFunc(names, func(name string) bool {
		id := local[name]
		if _, known := isUsed[id]; !known {
			out, err := runDocker(ctx, "container", "ls", "--all", "--quiet", "--filter", "ancestor="+id)
			isUsed[id] = err != nil || len(out) > 0
		}
		return isUsed[id]
	})
}

// withSteps adds the images that the old builder has made for the steps of the former builds alone, children first.
// "docker image rm" cannot be left to find them: in the containerd store it takes the cache of other builds too.
func (local localTags) withSteps(former []string, parent map[string]string) (remove []string) {
	depth, isFormer, hasChild := map[string]int{}, map[string]bool{}, map[string]bool{}
	for _, tag := range former {
		for id := local[tag]; id != ""; id = parent[id] {
			isFormer[id] = true
		}
	}
	for name, id := range local {
		goes := slices.Contains(former, name) || name == id && isFormer[id]
		if goes {
			remove = append(remove, name)
		}
		for id = parent[id]; id != ""; id = parent[id] {
			depth[name], hasChild[id] = depth[name]+1, hasChild[id] || !goes
		}
	}
	slices.SortFunc(remove, func(a, b string) int { // a mark is the last name of its image
		return cmp.Or(depth[b]-depth[a], slices.Index(former, a)-slices.Index(former, b))
	})
	return slices.DeleteFunc(remove, func(name string) bool { return hasChild[local[name]] })
}

// listTags returns nil if Docker does not respond.
func listTags(ctx context.Context) localTags {
	out, err := runDocker(ctx, "image", "ls", "--all", "--no-trunc", "--format", "{{.Repository}}:{{.Tag}} {{.ID}}")
	if err != nil {
		return nil
	}
	local := localTags{}
	for tag, id := range pairs(out) {
		if strings.HasSuffix(tag, ":<none>") { // one that was pulled by its digest has a repository
			tag = strings.TrimPrefix(tag+id, "<none>:<none>")
		}
		local[tag] = id
	}
	return local
}

// pairs yields the two words of each line.
func pairs(out []byte) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for line := range strings.Lines(string(out)) {
			if first, second, _ := strings.Cut(strings.TrimSpace(line), " "); !yield(first, second) {
				return
			}
		}
	}
}

// RemoveFormerBuilds runs after all builds of a deployment, which may use the former ones as their cache. An image that
// cannot be removed, for example because a container uses it, keeps its mark for the next deployment.
func (p Pusher) RemoveFormerBuilds(ctx context.Context) {
	local := listTags(ctx) // first, because another deployment marks its builds after their push
	stored, err := daemonclient.Images(ctx, p.Env.Client())
	if err != nil {
		return
	}
	former := local.withoutUsed(ctx, local.former(p.Owner, stored))
	if len(former) == 0 {
		return
	}
	if p.hasOldBuilder {
		inspect := []string{"image", "inspect", "--format", "{{.Id}} {{.Parent}}"}
		out, _ := runDocker(ctx, slices.AppendSeq(inspect, maps.Values(local))...) // an image may have gone meanwhile
		former = local.withSteps(former, maps.Collect(pairs(out)))
	}
	_, _ = runDocker(ctx, append([]string{"image", "rm", "--no-prune"}, former...)...)
}
