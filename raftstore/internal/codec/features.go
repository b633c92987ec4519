package codec

import "github.com/miniswarm/miniswarm/cluster"

// A manager stops at a stored field that it does not know. These tables give the feature level that each newer field
// and object kind needs, so that the leader can refuse a write until every manager's version can decode it.

// laterFields has the stored fields that the previous release does not know, as "package.Type.Field". A field counts
// only where it is not zero, because zero fields are not written. testdata/fields.txt has all other fields, and
// TestEveryStoredFieldHasALevel finds one that is in neither list.
var laterFields = map[string]cluster.Feature{
	"cluster.Grant.Key":                cluster.FeatureGrantKey,
	"cluster.Image.RegistryDigests":    cluster.FeatureRegistryDigests,
	"cluster.Service.CanarySlots":      cluster.FeatureCanary,
	"cluster.Service.CountInFile":      cluster.FeatureCountInFile,
	"cluster.Service.FileRestrictions": cluster.FeatureFileRestrictions,
	"cluster.Service.RejectedVersions": cluster.FeatureRejectedVersions,
}

// laterKinds has the kinds of objects that the previous release does not know.
var laterKinds = map[cluster.Kind]cluster.Feature{}
