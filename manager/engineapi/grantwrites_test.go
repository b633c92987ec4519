package engineapi

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/admit"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/job/oneoff"
)

const ownLabels = `"Labels": {"com.docker.stack.namespace": "shop"}`

var foreignImage = "sha256:" + strings.Repeat("f", 64)

func inStack(stack, name string) swarm.Annotations {
	return swarm.Annotations{Name: name, Labels: map[string]string{cluster.LabelStack: stack}}
}

// shopSpec returns a service of the stack shop, with some JSON on top.
func shopSpec(t *testing.T, name, patch string) swarm.ServiceSpec {
	t.Helper()
	spec := serviceSpec(name)
	spec.Annotations = inStack("shop", name)
	if err := json.Unmarshal([]byte("{"+patch+"}"), &spec); err != nil {
		t.Fatalf("%s: %v", patch, err)
	}
	return spec
}

// aCertificate returns a certificate with its key.
func aCertificate(t *testing.T) []byte {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader) // the system's randomness does not fail
	c := &x509.Certificate{DNSNames: []string{"shop.test", "prod.test"}, NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	private, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err != nil || keyErr != nil {
		t.Fatal(err, keyErr)
	}
	return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
}

// withNeighbours returns the world of an administrator with the stacks shop, shop_db and prod, and that of a key for
// shop.
func withNeighbours(t *testing.T) (admin, key *world) {
	w := newWorld(t)
	w.engine.distribution = func(w http.ResponseWriter, r *http.Request) {
		isOnlyPushed := strings.Contains(r.URL.Path, "prod_web")
		if isOnlyPushed || strings.Contains(r.URL.Path, "private") && r.Header.Get(headerRegistryAuth) == "" {
			apierror.Write(w, apierror.New(http.StatusUnauthorized, "no login"))
			return
		}
		fmt.Fprintf(w, `{"Descriptor": {"digest": "sha256:%064d"}}`, 1)
	}
	objects := aCluster()
	objects[0].(*cluster.Cluster).VolumeOwners = map[string]string{"shop_taken": "other"}
	for _, n := range []*cluster.Node{aManager("node1", "vm1"), aNode("node2", "vm2")} {
		n.Description = cluster.WithVolumes(n.Description, []cluster.NodeVolume{{Name: "shop_old"}})
		n.Description.Engine.Labels["miniswarm.feature-level"] = fmt.Sprint(cluster.CurrentFeatureLevel)
		objects = append(objects, n)
	}
	for _, stack := range []string{"shop", "prod"} {
		n, s, c := &cluster.Network{}, &cluster.Secret{}, &cluster.Config{}
		n.ID, n.Spec.Annotations = stack+"net", inStack(stack, stack+"_default")
		s.ID, s.Spec.Annotations, s.Spec.Data = stack+"secret", inStack(stack, stack+"_key"), []byte("password")
		c.ID, c.Spec.Annotations, c.Spec.Data = stack+"config", inStack(stack, stack+"_page"), []byte("page")
		objects = append(objects, n, s, c)
	}
	cert := &cluster.Secret{}
	cert.ID, cert.Spec.Annotations, cert.Spec.Data = "shopcert", inStack("shop", "shop_cert"), aCertificate(t)
	earlier := &cluster.Secret{Replaced: true}
	earlier.ID, earlier.Spec.Name = "earlier", "shop_key"
	prod, db := aService("prodweb", "prod_web", 1), aService("dbmain", "shop_db_main", 1)
	prod.Spec.Annotations, db.Spec.Annotations = inStack("prod", "prod_web"), inStack("shop_db", "shop_db_main")
	prod.Spec.Labels[cluster.LabelDomain] = "prod.test:80"
	prod.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "shopnet", Aliases: []string{"api"}}}
	w.control.put(t, append(objects, cert, earlier, prod, db, &cluster.Image{
		ID: foreignImage, Names: []cluster.ImageName{{Name: "prod_web:latest"}}, Blobs: []cluster.Blob{{}},
		Platforms: []swarm.Platform{{OS: "linux", Architecture: "amd64"}},
	})...)
	key = w.grant(cluster.Grant{
		Name: "ci", Stacks: []string{"shop"}, Domains: []string{"shop.test", "prod.test/shop"}, Ports: []string{"8080"},
	})
	key.api = nil // Docker's document has no status 403 for most routes
	return w, key
}

// refusedAt sends a request that must be refused for a field, and must change nothing.
func (w *world) refusedAt(field, method, path string, body any) {
	w.t.Helper()
	before := w.control.snapshot()
	a := w.do(method, path, body)
	var e apierror.Error
	if _ = json.Unmarshal([]byte(a.body), &e); a.status < 400 ||
		field != "" && (a.status != http.StatusForbidden || !strings.HasSuffix(e.Field, field) ||
			!strings.Contains(e.Message, field) || !strings.Contains(e.Message, "administrator")) {
		w.t.Errorf("%s %s is not refused at %q: %d %.400s", method, path, field, a.status, a.body)
	}
	for _, k := range []cluster.Kind{cluster.KindService, cluster.KindNetwork, cluster.KindSecret, cluster.KindTask} {
		if w.control.snapshot().Modified(k) != before.Modified(k) {
			w.t.Errorf("%s %s has changed a %s", method, path, k)
		}
	}
}

