package errortext

import (
	"regexp"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/client/converge"
)

// Rewrite returns an error as a person should read it. The daemon words its errors exactly as Docker does, because
// Docker's clients read them. Here they lose what is noise on a terminal, name the miniswarm command, and say what to
// do.
func Rewrite(text string) string {
	lines := strings.Split(withNextSteps(text), "\n")
	for i, line := range lines {
		if !strings.HasPrefix(line, converge.OutputPrefix) { // what a container wrote stays as it is
			lines[i] = PlainWords(plainNumbers(line))
		}
	}
	return strings.Join(lines, "\n")
}

// FirstLine returns the first line of Rewrite, for commands that go on after the error.
func FirstLine(err error) string {
	line, _, _ := strings.Cut(Rewrite(err.Error()), "\n")
	return strings.TrimSuffix(line, ".")
}

// longTaskID matches the full id of a task. Docker's tables show its first 12 characters, which commands accept as
// well.
var longTaskID = regexp.MustCompile(`\b(task [0-9a-z]{12})[0-9a-z]{13}\b`)

// commandNames turns Docker's commands into ours.
var commandNames = strings.NewReplacer(
	`Use "docker swarm leave" to leave this swarm and join another one.`, "'miniswarm info' shows that cluster.",
	"docker swarm join-token", "miniswarm token",
	"docker swarm unlock", "miniswarm unlock",
	"docker swarm init", "miniswarm init",
	"docker swarm join", "miniswarm join",
	"docker swarm leave", "miniswarm leave",
	"Cannot connect to the Docker daemon at", "Cannot connect to the miniswarm daemon at",
)

// plainPhrases replaces Docker's phrases that name its internals. It drops advice that the reason gives better.
var plainPhrases = strings.NewReplacer(
	"swarm component could not be started", "the manager could not be started",
	"This node is not a swarm manager. Manager is being prepared or has trouble connecting to the cluster.",
	"The manager on this node is not ready yet, or cannot connect to the cluster.",
	"is a cluster manager and is a member of the raft cluster. It must be demoted to worker before removal",
	"is a manager and must be demoted before it can be removed",
	"can't remove member from the raft: this would result in a loss of quorum",
	"the managers would lose their majority",
	"Doing so may lose the consensus of your cluster.", "The other managers may be left without a majority.",
	"Without a Raft quorum your swarm will be inaccessible.", "Without a majority, the cluster cannot be managed.",
	" The only way to restore a swarm that has lost consensus is to reinitialize it with `--force-new-cluster`.", "",
	" Use `--force` to suppress this message.", "",
	" Use `--force` to ignore this message.", "",
	" Please unlock it first or use `--force` to ignore this message.", "",
	"minimum certificate expiry time is: ", "--cert-expiry must be at least ",
	"is a swarm predefined network", "is a built-in network",
	"meta: name must be provided", "name must be provided",
	"invalid name, only 64 [a-zA-Z0-9-_.] characters allowed, and the start and end character must be [a-zA-Z0-9]",
	"invalid name: use up to 64 letters, digits, dots, - and _, with a letter or digit at both ends",
	"TaskSpec: update-delay", "the delay of an update or rollback",
	"TaskSpec: update-monitor", "the monitoring time of an update or rollback",
	"TaskSpec: update-maxfailureratio cannot be less than 0 or bigger than 1",
	"the maximum failure ratio of an update or rollback must be from 0 to 1",
	"StartInterval in HealthConfig", "the health check's start interval",
	"StartPeriod in HealthConfig", "the health check's start period",
	"Interval in HealthConfig", "the health check's interval",
	"Timeout in HealthConfig", "the health check's timeout",
	"Retries in HealthConfig", "the health check's number of retries",
	"context deadline exceeded", "timed out",
)

