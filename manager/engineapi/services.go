package engineapi

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/admit"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/https/rules"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/stack/domaincheck"
	"github.com/miniswarm/miniswarm/internal/stack/releases"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/imagecheck"
)

// These endpoints implement Docker's /services API. Create and update first do the slow checks, such as querying the
// registry. They then authorize (admit) and validate the spec inside the transaction, which is retried if the state has
// changed. The orchestrator creates the tasks later.

const headerRegistryAuth = "X-Registry-Auth"

func listServices(c Manager, w http.ResponseWriter, r *http.Request) error {
	args, err := readFilters(r, "name", "id", "label", "mode", "runtime")
	if err != nil {
		return err
	}
	status, err := httpapi.Bool(r, "status")
	if err != nil {
		return err
	}
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	out := []swarm.Service{}
	for svc := range snap.Services() {
		if !matchesService(args, svc) {
			continue
		}
		shown := objects.WithIPv6(snap, objects.ClientService(svc))
		if status {
			shown.ServiceStatus = objects.ServiceStatus(snap, svc)
		}
		out = append(out, shown)
	}
	return reply(w, http.StatusOK, out)
}

func matchesService(args filters.Args, svc *cluster.Service) bool {
	return matchesPrefix(args, "name", svc.Spec.Name) &&
		matchesPrefix(args, "id", svc.ID) &&
		matchesLabels(args, "label", svc.Spec.Labels) &&
		(!args.Contains("mode") || args.ExactMatch("mode", specs.ModeName(svc.Spec.Mode))) &&
		(!args.Contains("runtime") || args.ExactMatch("runtime", string(swarm.RuntimeContainer)))
}

func inspectService(c Manager, w http.ResponseWriter, r *http.Request) error {
	defaults, err := httpapi.Bool(r, "insertDefaults")
	if err != nil {
		return err
	}
	snap, svc, err := readObject[*cluster.Service](r.Context(), c, cluster.KindService, r.PathValue("id"))
	if err != nil {
		return err
	}
	shown := objects.WithIPv6(snap, objects.ClientService(svc))
	if defaults {
		shown.Spec = specs.WithDefaults(shown.Spec)
	}
	return reply(w, http.StatusOK, shown)
}

func (s *Server) createService(c Manager, w http.ResponseWriter, r *http.Request, spec swarm.ServiceSpec) error {
	if spec.Name == "" {
		spec.Name = randomName()
	}
	asked := settings.Replicas(&spec)
	countInFile := isPartOfRelease(r) && specs.KeepCount(&spec, nil)
	if err := specs.Normalize(&spec, apiversion.Of(r)); err != nil {
		return err
	}
	warnings, err := s.pinStoredImage(c, r, &spec, nil)
	if err != nil {
		return err
	}
	warnings = append(warnings, s.images.PinDigest(r, &spec, nil)...)
	warnings = append(warnings, specs.Warnings(spec)...)
	login := imagecheck.Login{Auth: r.Header.Get(headerRegistryAuth)}
	if err := s.images.CheckChange(r.Context(), c, nil, spec, login); err != nil {
		return err
	}
	warnings = append(warnings, s.images.WarnOfLocal(r.Context(), c, nil, spec, login.Auth)...)
	if err := checkProxyPorts(r.Context(), c, spec); err != nil {
		return err
	}
	if asked > 1 { // Docker's command asks for 1 if its user names no number
		warnings = append(warnings, specs.ScaledOtherwise(asked, spec)...)
	}
	id := c.IDs().Next()
	var ofCluster []string
	_, err = c.Update(r.Context(), func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		ofCluster = specs.BalanceWarnings(snap, spec)
		allowed := spec
		restrictionNotes, err := admittedSpec(r, snap, &allowed, nil, isPartOfRelease(r))
		if err != nil {
			return nil, err
		}
		resolved, changes, err := specs.Resolve(snap, allowed, c.IDs())
		if err != nil {
			return nil, err
		}
		if err := specs.Validate(snap, resolved, nil); err != nil {
			return nil, err
		}
		if err := specs.CheckNewName(snap, resolved.Name); err != nil {
			return nil, err
		}
		ofSecrets, err := checkCertificates(snap, resolved, nil)
		if err != nil {
			return nil, err
		}
		ofCluster = slices.Concat(ofCluster, restrictionNotes, ofSecrets)
		imageGuards, err := storedimages.Require(snap, &resolved)
		if err != nil {
			return nil, err
		}
		svc := &cluster.Service{RegistryAuth: r.Header.Get(headerRegistryAuth)}
		svc.ID, svc.Spec = id, resolved
		svc.FileRestrictions = admit.FileRestrictions(snap, &spec, nil, isPartOfRelease(r), nil)
		svc.WaitsForData = replicadata.WaitsByDefault(snap, svc)
		svc.CountInFile = countInFile && snap.CheckFeature(cluster.FeatureCountInFile) == nil
		jobs.StartRun(svc)
		ofCluster = append(ofCluster, specs.DomainWarnings(snap, resolved, nil)...)
		ofCluster = append(ofCluster, volumeplace.Warnings(snap, nil, svc)...)
		if resolved.EndpointSpec != nil {
			svc.Endpoint.Spec = *resolved.EndpointSpec
		}
		return &cluster.Txn{
			Time:    time.Now(),
			Guards:  append(specGuards(snap), imageGuards...),
			Changes: append(changes, cluster.CreateOf(svc)),
		}, nil
	})
	if err != nil {
		return s.explainUnknownNetwork(r.Context(), err)
	}
	warnings = append(warnings, ofCluster...)
	return reply(w, http.StatusCreated, swarm.ServiceCreateResponse{ID: id, Warnings: warnings})
}