func (w *world) updatePath(name string) string {
	return fmt.Sprintf("/services/%s/update?version=%d", name, w.control.snapshot().ServiceNamed(name).Version.Index)
}

func inTask(patch string) string      { return `"TaskTemplate": {` + patch + `}` }
func inContainer(patch string) string { return inTask(`"ContainerSpec": {` + patch + `}`) }
func inMount(patch string) string     { return inContainer(`"Mounts": [{"Target": "/x", ` + patch + `}]`) }
func inVolume(patch string) string {
	return inMount(`"Type": "volume", "Source": "shop_data", "VolumeOptions": {` + patch + `}`)
}
func volumeNamed(name string) string { return inMount(`"Type": "volume", "Source": "` + name + `"`) }
func inPort(patch string) string {
	return `"EndpointSpec": {"Ports": [{"TargetPort": 80, ` + patch + `}]}`
}
func secretWith(id, name string) string {
	return inContainer(`"Secrets": [{"SecretID": "` + id + `", "SecretName": "` + name + `", "File": {"Name": "x"}}]`)
}

// forbidden is a part of a spec, and the field that its refusal names. Without a field, nobody may deploy it.
type forbidden struct{ field, patch string }

// forbiddenAlways are the ways to root and to other stacks that stay closed after an administrator has deployed them.
var forbiddenAlways = []forbidden{
	{"Source", inMount(`"Type": "bind", "Source": "/"`)},
	{"Source", inMount(`"Type": "bind", "Source": "/etc", "ReadOnly": true`)},
	{"Source", inMount(`"Type": "bind", "Source": "/var/run/docker.sock"`)},
	{"Source", inMount(`"Type": "bind", "Source": "/mnt", "BindOptions": {"Propagation": "rshared"}`)},
	{"Source", inMount(`"Type": "bind", "Source": "/miniswarm.internal/../etc"`)},
	{"", inMount(`"Type": "npipe", "Source": "x"`)},
	{"", inMount(`"Type": "cluster", "Source": "x"`)},
	{"", inMount(`"Type": "image", "Source": "x"`)},
	{"", inMount(`"Type": "other", "Source": "/"`)},
	{"", inMount(`"Source": "/"`)},
	{"DriverConfig.Name", inVolume(`"DriverConfig": {"Name": "nfs"}`)},
	{"DriverConfig.Options", inVolume(`"DriverConfig": {"Options": {"type": "none", "o": "bind", "device": "/"}}`)},
	{"DriverConfig.Options", inVolume(`"DriverConfig": {"Options": {"type": "overlay", "o": "lowerdir=/etc"}}`)},
	{"DriverConfig.Options", inVolume(`"DriverConfig": {"Options": {"type": "ext4", "device": "/dev/sda"}}`)},
	{"DriverConfig.Options", inVolume(`"DriverConfig": {"Options": {"type": "nfs", "device": ":/"}}`)},
	{"Subpath", inVolume(`"Subpath": "x"`)},
	{"[miniswarm.create-folder]", inVolume(`"Labels": {"miniswarm.create-folder": "true"}`)},
	{"CapabilityAdd", inContainer(`"CapabilityAdd": ["CAP_SYS_ADMIN"]`)},
	{"CapabilityAdd", inContainer(`"capabilityadd": ["all"]`)},
	{"Seccomp", inContainer(`"Privileges": {"Seccomp": {"Mode": "unconfined"}}`)},
	{"AppArmor", inContainer(`"Privileges": {"AppArmor": {"Mode": "disabled"}}`)},
	{"SELinuxContext", inContainer(`"Privileges": {"SELinuxContext": {"Disable": true}}`)},
	{"CredentialSpec", inContainer(`"Privileges": {"CredentialSpec": {"File": "x"}}`)},
	{"Sysctls", inContainer(`"Sysctls": {"net.ipv4.ip_forward": "1"}`)},
	{"", inTask(`"Runtime": "plugin", "PluginSpec": {}`)},
	{"", inTask(`"Runtime": "attachment", "NetworkAttachmentSpec": {}`)},
	{"Isolation", inContainer(`"Isolation": "hyperv"`)},
	{"LogDriver.Name", inTask(`"LogDriver": {"Name": "syslog"}`)},
	{"[syslog-address]", inTask(`"LogDriver": {"Options": {"syslog-address": "unix:///x"}}`)},
	{"Target", inTask(`"Networks": [{"Target": "host"}]`)},
	{"Target", inTask(`"Networks": [{"Target": "bridge"}]`)},
	{"", inTask(`"Networks": [{"Target": "ingress"}]`)},
	{"Target", inTask(`"Networks": [{"Target": "prod_default"}]`)},
	{"Target", inTask(`"Networks": [{"Target": "prodn"}]`)},
	{"DriverOpts", inTask(`"Networks": [{"Target": "shopnet", "DriverOpts": {"a": "b"}}]`)},
	{"PublishMode", inPort(`"PublishedPort": 8080, "PublishMode": "host"`)},
	{"[io.miniswarm.pid]", inContainer(`"Labels": {"io.miniswarm.pid": "host"}`)},
	{"[miniswarm.privileged]", inContainer(`"Labels": {"miniswarm.privileged": "true"}`)},
	{"[miniswarm.devices]", inContainer(`"Labels": {"miniswarm.devices": "/dev/sda"}`)},
	{"[miniswarm.gpus]", inContainer(`"Labels": {"miniswarm.gpus": "all"}`)},
	{"[miniswarm.socket]", inContainer(`"Labels": {"miniswarm.socket": "engine"}`)},
	{"[com.docker.swarm.task.id]", inContainer(`"Labels": {"com.docker.swarm.task.id": "x"}`)},
	{"[com.docker.stack.namespace]", inContainer(`"Labels": {"com.docker.stack.namespace": "prod"}`)},
	{"[com.docker.stack.namespace]", `"Labels": {"com.docker.stack.namespace": "prod"}`},
	{"[com.docker.stack.namespace]", `"Labels": {"com.docker.stack.namespace": ""}`},
	{"[Traefik.http.routers.x.rule]", `"Labels": {"Traefik.http.routers.x.rule": "x"}`},
	{"Source", volumeNamed("prod_data")},
	{"Source", volumeNamed("shop_db_data")},
	{"Source", volumeNamed("shop_old")},
	{"Source", volumeNamed("shop_taken")},
	{"Source", volumeNamed(`shop_{{index .Service.Labels \"x\"}}`)},
	{"Secrets", secretWith("prodsecret", "prod_key")},
	{"", secretWith("prodsecret", "shop_key")},
	{"", secretWith("earlier", "shop_key")},
	{"Configs", inContainer(`"Configs": [{"ConfigID": "prodconfig", "ConfigName": "prod_page", "File": {"Name": "x"}}]`)},
	{"", `"Labels": {"miniswarm.domain": "shop.test:80", "miniswarm.domain.certificate": "prod_key"}`},
	{"-page]", `"Labels": {"miniswarm.domain": "shop.test:80", "miniswarm.domain.unavailable-page": "prod_page"}`},
	{".certificate]", `"Labels": {"miniswarm.domain": "prod.test/shop:80", "miniswarm.domain.certificate": "cert"}`},
	{"Ulimits[0]", inContainer(`"Ulimits": [{"Name": "memlock", "Soft": -1, "Hard": -1}]`)},
	{"OomScoreAdj", inContainer(`"OomScoreAdj": -1000`)},
	{"CapabilityAdd", inContainer(`"CapabilityDrop": ["ALL"], "CapabilityAdd": ["CHOWN", "net_admin"]`)},
	{"GenericResources", inTask(`"Resources": {"Reservations": {"GenericResources": ` +
		`[{"DiscreteResourceSpec": {"Kind": "gpu", "Value": 1}}]}}`)},
	{"Mode", `"Mode": {"Replicated": {"Replicas": 51}}`},
	{"Mode", `"Labels": {"miniswarm.autoscale": "min=1,max=51,cpu=0.5"}`},
	{"MemoryBytes", inTask(`"Resources": {"Reservations": {"MemoryBytes": 3000000000}}`)},
}

