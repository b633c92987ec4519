package cluster

import "maps"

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

// With returns a copy with one more author.
func (a GuardAuthors) With(restriction string, author GuardAuthor) GuardAuthors {
	if a[restriction] == author {
		return a
	}
	with := GuardAuthors{}
	maps.Copy(with, a)
	with[restriction] = author
	return with
}