// specGuards are preconditions that make a transaction fail if the objects that a specification was checked against
// have changed: services, with their names and ports, and the networks, secrets and configs that it refers to.
func specGuards(snap *cluster.Snapshot) []cluster.Guard {
	var guards []cluster.Guard
	for _, k := range []cluster.Kind{cluster.KindService, cluster.KindNetwork, cluster.KindSecret, cluster.KindConfig} {
		guards = append(guards, cluster.Guard{Kind: k, Index: snap.Index()})
	}
	return guards
}

func (s *Server) updateService(c Manager, w http.ResponseWriter, r *http.Request, spec swarm.ServiceSpec) error {
	version, err := httpapi.Version(r, "service")
	if err != nil {
		return err
	}
	query := r.URL.Query()
	rollback := query.Get("rollback")
	if rollback != "" && rollback != "none" && rollback != "previous" {
		return apierror.New(http.StatusInternalServerError, "unrecognized rollback option %s", rollback)
	}
	creds := specs.Credentials{Auth: r.Header.Get(headerRegistryAuth), From: query.Get("registryAuthFrom")}
	if creds.From != "" && creds.From != swarm.RegistryAuthFromSpec &&
		creds.From != swarm.RegistryAuthFromPreviousSpec {
		return apierror.BadRequest("invalid registryAuthFrom '%s'", creds.From)
	}
	canary, err := canaryRequest(r, isPartOfRelease(r))
	if err != nil {
		return err
	}
	asked := settings.Replicas(&spec)
	isFromFile := isPartOfRelease(r) && r.Header.Get(api.HeaderStoredSpec) == ""
	countInFile := isPartOfRelease(r) && specs.KeepCount(&spec, serviceBeforeUpdate(c, r.PathValue("id")))
	if err := specs.Normalize(&spec, apiversion.Of(r)); err != nil {
		return err
	}
	var warnings, ofChange []string
	if rollback != "previous" { // a rollback ignores the specification in the request
		old := withUsableLogin(r.Context(), serviceBeforeUpdate(c, r.PathValue("id")), imagecheck.ImageOf(spec))
		if warnings, err = s.pinStoredImage(c, r, &spec, old); err != nil {
			return err
		}
		warnings = append(warnings, s.images.PinDigest(r, &spec, old)...)
		warnings = append(warnings, specs.Warnings(spec)...)
		login := imagecheck.Login{Auth: creds.Auth, Uncertain: creds.From == swarm.RegistryAuthFromPreviousSpec}
		if err := s.images.CheckChange(r.Context(), c, old, spec, login); err != nil {
			return err
		}
		warnings = append(warnings, s.images.WarnOfLocal(r.Context(), c, old, spec, login.Auth)...)
		if err := checkProxyPorts(r.Context(), c, spec); err != nil {
			return err
		}
	}
	before := statusesBeforeUpdate(c, r, spec, rollback == "previous")
	_, err = c.Update(r.Context(), func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		svc, err := objects.Find[*cluster.Service](snap, cluster.KindService, r.PathValue("id"))
		if err != nil {
			return nil, err
		}
		allowed := spec
		restrictionNotes, err := admittedSpec(r, snap, &allowed, svc, isFromFile)
		if err != nil {
			return nil, err
		}
		resolved, changes, err := specs.Resolve(snap, allowed, c.IDs())
		if err != nil {
			return nil, err
		}
		if err := specs.Validate(snap, resolved, svc); err != nil {
			return nil, err
		}
		if err := specs.CheckImmutable(snap, svc, resolved); err != nil {
			return nil, err
		}
		version := version
		if svc.OnlyScaledSince(version) { // clients cannot be expected to race with the autoscaler
			version = svc.Version.Index
		}
		next := *svc
		if rollback == "previous" {
			if err = specs.RollBack(&next); err == nil {
				err = specs.CheckDomains(snap, next.Spec, svc)
				restrictionNotes = rules.KeptByRollback(svc.Spec, *svc.PreviousSpec)
			}
		} else {
			if err := specs.CheckFurtherReplicas(snap, resolved, svc, asksIfEmpty(r.Context(), c)); err != nil {
				return nil, err
			}
			explicit := r.Header.Values(api.HeaderRestrict)
			next.FileRestrictions = admit.FileRestrictions(snap, &spec, svc, isFromFile, explicit)
			if err := specs.Update(&next, resolved, version, creds); err != nil {
				return nil, err
			}
			specs.Redeploy(snap, &next, svc, time.Now())
			err = specs.SetCanary(snap, &next, svc, canary, time.Now())
		}
		if err != nil {
			return nil, err
		}
		if err := specs.CheckLimits(snap, next.Spec, svc); err != nil { // a rollback may exceed them, too
			return nil, err
		}
		imageGuards, err := storedimages.Require(snap, &next.Spec)
		if err != nil {
			return nil, err
		}
		ofChange = specs.WidenedPorts(svc.Spec, next.Spec)
		if rollback != "previous" {
			ofChange = append(ofChange, specs.ScaledOtherwise(asked, next.Spec)...)
		}
		ofChange = append(ofChange, specs.HostModeWarnings(svc, next.Spec)...)
		ofChange = append(ofChange, specs.BalanceWarnings(snap, next.Spec)...)
		ofChange = append(ofChange, specs.DomainWarnings(snap, next.Spec, svc)...)
		checked := svc
		if rollback == "previous" { // a secret that is gone must not hold up a rollback
			checked = &next
			if _, err := rules.Of(snap, &next); err != nil {
				ofChange = append(ofChange, "the service's domains return 503: "+err.Error())
			}
		}
		ofSecrets, err := checkCertificates(snap, next.Spec, checked)
		if err != nil {
			return nil, err
		}
		ofChange = slices.Concat(ofChange, restrictionNotes, ofSecrets)
		ofChange = append(ofChange, volumeplace.Warnings(snap, svc, &next)...)
		ofChange = append(ofChange, releases.Undone(snap, r.Header.Get(api.HeaderRelease), svc, next.Spec)...)
		jobs.AfterUpdate(&next, svc)
		if isPartOfRelease(r) {
			next.CountInFile = countInFile && snap.CheckFeature(cluster.FeatureCountInFile) == nil
		} else {
			next.DomainCheck = domaincheck.Open(snap, svc, &next, before)
		}
		if svc.Version.Index != version { // Docker checks the version last, too
			return nil, httpapi.ErrOutOfSequence
		}
		markUnchanged(w, specs.SameMeaning(svc.Spec, next.Spec) && next.RegistryAuth == svc.RegistryAuth &&
			slices.Equal(next.CanarySlots, svc.CanarySlots) &&
			next.UpdateStatus == nil && reflect.DeepEqual(next.JobStatus, svc.JobStatus))
		return &cluster.Txn{
			Time:    time.Now(),
			Guards:  append(specGuards(snap), imageGuards...),
			Changes: append(changes, cluster.UpdateOf(&next)),
		}, nil
	})
	if err != nil {
		return s.explainUnknownNetwork(r.Context(), err)
	}
	return reply(w, http.StatusOK, swarm.ServiceUpdateResponse{Warnings: append(warnings, ofChange...)})
}

