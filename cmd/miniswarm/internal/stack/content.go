package stack

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// changedContent matches the refusal to change the content of a secret or config: by the daemon, or by the check.
var changedContent = regexp.MustCompile(
	`(secret|config) (\S+)(?:: .*only updates to Labels are allowed| exists with other content)`,
)

// explainChangedContent adds what to do to the error of a deployment that would change the content of a secret or
// config through a daemon that knows no versions.
func explainChangedContent(err error, stack *compose.Stack, stackName string) error {
	if err == nil {
		return nil
	}
	m := changedContent.FindStringSubmatch(err.Error())
	if m == nil {
		return err
	}
	kind, name := m[1], m[2]
	path := []string{kind + "s", stack.KeyOf(stackName, kind+"s", name), "name"}
	written, where := cmp.Or(stack.RawValue(path...), name), stack.Position(path...)
	step := fmt.Sprintf("Give the new content a new name in the Compose file, for example:\n    name: %s_${VERSION}",
		written)
	if strings.Contains(written, "$") {
		step = fmt.Sprintf("Deploy with another value of the variable in its name, %q (%s).", written, where)
	}
	return advice.Add(err, "The cluster cannot store new content for %s %s under that name "+
		"until miniswarm is upgraded on the managers.\n%s", kind, name, step)
}
