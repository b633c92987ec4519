package compose

import (
	"fmt"
	"strings"
)

// pullPolicyPath is the key pull_policy. An invalid value gets only a note, because earlier releases accept any.
const pullPolicyPath = "services.*.pull_policy"

// PullPolicy says where a deployment gets the image of a service.
type PullPolicy int

const (
	// PullAlways resolves the tag at every deployment. It is the default.
	PullAlways PullPolicy = iota
	// PullMissing keeps the digest while the tag is unchanged.
	PullMissing
	// PullNever is like PullMissing, but prefers a build to a registry's image.
	PullNever
	// PullBuild builds the image at every deployment. Without the key build, it is like PullMissing.
	PullBuild
)

// PullPolicyOf returns the pull policy of the service with that key.
func PullPolicyOf(s *Stack, key string) PullPolicy { return s.services[key].pullPolicy }

// readPullPolicy reads pull_policy, and notes where its meaning differs from that under Compose.
func (c *service) readPullPolicy() {
	if c.raw["pull_policy"] == nil {
		return
	}
	at := c.at("pull_policy")
	switch value := fmt.Sprint(c.raw["pull_policy"]); {
	case value == "", value == "always":
	case value == "missing", value == "if_not_present":
		c.pullPolicy = PullMissing
	case value == "build":
		c.pullPolicy = PullBuild
	case value == "never":
		c.pullPolicy = PullNever
		if c.raw["build"] == nil {
			c.stack.note(at, "read as missing: a new tag is looked up in its registry, and nodes pull it; "+
				"to deploy a local image, run 'miniswarm image push'")
		}
	case value == "daily", value == "weekly", value == "refresh", strings.HasPrefix(value, "every_"):
		c.stack.note(at, "read as always: "+noPullTimes+"; to keep the deployed image, use missing")
	case c.stack.opts.SkipInterpolation: // the value may be a variable
	default:
		c.pullPolicy = PullMissing // a typo must not restart a database
		c.stack.note(at, fmt.Sprintf("read as missing: unknown value %q; use always, missing, never or build", value))
	}
}
