package codec

import (
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
)

// A manager stops at a stored field that it does not know. These tables give the feature level that each newer field
// and object kind needs, so that the leader can refuse a write until every manager's version can decode it.

// laterFields has the stored fields that managers of the base feature level do not know, as "package.Type.Field". A
// field counts only where it is not zero, because zero fields are not written. testdata/format1.txt has all other
// fields, and TestEveryStoredFieldHasALevel finds one that is in neither list.
var laterFields = map[string]cluster.Feature{
	"cluster.Cluster.FeatureLevel": {Level: 2, Name: "raising the cluster's feature level"},
	"cluster.Secret.Replaced":      cluster.FeatureVersions,
	"cluster.Config.Replaced":      cluster.FeatureVersions,
	"cluster.Service.Scalings":     cluster.FeatureAutoscale,
	"cluster.Scaling.Time":         cluster.FeatureAutoscale,
	"cluster.Scaling.From":         cluster.FeatureAutoscale,
	"cluster.Scaling.To":           cluster.FeatureAutoscale,
	"cluster.Scaling.Reason":       cluster.FeatureAutoscale,
	"cluster.Scaling.Since":        cluster.FeatureAutoscale,

	"cluster.Image.RegistryDigests": cluster.FeatureRegistryDigests,

	"cluster.Cluster.PastLevel2":   {Level: 3, Name: "raising the cluster's feature level"},
	"cluster.Image.ForDeployment":  cluster.FeatureDeploymentImages,
	"cluster.Release.DependsOn":    cluster.FeatureReleaseOrder,
	"cluster.Dependency.Service":   cluster.FeatureReleaseOrder,
	"cluster.Dependency.On":        cluster.FeatureReleaseOrder,
	"cluster.Dependency.Condition": cluster.FeatureReleaseOrder,
	"cluster.Release.OnFailure":    cluster.FeatureOnFailure,
	"cluster.Release.Expected":     cluster.FeatureDomainCheck,

	"cluster.Cluster.LastBackup": cluster.FeatureLastBackup,
	"cluster.Backup.Taken":       cluster.FeatureLastBackup,
	"cluster.Backup.Host":        cluster.FeatureLastBackup,
	"cluster.Backup.Bytes":       cluster.FeatureLastBackup,
	"cluster.Backup.Volumes":     cluster.FeatureLastBackup,

	"cluster.Cluster.Grants":    cluster.FeatureAccess,
	"cluster.Grant.ID":          cluster.FeatureAccess,
	"cluster.Grant.Name":        cluster.FeatureAccess,
	"cluster.Grant.Created":     cluster.FeatureAccess,
	"cluster.Grant.Read":        cluster.FeatureAccess,
	"cluster.Grant.Logs":        cluster.FeatureAccess,
	"cluster.Grant.Stacks":      cluster.FeatureAccess,
	"cluster.Grant.Domains":     cluster.FeatureAccess,
	"cluster.Grant.Ports":       cluster.FeatureAccess,
	"cluster.Grant.MaxReplicas": cluster.FeatureAccess,
	"cluster.Grant.MaxBytes":    cluster.FeatureAccess,

	"cluster.Release.Author":       cluster.FeatureAccess,
	"cluster.Cluster.VolumeOwners": cluster.FeatureAccess,
	"cluster.Image.PushedBy":       cluster.FeatureAccess,

	"cluster.Service.GuardAuthors":     cluster.FeatureGuardAuthors,
	"cluster.Service.FileRestrictions": cluster.FeatureFileRestrictions,
	"cluster.Grant.Key":                cluster.FeatureGrantKey,

	"cluster.OutdatedVolume.Unrestored": cluster.FeatureUnrestored,

	"cluster.Release.Deploys": cluster.FeatureBaselines,

	"cluster.StatusDetails.ListensUnhealthy": cluster.FeatureListensUnhealthy,

	"cluster.UpdateDetails.BrokeDomain": cluster.FeatureDomainStatus,
	"cluster.Baseline.Digest":           cluster.FeatureDomainStatus,
	"cluster.BaselinePort.Status":       cluster.FeatureDomainStatus,
	"cluster.Service.DomainCheck":       cluster.FeatureDomainStatus,
	"cluster.DomainCheck.Expected":      cluster.FeatureDomainStatus,
	"cluster.DomainCheck.Failed":        cluster.FeatureDomainStatus,

	"cluster.Release.Failing":        cluster.FeatureExistingProblems,
	"cluster.Release.Withheld":       cluster.FeatureWithheldEdits,
	"cluster.WithheldEdit.Volume":    cluster.FeatureWithheldEdits,
	"cluster.WithheldEdit.Directory": cluster.FeatureWithheldEdits,
	"cluster.WithheldEdit.Files":     cluster.FeatureWithheldEdits,

	"cluster.UpdateDetails.RollbackDue": cluster.FeatureDeferredRollback,

	"cluster.Release.RetriedMigration": cluster.FeatureRetriedMigration,
	"cluster.Release.AssumedMigration": cluster.FeatureAssumedMigration,
	"cluster.Release.LongRunning":      cluster.FeatureAssumedMigration,

	"cluster.Task.RunningSince":      tasktime.FeatureRunningSince,
	"cluster.TaskPatch.RunningSince": tasktime.FeatureRunningSince,

	"cluster.Baseline.SlowStart": cluster.FeatureSlowStart,

	"cluster.Certificate.DNS":       cluster.FeatureDNSChallenge,
	"cluster.DNSChallenge.Values":   cluster.FeatureDNSChallenge,
	"cluster.DNSChallenge.Problem":  cluster.FeatureDNSChallenge,
	"cluster.DNSChallenge.SecretID": cluster.FeatureDNSChallenge,
	"cluster.TXTValue.Value":        cluster.FeatureDNSChallenge,
	"cluster.TXTValue.Order":        cluster.FeatureDNSChallenge,
	"cluster.TXTValue.Setting":      cluster.FeatureDNSChallenge,

	"cluster.Release.Notes": cluster.FeatureNotes,

	"cluster.Service.CountInFile": cluster.FeatureCountInFile,
	"cluster.Service.CanarySlots": cluster.FeatureCanary,

	"cluster.Service.RejectedVersions": cluster.FeatureRejectedVersions,

	"cluster.Service.WaitsForData": cluster.FeatureAllData,
	"cluster.Task.DataID":          cluster.FeatureAllData,
	"cluster.Task.HostData":        cluster.FeatureAllData,
	"cluster.HostData.Volume":      cluster.FeatureAllData,
	"cluster.HostData.Path":        cluster.FeatureAllData,
	"cluster.HostData.File":        cluster.FeatureAllData,
	"cluster.HostData.ReadOnly":    cluster.FeatureAllData,
	"cluster.HostData.Large":       cluster.FeatureAllData,
	"cluster.Volume.Expires":       cluster.FeatureAllData,
	"cluster.Volume.Adopted":       cluster.FeatureAllData,
	"cluster.Backup.Lacks":         cluster.FeatureAllData,

	"cluster.Task.OneOff":      cluster.FeatureOneOff,
	"cluster.OneOff.ServiceID": cluster.FeatureOneOff,
	"cluster.OneOff.Detached":  cluster.FeatureOneOff,
	"cluster.OneOff.Height":    cluster.FeatureOneOff,
	"cluster.OneOff.Width":     cluster.FeatureOneOff,

	"cluster.Task.Retry":                 cluster.FeatureDetails,
	"cluster.Task.Details":               cluster.FeatureDetails,
	"cluster.TaskPatch.Details":          cluster.FeatureDetails,
	"cluster.StatusDetails.Cause":        cluster.FeatureDetails,
	"cluster.StatusDetails.ExposedPorts": cluster.FeatureDetails,
	"cluster.Service.UpdateDetails":      cluster.FeatureDetails,
	"cluster.UpdateDetails.StartedAt":    cluster.FeatureDetails,
	"cluster.UpdateDetails.ErrorRate":    cluster.FeatureDetails,
	"cluster.UpdateDetails.FailedTask":   cluster.FeatureDetails,
	"cluster.UpdateDetails.RolledBack":   cluster.FeatureDetails,
	"cluster.UpdateDetails.Why":          cluster.FeatureDetails,
}

// laterKinds has the kinds of objects that managers of the base feature level do not know.
var laterKinds = map[cluster.Kind]cluster.Feature{
	cluster.KindVolume:      {Level: 2, Name: "moving or copying a volume"},
	cluster.KindNotifier:    {Level: 2, Name: "reporting failures to a URL"},
	cluster.KindImage:       cluster.FeatureImages,
	cluster.KindRelease:     cluster.FeatureReleases,
	cluster.KindCertificate: cluster.FeatureDomains,
	cluster.KindIssuer:      cluster.FeatureDomains,
	cluster.KindBaseline:    cluster.FeatureBaselines,
	cluster.KindAccess:      cluster.FeatureAccess,
}
