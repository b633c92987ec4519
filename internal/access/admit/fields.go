package admit

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file lists the spec fields and reserved labels that are within deploy key permissions.

// allowedFields has the fields of Docker's types that a key may set. The other files check the values of some.
var allowedFields = map[string]string{
	"swarm.Annotations":       "Name Labels",
	"swarm.Driver":            "Name Options",
	"swarm.ServiceSpec":       "Annotations TaskTemplate Mode UpdateConfig RollbackConfig EndpointSpec",
	"swarm.ServiceMode":       "Replicated Global ReplicatedJob GlobalJob",
	"swarm.ReplicatedService": "Replicas",
	"swarm.ReplicatedJob":     "MaxConcurrent TotalCompletions",
	"swarm.UpdateConfig":      "Parallelism Delay FailureAction Monitor MaxFailureRatio Order",
	"swarm.EndpointSpec":      "Mode Ports",
	"swarm.PortConfig":        "Name Protocol TargetPort PublishedPort PublishMode",

	"swarm.TaskSpec": "ContainerSpec Resources RestartPolicy Placement Networks LogDriver ForceUpdate Runtime",

	"swarm.ResourceRequirements":    "Limits Reservations",
	"swarm.Limit":                   "NanoCPUs MemoryBytes Pids",
	"swarm.Resources":               "NanoCPUs MemoryBytes",
	"swarm.RestartPolicy":           "Condition Delay MaxAttempts Window",
	"swarm.Placement":               "Constraints Preferences MaxReplicas Platforms",
	"swarm.PlacementPreference":     "Spread",
	"swarm.SpreadOver":              "SpreadDescriptor",
	"swarm.Platform":                "Architecture OS",
	"swarm.NetworkAttachmentConfig": "Target Aliases",

	"swarm.ContainerSpec": "Image Labels Command Args Hostname Env Dir User Groups Privileges Init StopSignal TTY " +
		"OpenStdin ReadOnly Mounts StopGracePeriod Healthcheck Hosts DNSConfig Secrets Configs Isolation " +
		"CapabilityAdd CapabilityDrop Ulimits OomScoreAdj",

	"swarm.Privileges":                "NoNewPrivileges",
	"swarm.DNSConfig":                 "Nameservers Search Options",
	"swarm.SecretReference":           "File SecretID SecretName",
	"swarm.SecretReferenceFileTarget": "Name UID GID Mode",
	"swarm.ConfigReference":           "File ConfigID ConfigName",
	"swarm.ConfigReferenceFileTarget": "Name UID GID Mode",
	"v1.HealthcheckConfig":            "Test Interval Timeout StartPeriod StartInterval Retries",
	"units.Ulimit":                    "Name Hard Soft",

	"mount.Mount":         "Type Source Target ReadOnly Consistency VolumeOptions TmpfsOptions",
	"mount.VolumeOptions": "NoCopy Labels Subpath DriverConfig",
	"mount.Driver":        "Name",
	"mount.TmpfsOptions":  "SizeBytes Mode Options",

	"swarm.NetworkSpec": "Annotations DriverConfiguration IPv6Enabled Internal Attachable IPAMOptions Scope",
	"swarm.IPAMOptions": "Driver",
	"swarm.SecretSpec":  "Annotations Data Templating",
	"swarm.ConfigSpec":  "Annotations Data Templating",
}

// unlisted returns the first field below v that is set and not in allowedFields.
func unlisted(path string, v reflect.Value) *denial {
	switch v.Kind() {
	case reflect.Pointer:
		return unlisted(path, v.Elem())
	case reflect.Slice:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			if f := unlisted(fmt.Sprintf("%s[%d]", path, i), v.Index(i)); f != nil {
				return f
			}
		}
	case reflect.Struct:
		allowed := strings.Fields(allowedFields[v.Type().String()])
		for field, value := range v.Fields() {
			below := strings.TrimPrefix(path+"."+field.Name, ".")
			if !slices.Contains(allowed, field.Name) && !isEmpty(value) {
				return notForKeys(below, "this field")
			}
			if f := unlisted(below, value); f != nil {
				return f
			}
		}
	}
	return nil
}

func isEmpty(v reflect.Value) bool {
	return v.IsZero() || (v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.Len() == 0
}

func notForKeys(field, what string) *denial {
	return &denial{field, "deploy keys may not set " + what, "remove it, or " + deployIt}
}

// oneOf refuses a value that is neither empty nor listed.
func oneOf[T ~string](field string, value T, allowed ...T) *denial {
	if value == "" || slices.Contains(allowed, value) {
		return nil
	}
	return notForKeys(field, fmt.Sprintf("%q", value))
}

// onlyOptions refuses an option that is not listed.
func onlyOptions(field string, options map[string]string, allowed ...string) *denial {
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if !slices.Contains(allowed, name) {
			return notForKeys(field+"["+name+"]", "this option")
		}
	}
	return nil
}

// serviceLabels are the labels of a service that programs act on, and that a key may set.
var serviceLabels = []string{
	"com.docker.stack.image", volumeplace.LabelLinked, volumeplace.LabelSharers, readiness.LabelExpose,
	settings.Alias.Label, settings.Autoscale.Label, settings.BackupExclude.Label, settings.Balance.Label,
	settings.Domain.Label, settings.DomainAllow.Label, settings.DomainCertificate.Label, settings.DomainCompress.Label,
	settings.DomainLog.Label, settings.DomainPassword.Label, settings.DomainRedirect.Label,
	settings.DomainUnavailablePage.Label, settings.Schedule.Label, settings.ScheduleOverlap.Label,
	settings.ScheduleTimezone.Label, settings.StayWithVolumes.Label, settings.UpdateMaxErrorRate.Label,
	settings.UpdateReadyTimeout.Label, cluster.LabelMaybeInit, cluster.LabelPlacementGroup, settings.Store.Label,
	settings.BackupInclude.Label, settings.DomainHeader.Label, settings.DomainStripPrefix.Label,
}

// volumeLabels are those of a mount's volume.
var volumeLabels = []string{cluster.LabelSeed}

// reservedLabels begin the labels that miniswarm, Docker and the usual proxies act on. Traefik ignores letter case.
var reservedLabels = []string{"miniswarm.", "io.miniswarm.", "com.docker.", "traefik.", "caddy"}

// checkLabels refuses reserved labels that are not allowed, and the name of another stack.
func checkLabels(field, stack string, labels map[string]string, allowed ...string) *denial {
	for _, label := range slices.Sorted(maps.Keys(labels)) {
		begins := func(prefix string) bool { return strings.HasPrefix(strings.ToLower(label), prefix) }
		isOwn := label == cluster.LabelStack && labels[label] == stack
		if slices.ContainsFunc(reservedLabels, begins) && !isOwn && !slices.Contains(allowed, settings.TableLabel(label)) {
			return notForKeys(field+"["+label+"]", "this label")
		}
	}
	return nil
}