// forbiddenAtFirst is what a key may use once an administrator has deployed it for the stack.
var forbiddenAtFirst = []forbidden{
	{"PublishedPort", inPort(`"PublishedPort": 22`)},
	{"", inPort(`"PublishedPort": 2377`)},
	{"PublishedPort", inPort(`"PublishedPort": 8080, "Protocol": "udp"`)},
	{"PublishedPort", inPort(`"PublishedPort": 0`)},
	{"[miniswarm.domain]", `"Labels": {"miniswarm.domain": "new.test:80"}`},
	{"[miniswarm.domain]", `"Labels": {"miniswarm.domain": "prod.test/login:80"}`},
	{"[miniswarm.domain]", `"Labels": {"miniswarm.domain": "prod.test/shop/x:80"}`},
	{".redirect]", `"Labels": {"miniswarm.domain": "shop.test:80", "miniswarm.domain.redirect": "new.test"}`},
	{"Image", inContainer(`"Image": "prod_web"`)},
	{"Image", inContainer(`"Image": "miniswarm.internal/shop_web:latest@` + foreignImage + `"`)},
	{"Image", inContainer(`"Image": "registry.test/private:1"`)},
	{"Mounts", inMount(`"Type": "bind", "Source": "` + cluster.SentSource("x", foreignImage) + `"`)},
	{"Mounts", inVolume(`"Labels": {"miniswarm.seed": "` + foreignImage + `"}`)},
	{"Aliases", inTask(`"Networks": [{"Target": "shopnet", "Aliases": ["API"]}]`)},
	{"Hostname", inTask(`"Networks": [{"Target": "shopnet"}], "ContainerSpec": {"Hostname": "prod_web"}`)},
	{"Hostname", inPort(`"PublishedPort": 8080`) + "," + inContainer(`"Hostname": "db"`)},
	{"Hostname", inPort(`"PublishedPort": 8080`) + "," + inContainer(`"Hostname": "shop_db_main"`)},
	{"Hostname", `"Labels": {"miniswarm.domain": "shop.test:80"},` + inContainer(`"Hostname": "shop-api.prod.test"`)},
	{"Constraints", `"Labels": {"io.miniswarm.constraints-of-sharers": "[[\"node.role==manager\"]]"}`},
	{"Constraints", `"Labels": {"io.miniswarm.placement-group": "{\"Name\":\"g\",\"Node\":\"node1\"}"}`},
	{"[miniswarm.alias]", inTask(`"Networks": [{"Target": "shopnet"}]`) + `, "Labels": {"miniswarm.alias": "a.com"}`},
	{"Constraints", inTask(`"Placement": {"Constraints": ["node.role==manager"]}`)},
	{"Source", inMount(`"Type": "volume", "Source": "shop_old", "VolumeOptions": {` + ownLabels + `}`)},
}

