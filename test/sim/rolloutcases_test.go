package sim

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strings"
)

// The values of the dimensions, as in the names of cases.
const (
	startFirst, stopFirst          = "start-first", "stop-first"
	oneReplica, twoReplicas        = "1-replica", "2-replicas"
	noCheck, fileCheck, imageCheck = "no-check", "file-check", "image-check"
	unexposed, byPort, byDomain    = "unexposed", "port", "domain"
	byHTTPPort                     = "http-port"

	stackDeploy, detachedDeploy, serviceUpdate = "deploy", "detach", "service-update"
	// updateThenScale changes a service that has 0 replicas, and starts it with a second command.
	updateThenScale = "update-then-scale"
	// The rollbacks restore the behavior's new version. A broken one worked at first, as before a change of the schema.
	stackRollback, serviceRollback = "stack-rollback", "service-rollback"

	firstRelease, afterGood, afterFailed, afterZero = "first", "after-good", "after-failed", "after-zero"
	pauseUpdate, rollBack                           = "pause", "rollback"
)

var dimensions = [...][]string{
	{startFirst, stopFirst},
	{oneReplica, twoReplicas},
	{noCheck, fileCheck, imageCheck},
	{unexposed, byPort, byHTTPPort, byDomain},
	{stackDeploy, detachedDeploy, serviceUpdate, updateThenScale, stackRollback, serviceRollback},
	{firstRelease, afterGood, afterFailed, afterZero},
	{pauseUpdate, rollBack},
}

// rolloutCase is a behavior with a value of each dimension. Replicas, check and exposure are those of web.
type rolloutCase struct {
	*behavior
	order, replicas, check, exposure, command, history, action string
}

func (c rolloutCase) values() []string {
	return []string{c.order, c.replicas, c.check, c.exposure, c.command, c.history, c.action}
}

func (c rolloutCase) String() string { return c.name + "/" + strings.Join(c.values(), ",") }

func (c rolloutCase) subjectName() string { return cmp.Or(c.subject, "web") }

func (c rolloutCase) isRollback() bool {
	return c.command == stackRollback || c.command == serviceRollback
}

func (c rolloutCase) replicasOf(service string) int {
	if service == "web" && c.replicas == twoReplicas {
		return 2
	}
	return 1
}

// exists reports whether the command can make the behavior's change after the history.
func (c rolloutCase) exists() bool {
	changesOthers := false
	for name, s := range c.new {
		changesOthers = changesOthers || name != c.subjectName() && s.program != c.old[name].program
	}
	_, migrates := c.new["migrate"]
	switch {
	case c.only != nil && !c.only(c):
		return false
	case c.command == serviceUpdate:
		return isUpdate(c) && !changesOthers
	case c.command == updateThenScale:
		return c.history == afterZero && !changesOthers
	case c.command == serviceRollback: // a service has only one previous version
		return c.history == afterGood && !changesOthers
	case c.command == stackRollback: // it reruns no migration, and finds an added service still running
		return isUpdate(c) && !migrates && len(c.old) == len(c.new)
	}
	return true
}

// casesOf returns all cases of a behavior.
func casesOf(b *behavior) (all []rolloutCase) {
	var extend func(v []string)
	extend = func(v []string) {
		if len(v) < len(dimensions) {
			for _, value := range dimensions[len(v)] {
				extend(append(v, value))
			}
		} else if c := (rolloutCase{b, v[0], v[1], v[2], v[3], v[4], v[5], v[6]}); c.exists() {
			all = append(all, c)
		}
	}
	extend(nil)
	return all
}

// coveringSample returns few of a behavior's cases that have all their combinations of strength values. It is the same
// for one seed, but differs between behaviors.
func coveringSample(cases []rolloutCase, seed uint64, strength int) (sample []rolloutCase) {
	if len(cases) == 0 || strength >= len(dimensions) {
		return cases
	}
	random := rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(cases[0].name))), seed))
	random.Shuffle(len(cases), func(i, j int) { cases[i], cases[j] = cases[j], cases[i] })
	uncovered := make([][]int, len(cases))
	for i, c := range cases {
		uncovered[i] = c.combinations(strength)
		// Every sample has the manual's recipe for zero downtime, in which the most rules apply.
		if c.order == startFirst && hasDomain(c) && c.history == afterGood && c.command == stackDeploy {
			uncovered[i] = append(uncovered[i], -1)
		}
	}
	for {
		best := 0
		for i := range cases {
			if len(uncovered[i]) > len(uncovered[best]) {
				best = i
			}
		}
		covered := slices.Clone(uncovered[best])
		if len(covered) == 0 {
			return sample
		}
		sample = append(sample, cases[best])
		for i := range cases {
			uncovered[i] = slices.DeleteFunc(uncovered[i], func(id int) bool { return slices.Contains(covered, id) })
		}
	}
}

// combinations returns a number for each choice of n of the case's values, with a digit for each dimension.
func (c rolloutCase) combinations(n int) (ids []int) {
	for chosen := range uint(1) << len(dimensions) {
		if bits.OnesCount(chosen) != n {
			continue
		}
		id := 0
		for d, value := range c.values() {
			if id *= 10; chosen&(1<<d) != 0 {
				id += 1 + slices.Index(dimensions[d], value)
			}
		}
		ids = append(ids, id)
	}
	return ids
}

// imageOf names the image of a service in a version of the stack.
func (c rolloutCase) imageOf(v stackVersion, service string) string {
	tag := cmp.Or(v[service].tag, "failed")
	switch v[service].program {
	case c.old[service].program:
		tag = "old"
	case c.new[service].program:
		tag = "new"
	}
	return fmt.Sprintf("%s:%s", service, tag)
}