// canaryRequest reads [api.HeaderCanary].
func canaryRequest(r *http.Request, inRelease bool) (specs.CanaryRequest, error) {
	text := r.Header.Get(api.HeaderCanary)
	replicas, err := strconv.Atoi(cmp.Or(text, "0"))
	if err != nil || replicas < 0 {
		return specs.CanaryRequest{}, apierror.BadRequest("invalid canary %.40q: use a number of replicas", text)
	}
	return specs.CanaryRequest{IsSet: text != "" || inRelease, Replicas: replicas, InRelease: inRelease}, nil
}

func removeService(c Manager, w http.ResponseWriter, r *http.Request) error {
	txn := func(_ *cluster.Snapshot, svc *cluster.Service) (*cluster.Txn, error) {
		return &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{cluster.RemoveSeen(svc)}}, nil
	}
	return changeObject(c, w, r, cluster.KindService, http.StatusOK, txn)
}

// randomName returns a name for a service that was created without one.
func randomName() string {
	var b [6]byte
	_, _ = rand.Read(b[:]) // crypto/rand has no errors
	return "service-" + hex.EncodeToString(b[:])
}

// serviceBeforeUpdate returns the service that an update is about, nil if there is none. The update itself then
// reports the error.
func serviceBeforeUpdate(c Manager, ref string) *cluster.Service {
	snap, _, _ := c.Stale() // the leader has every service that a client can know of
	svc, _ := objects.Find[*cluster.Service](snap, cluster.KindService, ref)
	return svc
}