func planOf(svc dryrun.Service) dryrun.Request {
	return dryrun.Request{Services: []dryrun.Service{svc}}
}

func TestKeysAreRefusedOnEveryWay(t *testing.T) {
	for i, c := range append(forbiddenAlways, forbiddenAtFirst...) {
		t.Run(fmt.Sprint(i, c.field), func(t *testing.T) {
			t.Parallel()
			admin, key := withNeighbours(t)
			must[any](key, http.StatusCreated, "POST", "/services/create", shopSpec(t, "shop_web", ""))
			fresh, bad := shopSpec(t, "shop_new", c.patch), shopSpec(t, "shop_web", c.patch)
			key.refusedAt(c.field, "POST", "/services/create", fresh)
			key.refusedAt(c.field, "POST", key.updatePath("shop_web"), bad)
			key.refusedAt(c.field, "POST", api.Plan.Path(), planOf(dryrun.Service{Spec: fresh}))
			key.refusedAt(c.field, "POST", api.Plan.Path(), planOf(dryrun.Service{ID: "shop_web", Spec: bad}))
			check := must[api.CheckResponse](key, http.StatusOK, "POST", api.Check.Path(),
				api.CheckRequest{Services: []swarm.ServiceSpec{bad}})
			if len(check.Problems) == 0 && c.field != "" && !strings.Contains(c.patch, "private") {
				t.Error("the check of a deployment finds no problem")
			}
			if c.field == "" {
				return
			}
			release := func(spec swarm.ServiceSpec) {
				r := must[api.Release](admin, http.StatusOK, "POST", api.BeginRelease.Path("shop"), api.BeginRequest{})
				must[any](admin, http.StatusOK, "POST", admin.updatePath("shop_web"), spec)
				must[any](admin, http.StatusOK, "POST", api.ReportRelease.Path("shop", r.ID),
					api.ReleaseReport{State: cluster.ReleaseSucceeded, Written: true})
			}
			release(bad)
			if i >= len(forbiddenAlways) {
				bad.TaskTemplate.ContainerSpec.Env = []string{"A=b"}
				must[any](key, http.StatusOK, "POST", key.updatePath("shop_web"), bad)
				return
			}
			release(shopSpec(t, "shop_web", ""))
			svc := *admin.control.snapshot().ServiceNamed("shop_web")
			if svc.PreviousSpec == nil {
				t.Fatal("there is nothing to go back to")
			}
			key.refusedAt(c.field, "POST", key.updatePath("shop_web")+"&rollback=previous", svc.Spec)
			key.refusedAt(c.field, "POST", api.Plan.Path(), planOf(dryrun.Service{ID: svc.ID, Rollback: true, Spec: svc.Spec}))
			if bad.Labels[cluster.LabelStack] == "shop" { // or it is in no release of the stack
				key.refusedAt(c.field, "POST", api.RollBackStack.Path("shop"), api.RollbackRequest{})
				key.refusedAt(c.field, "POST", api.RollBackStack.Path("shop"), api.RollbackRequest{DryRun: true})
			}
		})
	}
}

