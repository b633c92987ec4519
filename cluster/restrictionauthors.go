package cluster

import "maps"

// FeatureGuardAuthors is what [Service.GuardAuthors] needs.
var FeatureGuardAuthors = Feature{4, "recording who has set a guard"}

// FeatureFileRestrictions is what [Service.FileRestrictions] needs.
var FeatureFileRestrictions = Feature{10, "recording the access restrictions of a Compose file"}

// GuardAuthor says who has set an access restriction ("guard" in stored names): a domain's basic auth or IP allowlist.
// Empty means an administrator.
type GuardAuthor string

// An access restriction is set by a deploy key or by an administrator.
const (
	GuardByKey           GuardAuthor = "key"
	GuardByAdministrator GuardAuthor = "administrator"
)

// GuardAuthors has the authors of a service's access restrictions, by the label of each restriction.
type GuardAuthors map[string]GuardAuthor

// With returns a copy with one more author, if the cluster can store that. Without deploy keys it raises no feature
// level.
func (a GuardAuthors) With(snap *Snapshot, restriction string, author GuardAuthor) GuardAuthors {
	hasKeys := snap.Cluster() != nil && len(snap.Cluster().Grants) > 0
	mayStore := snap.FeatureLevel() >= FeatureGuardAuthors.Level ||
		hasKeys && snap.CheckFeature(FeatureGuardAuthors) == nil
	if a[restriction] == author || a[restriction] == "" && !mayStore { // an existing record must never go stale
		return a
	}
	with := GuardAuthors{}
	maps.Copy(with, a)
	with[restriction] = author
	return with
}
