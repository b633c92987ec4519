package admit

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

const (
	office, everybody = "10.0.0.0/16", "0.0.0.0/0"
	allowField        = "Labels[" + cluster.LabelDomainAllow + "]"
)

var shop = serves("shop.test")

func TestWhatAKeysSpecInherits(t *testing.T) {
	restricted, keys := web(shop, allows(office)), web(shop, allows(office), setByKey)
	gaveUp := db(serves("a.apps.test"), allows(office), previously(db(shop, allows(office))))
	const kept, taken = "deploy keys cannot remove it", "it takes https://shop.test"
	for name, c := range map[string]struct {
		stored    objects
		requested *cluster.Service
		// allow is the allowlist that the spec gets, and note a part of the reason for it.
		allow, note string
	}{
		"an administrator's":          {objects{restricted}, web(shop), office, kept},
		"a key's":                     {objects{keys}, web(shop), office, kept},
		"a key changes its own":       {objects{keys}, web(shop, allows(everybody)), everybody, ""},
		"a path of a restricted name": {objects{db(shop, allows(office))}, web(serves("shop.test/api")), office, taken},
		"a name that was given up":    {objects{gaveUp}, web(shop), office, taken},
		"that of a removed service":   {objects{released(db(shop, allows(office)))}, web(shop), office, taken},
		"it has been open since":      {objects{released(db(shop, allows(office))), db(shop)}, web(shop), "", ""},
		"a redirect from such a name": {objects{gaveUp}, web(serves("b.apps.test"), redirects("shop.test")), "", ""},
		"nothing of another stack": {
			objects{blog(serves("shared.test"), allows(office))}, web(serves("shared.test/shop")), "", "",
		},
	} {
		snap := snapshotOf(c.stored...)
		notes, err := Spec(snap, key, c.requested, snap.Service(c.requested.ID), nil)
		allow, note := c.requested.Spec.Labels[cluster.LabelDomainAllow], strings.Join(notes, "\n")
		if err != nil || allow != c.allow || !strings.Contains(note, c.note) || (note == "") != (c.note == "") {
			t.Errorf("%s: got %q, %q, %v, want %q, %q", name, allow, note, err, c.allow, c.note)
		}
	}
}

// The request names the allowlist explicitly, as a flag does.
func TestWhichSpecsAreRefusedEarly(t *testing.T) {
	restricted := web(shop, allows(office))
	gaveUp := db(serves("a.apps.test"), allows(office), previously(db(shop, allows(office))))
	lockedByPort := web(onHost(8080))
	for name, c := range map[string]struct {
		stored    objects
		requested *cluster.Service
		verdict   string
	}{
		"a new service":            {nil, web(shop), allowed},
		"an open service":          {objects{web(shop)}, web(shop), allowed},
		"the same value":           {objects{restricted}, web(shop, allows(office)), allowed},
		"another value":            {objects{restricted}, web(shop, allows(everybody)), allowField + ": different value"},
		"no value":                 {objects{restricted}, web(shop), allowField + ": cannot remove"},
		"a name that was given up": {objects{gaveUp}, web(shop, allows(everybody)), domainField + ": has restricted"},
		"a redirect below a restricted wildcard": {
			objects{db(serves("*.apps.test"), allows(office))}, web(shop, redirects("a.apps.test")),
			domainField + ": has restricted",
		},
		"another stack's service":   {objects{blog()}, blog(), stackField},
		"a new service's port":      {nil, web(port(9000)), portField},
		"a new port":                {objects{web()}, web(port(9000)), portField},
		"a locked service as it is": {objects{lockedByPort}, web(onHost(8080)), allowed},
		"with other labels":         {objects{lockedByPort}, web(onHost(8080), shop), "EndpointSpec.Ports[0].PublishMode"},
	} {
		snap := snapshotOf(c.stored...)
		_, err := Spec(snap, key, c.requested, snap.Service(c.requested.ID), []string{cluster.LabelDomainAllow})
		expect(t, name, err, c.verdict)
	}
}

func TestNoWriteWeakensAnAdministratorsRestriction(t *testing.T) {
	const lost = domainField + ": would be lost"
	restricted := web(shop, allows(office))
	writes{
		"the same value":     {objects{restricted}, web(shop, allows(office), replicas(2)), allowed},
		"a wider value":      {objects{restricted}, web(shop, allows(everybody)), allowField},
		"no value":           {objects{restricted}, web(shop), allowField},
		"another name":       {objects{restricted}, web(serves("a.apps.test"), allows(office)), lost},
		"an open path below": {objects{restricted}, db(serves("shop.test/api")), domainField + ": has restricted"},
		"a key's own":        {objects{web(shop, allows(office), setByKey)}, web(shop), allowed},
	}.check(t)
	transactions{"a removal": {objects{restricted}, removes(restricted), lost}}.check(t)
}

func TestAnOpenPathCannotBeginToStripItsPrefix(t *testing.T) {
	api, strips := serves("shop.test/api"), label(cluster.LabelDomainStripPrefix, "true")
	restricted := db(shop, allows(office))
	writes{
		"below a restriction": {
			objects{restricted, web(api)}, web(api, strips), "Labels[" + cluster.LabelDomainStripPrefix + "]",
		},
		"it does so already": {objects{restricted, web(api, strips)}, web(api, strips, replicas(2)), allowed},
		"below an open name": {objects{db(shop), web(api)}, web(api, strips), allowed},
	}.check(t)
	transactions{"a removal": {objects{restricted, web(api, strips)}, removes(web()), allowed}}.check(t)
}