func TestKeysDeployOrdinaryServices(t *testing.T) {
	_, key := withNeighbours(t)
	for i, patch := range []string{
		volumeNamed("shop_data"), volumeNamed("shop_data{{.Task.Slot}}"), volumeNamed(""), inMount(`"Type": "tmpfs"`),
		secretWith("shopsecret", "shop_key"), inPort(`"PublishedPort": 8080`), `"Mode": {"Replicated": null, "Global": {}}`,
		inTask(`"Networks": [{"Target": "shop_default", "Aliases": ["web"]}]`), inTask(`"Networks": [{"Target": "none"}]`),
		inTask(`"Placement": {"Constraints": ["node.role==worker"]}, "Resources": {"Limits": {"MemoryBytes": 9000000}}`),
		`"Labels": {"io.miniswarm.constraints-of-sharers": "[[\"node.role==worker\"]]"}`, inContainer(`"Hostname": "db"`),
		`"Labels": {"io.miniswarm.expose": "9000"}`,
		`"Labels": {"miniswarm.domain": "shop.test:80", "miniswarm.domain.certificate": "cert"},` +
			inContainer(`"Hostname": "shop-web"`),
		inContainer(`"CapabilityDrop": ["ALL"], "CapabilityAdd": ["CAP_NET_BIND_SERVICE", "chown"]`),
		inMount(`"Type": "tmpfs", "TmpfsOptions": {"SizeBytes": 8000000000}`),
		inTask(`"LogDriver": {"Name": "json-file", "Options": {"max-size": "1m"}}`),
		inContainer(`"Healthcheck": {"Test": ["NONE"]}, "CapabilityDrop": ["ALL"], "Privileges": {"NoNewPrivileges": true}`),
		`"Labels": {"miniswarm.domain": "shop.test/api:80 prod.test/shop:80"}, "UpdateConfig": {"Order": "start-first"}`,
	} {
		spec := shopSpec(t, fmt.Sprint("shop_", i), patch)
		must[any](key, http.StatusOK, "POST", api.Plan.Path(), planOf(dryrun.Service{Spec: spec}))
		must[any](key, http.StatusCreated, "POST", "/services/create", spec)
		must[any](key, http.StatusOK, "POST", key.updatePath(spec.Name), spec)
	}
	toBuild := planOf(dryrun.Service{Spec: shopSpec(t, "shop_new", inContainer(`"Image": "private:latest"`))})
	toBuild.Unbuilt = []string{"private"}
	must[any](key, http.StatusOK, "POST", api.Plan.Path(), toBuild)
	if owners := key.control.snapshot().Cluster().VolumeOwners; owners["shop_data"]+owners["shop_data1"] != "shopshop" {
		t.Errorf("the volumes are not recorded: %v", owners)
	}
}

func TestKeysReachNoOtherObjects(t *testing.T) {
	_, key := withNeighbours(t)
	const stack = "[com.docker.stack.namespace]"
	network := func(patch string) string { return `{"Name": "shop_n", "Driver": "overlay", ` + ownLabels + patch + `}` }
	for _, c := range []struct {
		field, method, path string
		body                any
	}{
		{"Name", "POST", "/services/create", shopSpec(t, "prodw", "")},
		{"Name", "POST", "/services/create", shopSpec(t, "shop_db_new", "")},
		{"Target", "POST", "/v1.43/services/create", shopSpec(t, "shop_x", `"Networks": [{"Target": "host"}]`)},
		{"Mode", "POST", "/services/create", shopSpec(t, "shop_x",
			`"Mode": {"Replicated": null, "ReplicatedJob": {"TotalCompletions": 51}}`)},
		{stack, "POST", key.updatePath("prod_web"), shopSpec(t, "prod_web", "")},
		{stack, "DELETE", "/services/prodw", nil},
		{stack, "POST", api.Plan.Path(), dryrun.Request{Remove: []string{"prod_web"}}},
		{stack, "POST", api.Plan.Path(), dryrun.Request{Secrets: []dryrun.Object{{ID: "x", Name: "prod_key"}}}},
		{stack, "POST", api.BeginRelease.Path("prod"), "{}"},
		{stack, "POST", api.RollBackStack.Path("prod"), `{"DryRun": true}`},
		{stack, "DELETE", "/networks/prodnet", nil},
		{stack, "DELETE", "/secrets/prod_key", nil},
		{stack, "POST", "/secrets/prod_key/update?version=1", `{"Name": "prod_key", "Data": "eA==", ` + ownLabels + `}`},
		{stack, "POST", api.SecretContent.Path("prod_key"), api.ContentRequest{Data: []byte("password"), DryRun: true}},
		{stack, "POST", api.ConfigContent.Path("prod_page"), api.ContentRequest{Data: []byte("x")}},
		{stack, "POST", "/secrets/create", `{"Name": "shop_x", "Data": "eA=="}`},
		{"Name", "POST", "/secrets/create", `{"Name": "prod_next", "Data": "eA==", ` + ownLabels + `}`},
		{"", "POST", "/secrets/create", `{"Name": "shop_x", "Driver": {"Name": "vault"}, ` + ownLabels + `}`},
		{"", "POST", "/networks/create", network(`, "Ingress": true`)},
		{"", "POST", "/networks/create", network(`, "Driver": "bridge"`)},
		{"Name", "POST", "/networks/create", network(`, "Driver": "bridge", "Scope": "swarm"`)},
		{"ConfigFrom", "POST", "/networks/create", network(`, "ConfigFrom": {"Network": "x"}`)},
		{"Options[a]", "POST", "/networks/create", network(`, "Options": {"a": "b"}`)},
		{"Configs", "POST", "/networks/create", network(`, "IPAM": {"Config": [{"Subnet": "10.9.0.0/24"}]}`)},
		{"", "POST", "/volumes/create", "{}"},
		{"", "GET", "/distribution/..%2Fcontainers/json", nil},
	} {
		key.refusedAt(c.field, c.method, c.path, c.body)
	}
	must[any](key, http.StatusCreated, "POST", "/networks/create", network(""))
	must[any](key, http.StatusOK, "POST", api.SecretContent.Path("shop_key"), api.ContentRequest{Data: []byte("x")})
}

