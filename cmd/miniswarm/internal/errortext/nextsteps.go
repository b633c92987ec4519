package errortext

import (
	"regexp"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/client/converge"
)

// This file adds hints ("next steps") to error messages. Most come from package apierror, which has advice for each
// known reason why the daemon refuses a request.

// patternSteps are for refusals whose step depends on the rest of the line. They replace the advice of the reason.
var patternSteps = []struct {
	refusal *regexp.Regexp
	step    string // empty for none; ${1} is the first group of refusal
}{
	{
		regexp.MustCompile(`expanding (mounts|hostname) failed: .*function "\w+" not defined`),
		"The placeholders are {{.Task.Slot}}, {{.Task.ID}}, {{.Task.Name}}, {{.Service.ID}}, {{.Service.Name}},\n" +
			"{{.Service.Labels.KEY}}, {{.Node.ID}}, {{.Node.Hostname}}, {{.Node.Platform.OS}}\n" +
			"and {{.Node.Platform.Architecture}}.",
	},
	{
		regexp.MustCompile(`Error response from daemon: (context deadline exceeded|timed out)$`),
		"The daemon gave up waiting for a manager or for Docker Engine; 'miniswarm doctor' checks both.\n" +
			"Before you repeat a change, check whether it was made.",
	},
	{regexp.MustCompile(`certificate key mismatch: `), ""}, // a stored key, not that of --ca-key
	{
		regexp.MustCompile(`incomplete log stream.*node \S+ (is not available|disconnected|(has|does) not answer)`),
		"'miniswarm node ls' shows which nodes are down.",
	},
}

// hasOwnStep matches the messages that contain a refusal with advice and already say what to do.
var hasOwnStep = regexp.MustCompile(
	`failed to create service .*already exists|` +
		`; (to join again, run|create this network again)|request fewer lines with --tail`,
)

// withNextSteps adds the next step below each line of an error that has one. It adds the same step only once.
func withNextSteps(text string) string {
	var out []string
	for line := range strings.SplitSeq(text, "\n") {
		out = append(out, line)
		if strings.HasPrefix(line, converge.OutputPrefix) || strings.Contains(line, "a bug in miniswarm") ||
			hasOwnStep.MatchString(line) {
			continue
		}
		for _, step := range stepsFor(line) {
			if step != "" && !slices.Contains(out, step) {
				out = append(out, step)
			}
		}
	}
	return strings.Join(out, "\n")
}

// stepsFor returns the next steps for one line of an error.
func stepsFor(line string) []string {
	for _, p := range patternSteps {
		if match := p.refusal.FindStringSubmatchIndex(line); match != nil {
			return []string{string(p.refusal.ExpandString(nil, p.step, line, match))}
		}
	}
	return apierror.AdviceFor(line)
}
