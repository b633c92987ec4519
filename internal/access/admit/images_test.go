package admit

import (
	"slices"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

var storedImage = image(cluster.KeptRef("app", digest))

func pushedBy(origin string, blobs ...cluster.Blob) *cluster.Image {
	return &cluster.Image{ID: digest, PushedBy: []string{origin}, Blobs: blobs}
}

func TestWhichStoredImagesAKeyMayUse(t *testing.T) {
	writes{
		"its own":              {objects{pushedBy(key.ID)}, web(storedImage), allowed},
		"one that comes later": {nil, web(storedImage), allowed},
		"another key's":        {objects{pushedBy("other")}, web(storedImage), "Image"},
		"another key's files":  {objects{pushedBy("other")}, web(mounts(uploaded)), "Mounts"},
		"the stack has had it": {objects{pushedBy("other"), released(db(storedImage))}, web(storedImage), allowed},
	}.check(t)
}

// The request has the credentials "sent".
func TestRegistryCredentialsStayWithTheirRepository(t *testing.T) {
	private := func(ref, login string) *cluster.Service {
		return web(image(ref), func(s *cluster.Service) { s.RegistryAuth = login })
	}
	stored := objects{private("r.test/app:1", "stored")}
	for name, c := range map[string]struct {
		next     *cluster.Service
		login    string
		isPulled bool
	}{
		"the same image":       {private("r.test/app:1", "stored"), "stored", false},
		"another tag":          {private("r.test/app:2", "stored"), "stored", true},
		"another repository":   {private("r.test/other:1", "stored"), "", true},
		"with its credentials": {private("r.test/other:1", "sent"), "sent", true},
		"a stored image":       {web(storedImage), "", false},
	} {
		result := admitted(t, stored, "sent", c.next)
		var want []Pull
		if c.isPulled {
			want = []Pull{{"shop_web", containerOf(&c.next.Spec).Image, c.login}}
		}
		login := result.Changes[0].Object.(*cluster.Service).RegistryAuth
		if login != c.login || !slices.Equal(result.Pulls, want) {
			t.Errorf("%s: stores %q and pulls %v, want %q and %v", name, login, result.Pulls, c.login, want)
		}
	}
}

func TestPush(t *testing.T) {
	first, second := cluster.Blob{Digest: "1", Size: 60}, cluster.Blob{Digest: "2", Size: 60}
	for name, c := range map[string]struct {
		stored  objects
		name    string
		verdict string
	}{
		"a name of the stack":        {nil, "shop_app:1", allowed},
		"a name for all":             {nil, "nginx:latest", "Names"},
		"another stack uses it":      {objects{blog(image("shop_app:1"))}, "shop_app:1", "Names"},
		"above its limit":            {objects{pushedBy(key.ID, first)}, "shop_app:1", "Size"},
		"a layer that it has":        {objects{pushedBy(key.ID, second)}, "shop_app:1", allowed},
		"beside another key's image": {objects{pushedBy("other", first)}, "shop_app:1", allowed},
	} {
		img := &cluster.Image{ID: "new", Blobs: []cluster.Blob{second}}
		kept, err := Push(snapshotOf(c.stored...), key, img, []string{c.name})
		expect(t, name, err, c.verdict)
		if err == nil && (!slices.Equal(kept, []string{c.name}) || !slices.Equal(img.PushedBy, []string{key.ID})) {
			t.Errorf("%s: the image has the names %q, and was pushed by %q", name, kept, img.PushedBy)
		}
	}
}