func TestLockedServicesAreOnlyLeftUnchanged(t *testing.T) {
	admin, key := withNeighbours(t)
	spec := shopSpec(t, "shop_agent", inContainer(`"CapabilityAdd": ["ALL"], `+
		`"Secrets": [{"SecretID": "shopsecret", "SecretName": "shop_key", "File": {"Name": "x"}}], `+
		`"Mounts": [{"Type": "volume", "Source": "shop_jobs", "Target": "/x", "VolumeOptions": {`+ownLabels+`}}]`))
	must[any](admin, http.StatusCreated, "POST", "/services/create", spec)
	svc := admin.control.snapshot().ServiceNamed(spec.Name)
	admin.control.put(t, aTask("task1", svc, 1, "node1", swarm.TaskStateRunning))
	must[any](key, http.StatusOK, "POST", key.updatePath(spec.Name), spec)
	if admin.control.snapshot().Service(svc.ID) != svc {
		t.Error("the service was written")
	}
	spec.TaskTemplate.ForceUpdate++
	key.refusedAt("CapabilityAdd", "POST", key.updatePath(spec.Name), spec)
	key.refusedAt("CapabilityAdd", "POST", key.updatePath(spec.Name), shopSpec(t, spec.Name, ""))
	key.refusedAt("CapabilityAdd", "DELETE", "/services/shop_agent", nil)
	key.refusedAt("CapabilityAdd", "POST", "/miniswarm/tasks/task1/engine/v1.44/containers/x/exec", "{}")
	key.refusedAt("Source", "POST", "/services/create", shopSpec(t, "shop_writer", volumeNamed("shop_jobs")))
	relay := shopSpec(t, "shop_relay", inContainer(`"Mounts": [{"Type": "volume", "Source": "shop_jobs", "Target": "/x"},`+
		`{"Type": "volume", "Source": "shop_inbox", "Target": "/y", "VolumeOptions": {`+ownLabels+`}}]`))
	must[any](admin, http.StatusCreated, "POST", "/services/create", relay)
	key.refusedAt("Source", "POST", "/services/create", shopSpec(t, "shop_writer", volumeNamed("shop_inbox")))
	for _, dry := range []bool{false, true} {
		key.refusedAt("Data", "POST", api.SecretContent.Path("shop_key"), api.ContentRequest{Data: []byte("x"), DryRun: dry})
	}

	paged := shopSpec(t, "shop_paged", `"Labels": {"miniswarm.domain": "shop.test:80", `+
		`"miniswarm.domain.unavailable-page": "prod_page"}`)
	must[any](admin, http.StatusCreated, "POST", "/services/create", paged)
	key.refusedAt("Data", "POST", "/configs/create", `{"Name": "shop_prod_page", "Data": "eA==", `+ownLabels+`}`)

	// The first service is free again, but its task is still the old one, and a failed update must not return to that.
	must[any](admin, http.StatusOK, "POST", admin.updatePath(spec.Name), shopSpec(t, spec.Name, ""))
	key.refusedAt("CapabilityAdd", "POST", "/miniswarm/tasks/task1/engine/v1.44/containers/x/exec", "{}")
	must[any](key, http.StatusOK, "POST", key.updatePath(spec.Name), shopSpec(t, spec.Name, ""))
	before := admin.control.snapshot().Service(svc.ID).PreviousSpec
	if before.TaskTemplate.ContainerSpec.CapabilityAdd != nil {
		t.Error("the service can still go back to its capabilities")
	}
}

func TestKeysKeepWhatALabelCanReturnTo(t *testing.T) {
	_, key := withNeighbours(t)
	must[any](key, http.StatusCreated, "POST", "/configs/create",
		`{"Name": "shop_prod_page", "Data": "eA==", `+ownLabels+`}`)
	must[any](key, http.StatusCreated, "POST", "/services/create", shopSpec(t, "shop_web",
		`"Labels": {"miniswarm.domain": "shop.test:80", "miniswarm.domain.unavailable-page": "prod_page"}`))
	must[any](key, http.StatusOK, "POST", key.updatePath("shop_web"), shopSpec(t, "shop_web", ""))
	key.refusedAt("-page]", "DELETE", "/configs/shop_prod_page", nil)
	must[any](key, http.StatusOK, "POST", api.ConfigContent.Path("shop_prod_page"), api.ContentRequest{Data: []byte("y")})
	must[any](key, http.StatusOK, "DELETE", "/services/shop_web", nil)
	must[any](key, http.StatusNoContent, "DELETE", "/configs/shop_prod_page", nil)
}

