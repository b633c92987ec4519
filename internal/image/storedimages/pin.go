package storedimages

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file resolves the image name in a service's spec to the digest of a stored image, one in the cluster's own image
// store, so that all replicas run the same content even if the name is pushed again.

// Pin gives spec the digest and the platforms of the image, if the cluster stores one of its name. It refuses an image
// that none of the service's nodes can run. old is the service that is updated, or nil. Pin modifies nothing that spec
// points to.
func Pin(snap *cluster.Snapshot, spec *swarm.ServiceSpec, old *cluster.Service) error {
	task := &spec.TaskTemplate
	if task.ContainerSpec == nil {
		return nil
	}
	ref, running := task.ContainerSpec.Image, runningImage(old)
	if ref == running && !Internal(ref) {
		return nil // scaling a service must not exchange its image for one that was pushed since
	}
	id, pinned := cluster.StoredImage(ref)
	img := snap.Image(id)
	if !pinned {
		var name string
		if img, name = Find(snap, ref); img != nil {
			ref = cluster.KeptRef(name, img.ID)
		} else if Internal(ref) {
			return NotStored(http.StatusUnprocessableEntity, ref)
		}
	}
	if img == nil {
		return nil // a dry run names images that it has not pushed; Require refuses them in a real change
	}
	container, placement := *task.ContainerSpec, *cmp.Or(task.Placement, &swarm.Placement{})
	container.Image, placement.Platforms = ref, placementPlatforms(img)
	task.ContainerSpec, task.Placement = &container, &placement
	if ref == running {
		return nil
	}
	return checkPlatforms(snap, img, placement)
}

// Notes says so if [Pin] is about to take a stored image for a name that has a registry's host: whoever pushes to that
// registry would otherwise believe that the service gets that image.
func Notes(snap *cluster.Snapshot, spec *swarm.ServiceSpec, old *cluster.Service) []string {
	c := spec.TaskTemplate.ContainerSpec
	if c == nil || c.Image == runningImage(old) {
		return nil
	}
	img, name := Hiding(snap, c.Image)
	if img == nil || !hasRegistry(name) {
		return nil
	}
	return []string{fmt.Sprintf("service %s gets image %s as it was pushed to the cluster, not from its registry; "+
		"to use the registry's, run 'miniswarm image rm %[2]s' and update or deploy again", spec.Name, name)}
}

// Hiding returns the stored image that takes the place of a registry's for ref, and its name. It returns nil if there
// is none, or if ref asks for the cluster's image.
func Hiding(snap *cluster.Snapshot, ref string) (*cluster.Image, string) {
	img, name := Find(snap, ref)
	if img == nil || Internal(ref) || !slices.Contains(currentNames(img), name) {
		return nil, ""
	}
	return img, name
}

func hasRegistry(name string) bool {
	named, err := reference.ParseNormalizedNamed(name)
	return err == nil && reference.Domain(named) != "docker.io"
}

func runningImage(old *cluster.Service) string {
	if old == nil || old.Spec.TaskTemplate.ContainerSpec == nil {
		return ""
	}
	return old.Spec.TaskTemplate.ContainerSpec.Image
}

// NotStored returns the error about an image that the cluster does not have.
func NotStored(status int, ref string) error {
	return apierror.ImageNotStored.Mark(apierror.New(status, "the cluster keeps no image %s", ref))
}

// placementPlatforms returns what Docker's client makes of an image's platforms: nodes call arm by other names.
func placementPlatforms(img *cluster.Image) []swarm.Platform {
	platforms := slices.Clone(img.Platforms)
	for i, p := range platforms {
		if p.Architecture == "arm" {
			platforms[i].Architecture = ""
		}
	}
	return platforms
}

// checkPlatforms refuses an image if the constraints leave nodes, and none of them can run it.
func checkPlatforms(snap *cluster.Snapshot, img *cluster.Image, placement swarm.Placement) error {
	if len(placement.Platforms) == 0 {
		return apierror.BadRequest("image %s names no platform, so it cannot run; build it again", Title(img))
	}
	nodes := scheduler.UnfitPlatforms(snap, placement)
	if len(nodes) == 0 {
		return nil
	}
	var has []string
	for _, p := range img.Platforms {
		has = append(has, p.OS+"/"+p.Architecture)
	}
	return apierror.WrongPlatform.Mark(apierror.New(http.StatusUnprocessableEntity,
		"image %s is for %s, but the service's nodes are %s",
		Title(img), strings.Join(has, ", "), strings.Join(nodes, ",")), strings.Join(nodes, ","))
}

// Require rejects a spec that refers to a stored image which does not exist. The transaction preconditions that it
// returns prevent the image's removal before the spec is committed. Other specs get none, because older managers cannot
// read them.
func Require(snap *cluster.Snapshot, spec *swarm.ServiceSpec) ([]cluster.Guard, error) {
	ids := cluster.StoredImages(&spec.TaskTemplate)
	if len(ids) == 0 {
		return nil, nil
	}
	for _, id := range ids {
		if snap.Image(id) == nil {
			return nil, NotStored(http.StatusUnprocessableEntity, id)
		}
	}
	return []cluster.Guard{{Kind: cluster.KindImage, Index: snap.Index()}}, nil
}
