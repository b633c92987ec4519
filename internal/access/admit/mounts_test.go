package admit

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

const source = "Mounts[0].Source"

var (
	digest   = "sha256:" + strings.Repeat("0", 64)
	uploaded = mount.Mount{Type: mount.TypeBind, Source: cluster.SentSource("files", digest)}
)

// volume mounts a volume as an external one.
func volume(name string) edit { return mounts(mount.Mount{Type: mount.TypeVolume, Source: name}) }

func volumeWith(name string, o mount.VolumeOptions) edit {
	return mounts(mount.Mount{Type: mount.TypeVolume, Source: name, VolumeOptions: &o})
}

// declared mounts a volume that a stack's file declares as its own.
func declared(stack, name string) edit {
	return volumeWith(name, mount.VolumeOptions{Labels: labels{cluster.LabelStack: stack}})
}

func TestWhatAKeyMayMount(t *testing.T) {
	tmpfs := func(option string) edit {
		return mounts(mount.Mount{Type: mount.TypeTmpfs, TmpfsOptions: &mount.TmpfsOptions{Options: [][]string{{option}}}})
	}
	global := func(s *cluster.Service) { s.Spec.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}} }
	type options = mount.VolumeOptions
	const field = "Mounts[0].VolumeOptions."
	writes{
		"uploaded files":      {nil, web(mounts(uploaded)), allowed},
		"a host path":         {nil, web(hostPath), source},
		"tmpfs":               {nil, web(tmpfs("exec")), allowed},
		"tmpfs with devices":  {nil, web(tmpfs("dev")), "Mounts[0].TmpfsOptions.Options"},
		"another type":        {nil, web(mounts(mount.Mount{Type: mount.TypeImage})), "Mounts[0].Type"},
		"an anonymous volume": {nil, web(volume("")), allowed},
		"a volume per slot":   {nil, web(volume("shop_{{.Task.Slot}}")), allowed},
		"the same, global":    {nil, web(volume("shop_{{.Task.Slot}}"), global), source + ": template"},
		"another template":    {nil, web(volume("shop_{{.Node.ID}}")), source + ": template"},
		"a subpath":           {nil, web(volumeWith("shop_data", options{Subpath: "a"})), field + "Subpath"},
		"a plugin": {
			nil, web(volumeWith("shop_data", options{DriverConfig: &mount.Driver{Name: "nfs"}})), field + "DriverConfig.Name",
		},
	}.check(t)
}

func TestWhichVolumesAreAStacks(t *testing.T) {
	const current = cluster.CurrentFeatureLevel
	data, ours := web(volume("shop_data")), owning(labels{"shop_data": "shop"})
	withOptions := volumeWith("shop_data", mount.VolumeOptions{DriverConfig: &mount.Driver{Options: labels{"o": "bind"}}})
	var tooManyToReport []string
	for i := range cluster.MaxNodeVolumes {
		tooManyToReport = append(tooManyToReport, fmt.Sprint("v", i))
	}
	writes{
		"a new name":                   {nil, data, allowed},
		"without the stack's prefix":   {nil, web(volume("data")), source + ": does not begin"},
		"a replica volume's name":      {nil, web(volume("shop_db.1_data-0123456789")), source + ": replica's own"},
		"recorded for the stack":       {objects{ours, worker(current, "shop_data")}, data, allowed},
		"recorded for another":         {objects{owning(labels{"shop_data": "blog"})}, data, source + ": another stack"},
		"declared by an administrator": {objects{released(db(declared("shop", "data")))}, web(volume("data")), allowed},
		"deployed with options":        {objects{ours, released(db(withOptions))}, data, source + ": driver options"},
		"used outside the stack":       {objects{blog(volume("shop_data"))}, data, source + ": used outside"},
		"shared with another stack":    {objects{ours, blog(volume("shop_data"))}, data, allowed},
		"declared by another stack":    {objects{ours, blog(declared("blog", "shop_data"))}, data, source + ": used outside"},
		"on a node":                    {objects{worker(current, "shop_data")}, data, source + ": exists"},
		"on an older node":             {objects{worker(2, "shop_data")}, data, source + ": exists"},
		"not on an older node":         {objects{worker(2)}, data, allowed},
		"a node checks it itself":      {objects{worker(current, tooManyToReport...)}, data, allowed},
	}.check(t)
}