func TestOneOffTasksCountAsReservations(t *testing.T) {
	admin, key := withNeighbours(t)
	half := admin.control.snapshot().Node("node1").Description.Resources.MemoryBytes
	must[any](key, http.StatusCreated, "POST", "/services/create",
		shopSpec(t, "shop_web", inTask(fmt.Sprintf(`"Resources": {"Reservations": {"MemoryBytes": %d}}`, half))))
	snap := admin.control.snapshot()
	task, err := oneoff.NewTask(snap, snap.ServiceNamed("shop_web"), api.RunRequest{}, "run", time.Now())
	if err == nil {
		_, err = admit.Changes(snap, &cluster.Grant{Stacks: []string{"shop"}, MaxReplicas: 2}, "",
			[]cluster.Change{cluster.CreateOf(task)})
	}
	contains(t, fmt.Sprint(err), "more than half of the cluster")
}

func TestKeysOnlyRunPlainCommandsInTheirTasks(t *testing.T) {
	admin, key := withNeighbours(t)
	must[any](key, http.StatusCreated, "POST", "/services/create", shopSpec(t, "shop_web", ""))
	snap := admin.control.snapshot()
	admin.control.put(t, aTask("own", snap.ServiceNamed("shop_web"), 1, "node1", swarm.TaskStateRunning),
		aTask("other", snap.ServiceNamed("prod_web"), 1, "node1", swarm.TaskStateRunning))
	const own = "/miniswarm/tasks/own/engine/"
	key.refusedAt("Privileged", "POST", own+"v1.44/containers/x/exec", `{"privileged": true}`)
	key.refusedAt("namespace]", "POST", "/miniswarm/tasks/other/engine/containers/x/exec", "{}")
	key.refusedAt("namespace]", "POST", api.StopTask.Path("other"), nil)
	key.refusedAt("namespace]", "POST", api.RunTask.Path("prod_web"), "{}")
	for _, call := range []string{"GET containers/x/archive", "POST containers/create", "POST ports/80"} {
		method, path, _ := strings.Cut(call, " ")
		if a := key.do(method, own+path, nil); a.status != http.StatusForbidden {
			t.Errorf("%s: %d %s", call, a.status, a.body)
		}
	}
}

func TestStoredLoginsServeOnlyTheirRepository(t *testing.T) {
	admin, key := withNeighbours(t)
	image := func(name string) swarm.ServiceSpec {
		return shopSpec(t, "shop_web", inContainer(`"Image": "`+name+`"`))
	}
	admin.do("POST", "/services/create", image("registry.test/private:1"), headerRegistryAuth, "login")
	must[any](key, http.StatusOK, "POST", key.updatePath("shop_web"), image("registry.test/private:2"))
	key.refusedAt("Image", "POST", key.updatePath("shop_web"), image("registry.test/private-prod:1"))
	admin.engine.mu.Lock()
	admin.engine.distribution = func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(headerRegistryAuth) != "" {
			t.Error("another registry gets the login")
		}
		fmt.Fprint(w, "{}")
	}
	admin.engine.mu.Unlock()
	must[any](key, http.StatusOK, "POST", key.updatePath("shop_web"), image("other.test/app:1"))
	if admin.control.snapshot().ServiceNamed("shop_web").RegistryAuth != "" {
		t.Error("the nodes get the login for another registry")
	}
}

func TestNoStackTakesTheVolumeOfAKeyForItsOwn(t *testing.T) {
	admin, key := withNeighbours(t)
	must[any](key, http.StatusCreated, "POST", "/services/create", shopSpec(t, "shop_web", volumeNamed("shop_eu_data")))
	spec := shopSpec(t, "shop_eu_db", inMount(`"Type": "volume", "Source": "shop_eu_data", `+
		`"VolumeOptions": {"Labels": {"com.docker.stack.namespace": "shop_eu"}}`))
	spec.Labels[cluster.LabelStack] = "shop_eu"
	admin.refusedAt("", "POST", api.Plan.Path(), planOf(dryrun.Service{Spec: spec}))
	admin.refusedAt("", "POST", "/services/create", spec)
	spec.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions = nil // as for an external volume
	must[any](admin, http.StatusCreated, "POST", "/services/create", spec)
}