// plainPatterns are like plainPhrases, for phrases with parts that vary.
var plainPatterns = []struct {
	phrase *regexp.Regexp
	plain  string
}{
	{ // the daemon's own error; without a prefix, it is this command's, about --host
		regexp.MustCompile(`(: Cannot connect to the) miniswarm daemon at (\S*/docker\.sock)`),
		"$1 Docker Engine at $2",
	},
	{regexp.MustCompile(`\. Is the docker daemon running\?([.,:;)])`), "$1"},
	{regexp.MustCompile(`\. Is the docker daemon running\?`), "."},
	{regexp.MustCompile(`(^|: )(?:Container|Task|Endpoint)Spec: `), "$1"},
	{
		regexp.MustCompile(`Removing this node leaves (\d+) managers out of (\d+)\.`),
		"That would leave $1 of $2 managers reachable.",
	},
	{
		regexp.MustCompile(`Datapath port number is not in valid range \((\d+)-(\d+)\) : `),
		"--data-path-port must be from $1 to $2, not ",
	},
	{
		regexp.MustCompile("`since` time \\(\\S+\\) cannot be after `until` time \\(\\S+\\)"),
		"--since must be the earlier time; durations count back from now, as in --since 1h --until 10m",
	},
	{
		regexp.MustCompile(`invalid CIDR: "([^"]+)"\. Subnet size is too small for pool: (\d+)`),
		"the address pool $1 is smaller than one subnet (/$2)",
	},
	// Docker calls numbers of 2^63 or more negative.
	{
		regexp.MustCompile(`Number of replicas must be (non-negative|at most 1000000)`),
		"Number of replicas must be from 0 to 1000000",
	},
	{
		regexp.MustCompile(`Maximum concurrent jobs must (not be negative|be at most 1000000)`),
		"a job can run at most 1000000 tasks at once (--max-concurrent)",
	},
	{
		regexp.MustCompile(`Total completed jobs must (not be negative|be at most 1000000)`),
		"a job can have at most 1000000 replicas",
	},
	{
		regexp.MustCompile(`template: :\d+:\d+: executing "" at <[^>]*>: can't evaluate field (\w+) in type [\w.*]+`),
		"there is no field $1",
	},
}

// clusterWords turn Docker's word "swarm" into "cluster", in the phrases that the daemon uses. Names of objects stay.
var clusterWords = []struct {
	phrase *regexp.Regexp
	plain  string
}{
	{regexp.MustCompile(`\ba swarm manager\b`), "a manager"},
	{regexp.MustCompile(`\bto swarm and\b`), "to a cluster and"},
	{regexp.MustCompile(`\bSwarm is\b`), "The cluster is"},
	{regexp.MustCompile(`\bswarm (is|could)\b`), "the cluster $1"},
	{regexp.MustCompile(`\b([Aa]|[Tt]he|[Tt]his|[Yy]our|no|new) swarm\b`), "$1 cluster"},
}

// PlainWords turns Docker's words in a message of the daemon into ours.
func PlainWords(text string) string {
	text = commandNames.Replace(plainPhrases.Replace(apierror.WithoutRPCCode(text)))
	for _, w := range slices.Concat(plainPatterns, clusterWords) {
		text = w.phrase.ReplaceAllString(text, w.plain)
	}
	return longTaskID.ReplaceAllString(text, "$1")
}

// parseError matches Go's error for a text that is not a number.
var parseError = regexp.MustCompile(
	`strconv\.Parse(\w+): parsing ("(?:[^"\\]|\\.)*"): (invalid syntax|value out of range)`,
)

// plainNumbers turns Go's errors about numbers into a sentence that says what the value must be.
func plainNumbers(text string) string {
	expected := map[string]string{
		"Uint": "a whole number, 0 or more", "Int": "a whole number", "Float": "a number", "Bool": "true or false",
	}
	return parseError.ReplaceAllStringFunc(text, func(found string) string {
		m := parseError.FindStringSubmatch(found)
		switch {
		case expected[m[1]] == "":
			return found
		case m[3] == "value out of range":
			return m[2] + " is too large"
		}
		return m[2] + " must be " + expected[m[1]]
	})
}
