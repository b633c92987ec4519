// Package settings defines the cluster settings, and those that miniswarm adds to nodes, services and containers: name,
// scope, type, default and help, once. Flags, validation, the warning about unknown labels, 'miniswarm info' and
// docs/reference/settings.md follow from the table in table.go.
//
// A setting is stored in a field of Docker's types if there is one, and otherwise as a label, which every client of
// Docker's API can read and write. Code reads it through its variable: settings.StayWithVolumes.Bool(spec.Labels).
//
// A value takes this path. cmd/miniswarm/settingflags.go and its namesake in package dockercli declare the flags, and
// setting.go parses their text. clusterfields.go sets the fields of Docker's types. labels.go checks the labels that a
// client sends, and the value is stored with its object's spec. autoscale.go, domains.go and readytimeout.go read the
// settings that need more than a type.
//
// The options of the daemon's process are not here: they are flags of 'miniswarm daemon' and are not stored. If older
// nodes would do harm by ignoring a setting, it also needs a feature level; see [cluster.FeatureLevel].
package settings