// Scaling down may leave a task in a slot above the number of replicas.
func TestEverySlotNeedsItsVolume(t *testing.T) {
	const refused = source + ": shop_3 belongs to another stack"
	perSlot, stored := volume("shop_{{.Task.Slot}}"), objects{owning(labels{"shop_3": "blog"}), web(), db()}
	withThird := append(objects{taskOf(web(), 3)}, stored...)
	renamed := func(s *cluster.Service) { s.Spec.Name = "shop_www" }
	writes{
		"two slots":         {stored, web(perSlot, replicas(2)), allowed},
		"three slots":       {stored, web(perSlot, replicas(3)), refused},
		"a task in slot 3":  {withThird, web(perSlot), refused},
		"the same, renamed": {withThird, web(perSlot, renamed), refused},
	}.check(t)
	amongOthers := changes{cluster.CreateOf(secret("shop_token")), cluster.UpdateOf(db()), cluster.UpdateOf(web(perSlot))}
	transactions{"the same among other changes": {withThird, amongOthers, refused}}.check(t)
}

func TestAKeyCannotWriteToALockedServicesVolume(t *testing.T) {
	const refused = source + ": also mounted by"
	ours, data, logs := owning(labels{"shop_data": "shop", "shop_logs": "shop"}), volume("shop_data"), volume("shop_logs")
	locked := service("shop_locked", data, hostPath)
	readOnly := func(o *mount.VolumeOptions) edit {
		return mounts(mount.Mount{Type: mount.TypeVolume, Source: "shop_data", ReadOnly: true, VolumeOptions: o})
	}
	seeded := &mount.VolumeOptions{Labels: labels{cluster.LabelSeed: digest}}
	writes{
		"writable":                 {objects{ours, locked}, web(data), refused},
		"as the second mount":      {objects{ours, locked}, web(logs, data), "Mounts[1].Source: also mounted by"},
		"read-only":                {objects{ours, locked}, web(readOnly(nil)), allowed},
		"read-only with a seed":    {objects{ours, locked}, web(readOnly(seeded)), refused},
		"another volume":           {objects{ours, locked}, web(logs), allowed},
		"through another service":  {objects{ours, locked, db(logs, data)}, web(logs), refused},
		"its users are not locked": {objects{ours, locked, db(logs), service("shop_job", logs)}, web(logs), allowed},
		"a guest of another stack": {objects{ours, db(data), blog(data, hostPath)}, web(data), allowed},
	}.check(t)
}

func TestNewVolumesAreRecorded(t *testing.T) {
	before := labels{"blog_data": "blog", "shop_old": "shop"}
	stored := objects{owning(before)}
	result := admitted(t, stored, "", web(volume("shop_{{.Task.Slot}}"), replicas(2), mounts(uploaded), volume("")))
	last, _ := result.Changes[len(result.Changes)-1].Object.(*cluster.Cluster)
	want := labels{"blog_data": "blog", "shop_old": "shop", "shop_1": "shop", "shop_2": "shop"}
	if last == nil || !maps.Equal(last.VolumeOwners, want) || len(before) != 2 {
		t.Errorf("the cluster becomes %+v, want the owners %v", last, want)
	}
	if got := admitted(t, stored, "", web(volume("shop_old"))).Changes; len(got) != 1 {
		t.Errorf("a recorded volume needs %d changes", len(got))
	}
}

func TestAStackHasALimitedNumberOfVolumes(t *testing.T) {
	owners := labels{"blog_data": "blog"}
	for i := range maxObjects - 1 {
		owners[fmt.Sprint("shop_", i)] = "shop"
	}
	writes{
		"the last": {objects{owning(owners)}, web(volume("shop_a")), allowed},
		"one more": {objects{owning(owners)}, web(volume("shop_a"), volume("shop_b")), "Mounts[1].Source: volumes already"},
	}.check(t)
}

func TestAnAdministratorsStackTakesNoVolumeOfAKey(t *testing.T) {
	snap := snapshotOf(owning(labels{"shop_data": "shop", "old_data": "old"}))
	hostData := func(volume string) edit {
		return label(cluster.LabelHostData, fmt.Sprintf(`[{"Volume": %q, "Path": "/etc"}]`, volume))
	}
	for name, c := range map[string]struct {
		object    cluster.Object
		isRefused bool
	}{
		"as its own":            {blog(declared("blog", "shop_data")), true},
		"as an external one":    {blog(volume("shop_data")), false},
		"in the key's stack":    {web(declared("shop", "shop_data")), false},
		"its key was removed":   {blog(declared("blog", "old_data")), false},
		"as a host path's name": {blog(hostPath, hostData("shop_data")), true},
		"another host path":     {blog(hostPath, hostData("blog_data")), false},
		"no service":            {secret("shop_data"), false},
	} {
		create := changes{cluster.CreateOf(c.object)}
		if err := CheckVolumeOwners(snap, create); (err != nil) != c.isRefused {
			t.Errorf("%s: got %v", name, err)
		}
		if err := CheckVolumeOwners(cluster.NewState().Snapshot(), create); err != nil {
			t.Errorf("%s, before the cluster is stored: got %v", name, err)
		}
	}
}
