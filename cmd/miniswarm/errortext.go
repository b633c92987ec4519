package main

import (
	"regexp"
	"strings"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
)

// errorText returns an error as a person should read it. The daemon words its errors exactly as Docker does, because
// Docker's clients read them. Here they lose what is noise on a terminal, name the miniswarm command, and say what to
// do.
func errorText(text string) string {
	lines := strings.Split(withNextSteps(text), "\n")
	for i, line := range lines {
		if !strings.HasPrefix(line, dockercli.OutputPrefix) { // what a container wrote stays as it is
			lines[i] = plainWords(plainNumbers(line))
		}
	}
	return strings.Join(lines, "\n")
}

// rpcCode is Docker's prefix for errors that came over gRPC.
var rpcCode = regexp.MustCompile(`rpc error: code = \w+ desc = `)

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
	". Is the docker daemon running?", ".",
	"Cannot connect to the Docker daemon at", "Cannot connect to the miniswarm daemon at",
)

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
	{regexp.MustCompile(`\b(init|join|leave|unlock) swarm:`), "cannot $1 the cluster:"},
}

// plainWords turns Docker's words in a message of the daemon into ours.
func plainWords(text string) string {
	text = commandNames.Replace(rpcCode.ReplaceAllString(text, ""))
	for _, w := range clusterWords {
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
