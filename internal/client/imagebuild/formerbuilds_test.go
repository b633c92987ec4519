package imagebuild

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/api"
)

func TestFormerBuilds(t *testing.T) {
	// A step is "HOST ID TAG...": a build for the cluster's name that is the last tag. The user is a host too.
	for name, c := range map[string]struct {
		steps        []string
		stored, want string // want has the tags and ids that are left after a deployment to the host a
	}{
		"replaced":             {[]string{"a 1 web:1", "a 2 web:1"}, "web:1", "2 web:1"},
		"its stack has gone":   {[]string{"a 1 web:1", "a 1 web:1"}, "", ""},
		"tagged by the user":   {[]string{"a 1 web:1", "user 1 mine:1"}, "", "1 mine:1"},
		"taken by the user":    {[]string{"a 1 web:1", "user 2 web:1"}, "", "2 web:1"},
		"built by the user":    {[]string{"user 1 web:1", "a 1 web:1", "a 1 web:1"}, "", "1 web:1"},
		"of another cluster":   {[]string{"b 1 web:1", "b 2 web:1"}, "", "2 web:1"},
		"of two clusters":      {[]string{"a 1 web:1", "b 1 web:1"}, "", "1 web:1"},
		"shared by two stacks": {[]string{"a 1 pr:1", "a 1 web:1"}, "web:1", "1 web:1"},
		"two platforms": {
			[]string{"a 1 web:arm web:1", "a 2 web:x86 web:1", "a 3 web:arm web:1"},
			"web:1", "2 3 web:1 web:arm web:x86",
		},
	} {
		engine := &yearNode{tags: localTags{}, images: map[string]bool{}}
		for _, step := range c.steps {
			words := strings.Fields(step)
			b := finishedBuild{id: words[1], tags: words[2:], before: maps.Clone(engine.tags)}
			for _, tag := range b.tags {
				engine.tag(tag, b.id)
			}
			for mark, id := range b.marks(words[0], words[len(words)-1:], api.Image{}) {
				if words[0] != "user" {
					engine.tag(mark, id)
				}
			}
		}
		for _, tag := range engine.tags.former("a", []api.Image{{Names: strings.Fields(c.stored)}}) {
			engine.untag(tag)
		}
		left := slices.Concat(slices.Sorted(maps.Keys(engine.images)), slices.Sorted(maps.Keys(engine.tags)))
		left = slices.DeleteFunc(left, func(tag string) bool { return strings.HasPrefix(tag, ownRepository) })
		if got := strings.Join(left, " "); got != c.want {
			t.Errorf("%s: Docker has %q, want %q", name, got, c.want)
		}
	}
}

func TestBuildsOfAKeyStayWhileTheClusterStoresThem(t *testing.T) {
	key := func(grant string) string { return owner("ssh://vm1", []string{"disk=ssd", caller.GrantLabel + grant}) }
	nameless := api.Image{ID: "sha256:1"} // the key may not have the name
	b := finishedBuild{id: "1", tags: []string{"myapp:1"}, stages: []string{"stage"}, before: localTags{}}
	local := b.marks(key("a"), b.tags, nameless)
	local["myapp:1"] = b.id
	for _, c := range []struct {
		by   string
		sees []api.Image
		goes int
	}{{key("a"), []api.Image{nameless}, 0}, {key("b"), nil, 0}, {key("a"), nil, 3}} {
		if former := local.former(c.by, c.sees); len(former) != c.goes {
			t.Errorf("%s sees %d images, and removes %q", c.by, len(c.sees), former)
		}
	}
}

func TestStepsGoWithTheirBuildAlone(t *testing.T) {
	// The failed build has ended at a step of the new one.
	parent := map[string]string{"lib": "base", "copy1": "lib", "1": "copy1", "copy2": "lib", "2": "copy2", "x": "base"}
	local := localTags{
		"alpine:3": "base", "failed": "lib", "copy1": "copy1", "old": "1", "copy2": "copy2", "web:1": "2", "x": "x",
	}
	if got := local.withSteps([]string{"failed", "old"}, parent); !slices.Equal(got, []string{"old", "copy1"}) {
		t.Errorf("got %q", got)
	}
	local["mine:1"] = "1"
	if got := local.withSteps([]string{"old"}, parent); !slices.Equal(got, []string{"old"}) {
		t.Errorf("with a tag of the user: got %q", got)
	}
}

func TestBuildLogFindsTheStagesOfTheOldBuilder(t *testing.T) {
	const output = `Step 1/6 : FROM alpine AS base
 ---> aaaaaaaaaaaa
Step 2/6 : from base AS build
 ---> aaaaaaaaaaaa
Step 3/6 : COPY . .
 ---> Using cache
 ---> bbbbbbbbbbbb
Step 4/6 : RUN make
 ---> Running in 111111111111
 ---> cccccccccccc
Step 5/6 : FROM scratch
 ---> 
Step 6/6 : COPY --from=build /app /
 ---> dddddddddddd
`
	for _, size := range []int{1, 7, len(output)} {
		log := &buildLog{line: &statusLine{}}
		for part := range slices.Chunk([]byte(output), size) {
			_, _ = log.Write(part)
		}
		if !slices.Equal(log.stages, []string{"cccccccccccc"}) || !slices.Equal(log.last, []string{"dddddddddddd"}) {
			t.Errorf("in parts of %d bytes: the stages are %q and %q", size, log.stages, log.last)
		}
	}
}