func TestADeploymentPassesALockedServiceThatWasRestartedAndScaled(t *testing.T) {
	admin, key := withNeighbours(t)
	patch := inContainer(`"CapabilityAdd": ["ALL"]`) + `, "Labels": {"miniswarm.autoscale": "min=1,max=5,cpu=0.5"}`
	stored, inFile := shopSpec(t, "shop_store", patch), shopSpec(t, "shop_store", patch)
	stored.TaskTemplate.ForceUpdate, stored.Mode.Replicated.Replicas = 1, new(uint64(3))
	must[any](admin, http.StatusCreated, "POST", "/services/create", stored)
	check := must[api.CheckResponse](key, http.StatusOK, "POST", api.Check.Path(),
		api.CheckRequest{Services: []swarm.ServiceSpec{inFile}})
	if len(check.Problems) > 0 {
		t.Errorf("the check finds %+v", check.Problems)
	}
	inFile.TaskTemplate.ForceUpdate = 1 // as both commands do when they write
	must[any](key, http.StatusOK, "POST", api.Plan.Path(), planOf(dryrun.Service{ID: "shop_store", Spec: inFile}))
	must[any](key, http.StatusOK, "POST", key.updatePath("shop_store"), inFile)
}

func TestKeysLearnBeforehandWhichStacksTheyMayChange(t *testing.T) {
	admin, key := withNeighbours(t)
	removal := api.StackAccess.Path("shop") + "?remove=true"
	key.refusedAt("namespace]", "GET", api.StackAccess.Path("prod"), nil)
	key.refusedAt("namespace]", "GET", api.ProbeStack.Path("prod"), nil)
	must[any](key, http.StatusOK, "GET", api.ProbeStack.Path("shop"), nil)
	must[any](key, http.StatusCreated, "POST", "/services/create", shopSpec(t, "shop_web", ""))
	must[any](key, http.StatusNoContent, "GET", removal, nil)
	must[any](admin, http.StatusCreated, "POST", "/services/create",
		shopSpec(t, "shop_agent", inContainer(`"CapabilityAdd": ["ALL"]`)))
	key.refusedAt("CapabilityAdd", "GET", removal, nil)
	must[any](key, http.StatusNoContent, "GET", api.StackAccess.Path("shop"), nil)
	must[any](admin, http.StatusNoContent, "GET", removal, nil)
}

func TestAChangedGrantKeepsItsImages(t *testing.T) {
	admin, _ := withNeighbours(t)
	set := func(g cluster.Grant, replace bool) *cluster.Grant {
		g.Key = testKey
		return new(must[api.GrantResponse](admin, http.StatusOK, "POST", api.CreateGrant.Path(),
			api.GrantRequest{Grant: g, Replace: replace}).Grant)
	}
	g := cluster.Grant{Name: "cd", Stacks: []string{"shop"}}
	img := &cluster.Image{ID: "i", Blobs: []cluster.Blob{{Size: 9}}}
	must[any](admin, http.StatusNotFound, "POST", api.CreateGrant.Path(), api.GrantRequest{Grant: g, Replace: true})
	if _, err := admit.Push(admin.control.snapshot(), set(g, false), img, nil); err != nil {
		t.Fatal(err)
	}
	admin.control.put(t, img)
	for _, g.MaxBytes = range []int64{10, 11} {
		changed, snap := set(g, true), admin.control.snapshot()
		if !admit.HasImage(snap, changed, img) || admit.CheckImageQuota(snap, changed, []cluster.Blob{{Size: 3}}) == nil {
			t.Errorf("the grant %s has lost its image, or that no longer counts", changed.ID)
		}
	}
	must[any](admin, http.StatusNoContent, "DELETE", api.RemoveGrant.Path(g.Name), nil)
	if admit.HasImage(admin.control.snapshot(), set(g, false), img) {
		t.Error("a new grant of that name has the image")
	}
}

func TestAdviceKeepsTheRightsOfTheGrant(t *testing.T) {
	_, key := withNeighbours(t)
	const has = "--deploy shop --domain prod.test/shop,shop.test --port 8080/tcp"
	const limits = " --max-replicas 50 --max-bytes 10GiB"
	contains(t, key.do("GET", "/events", nil).message(), "'miniswarm access create ci --read "+has+limits+" --replace'")
	contains(t, key.do("POST", "/services/create", shopSpec(t, "shop_web", inPort(`"PublishedPort": 8081`))).message(),
		"'miniswarm access create ci "+has+",8081/tcp"+limits+" --replace'")
}

func TestADryRunsTableHasOnlyTheKeysStack(t *testing.T) {
	_, key := withNeighbours(t)
	plan := planOf(dryrun.Service{Spec: shopSpec(t, "shop_new", inContainer(`"Hostname": "db"`))})
	plan.Release = &api.BeginRequest{Services: []string{"prod_web"}}
	table := fmt.Sprint(must[dryrun.Response](key, http.StatusOK, "POST", api.Plan.Path(), plan).Table)
	if !strings.Contains(table, "shop_new") || strings.Contains(table, "prod") {
		t.Errorf("the table is %s", table)
	}
}
