package deploy

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/versions"
)

// checkOldEngine refuses the keys that would get lost because the daemon offers the API version of an old engine.
func (p *planner) checkOldEngine() {
	version := p.apiVersion
	for _, spec := range p.declared {
		c := spec.TaskTemplate.ContainerSpec
		require := func(isSet bool, key, api string, engine int) {
			if isSet && versions.LessThan(version, api) {
				p.refuseKey(fmt.Sprintf("needs Docker Engine %d (API %s), but this node has API %s; "+
					"upgrade its engine, or remove the setting", engine, api, version), "services", p.key(spec.Name), key)
			}
		}
		lacksSeccomp := c.Privileges.Seccomp != nil && c.Privileges.Seccomp.Mode == swarm.SeccompModeUnconfined
		require(lacksSeccomp || c.Privileges.AppArmor != nil, "security_opt", "1.44", 25)
		hasExec := func(m mount.Mount) bool { return m.TmpfsOptions != nil && len(m.TmpfsOptions.Options) > 0 }
		require(slices.ContainsFunc(c.Mounts, hasExec), "tmpfs.exec", "1.46", 27)
		require(c.OomScoreAdj != 0, "oom_score_adj", "1.46", 27)
		if c.Healthcheck != nil && c.Healthcheck.StartInterval != 0 && versions.LessThan(version, "1.44") {
			p.note(spec, "healthcheck.start_interval", // the first checks only come later
				"ignored: needs Docker Engine 25 (API 1.44); this node has API "+version)
		}
	}
}
