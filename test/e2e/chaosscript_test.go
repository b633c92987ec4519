package e2e

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// chaosScript is a list of steps. As text, a step is a line, with " & " between its events:
//
//	release site on=vm2 ctrl-c=3s & power-cut vm1 after=2s for=10s
type chaosScript []chaosStep

// chaosStep has events that overlap. All faults end with the step, and the checks follow.
type chaosStep []chaosEvent

type chaosEvent struct {
	name string // in chaosKinds
	args []string
	on   string // the host of its commands; vm1 if empty
	// after is its delay within the step, and lasts the duration of a fault.
	after, lasts time.Duration
	// Its command gets SIGINT or SIGKILL after this time.
	ctrlC, kill time.Duration
}

func (e chaosEvent) kind() chaosKind   { return chaosKinds[e.name] }
func (e chaosEvent) interrupted() bool { return e.ctrlC > 0 || e.kill > 0 }

func (e *chaosEvent) durations() map[string]*time.Duration {
	return map[string]*time.Duration{"after": &e.after, "for": &e.lasts, "ctrl-c": &e.ctrlC, "kill": &e.kill}
}

func (e chaosEvent) String() string {
	words := append([]string{e.name}, e.args...)
	if e.on != "" {
		words = append(words, "on="+e.on)
	}
	durations := e.durations()
	for _, name := range slices.Sorted(maps.Keys(durations)) {
		if d := *durations[name]; d > 0 {
			words = append(words, name+"="+d.String())
		}
	}
	return strings.Join(words, " ")
}

func (s chaosStep) String() string   { return joinStrings(s, " & ") }
func (s chaosScript) String() string { return joinStrings(s, "\n") }

func joinStrings[T fmt.Stringer](all []T, separator string) string {
	var texts []string
	for _, one := range all {
		texts = append(texts, one.String())
	}
	return strings.Join(texts, separator)
}

func (s chaosStep) has(names ...string) bool {
	return slices.ContainsFunc(s, func(e chaosEvent) bool { return slices.Contains(names, e.name) })
}

func (s chaosStep) hasFault() bool {
	return slices.ContainsFunc(s, func(e chaosEvent) bool { return e.kind().fault })
}

// admits reports whether an event may overlap those of a step.
func (s chaosStep) admits(e chaosEvent) bool {
	return !slices.ContainsFunc(s, func(other chaosEvent) bool {
		alone := e.kind().alone || other.kind().alone
		return alone || slices.Contains(e.kind().notBeside, other.name) || slices.Contains(other.kind().notBeside, e.name)
	})
}

func (s chaosScript) events() chaosStep { return slices.Concat(s...) }

// checkNext returns an error if an event cannot follow the script.
func (s chaosScript) checkNext(e chaosEvent) error {
	hasWorkers := s.events().has("workers")
	hasBegun := slices.ContainsFunc(s, func(step chaosStep) bool { return !step.has("workers") })
	switch {
	case e.name == "workers" && len(s) > 0:
		return errors.New("workers must be the first event")
	case e.name == "grow" && hasBegun:
		return errors.New("grow must be the first event, or follow workers")
	case hasWorkers && e.name == "recover-quorum":
		return errors.New("recover-quorum needs three managers; remove it, or the event workers")
	case hasWorkers && e.host() != "vm1":
		return fmt.Errorf("%s is a worker, which accepts no commands; use on=vm1", e.on)
	}
	return nil
}

func parseChaosScript(text string) (script chaosScript, _ error) {
	for n, line := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		if line, _, _ = strings.Cut(line, "#"); strings.TrimSpace(line) == "" {
			continue
		}
		var step chaosStep
		for part := range strings.SplitSeq(line, "&") {
			e, err := parseChaosEvent(strings.Fields(part))
			if err != nil {
				return nil, fmt.Errorf("line %d: %w", n+1, err)
			}
			if err := script.checkNext(e); err != nil {
				return nil, fmt.Errorf("line %d: %w", n+1, err)
			}
			if !step.admits(e) {
				return nil, fmt.Errorf("line %d: %s cannot overlap %q; give it its own line", n+1, e.name, step)
			}
			step = append(step, e)
		}
		script = append(script, step)
	}
	return script, nil
}

func parseChaosEvent(words []string) (e chaosEvent, err error) {
	if len(words) > 0 {
		e.name = words[0]
	}
	kind, known := chaosKinds[e.name]
	if !known {
		return e, fmt.Errorf("there is no event %q; choose from %v", e.name, slices.Sorted(maps.Keys(chaosKinds)))
	}
	for _, word := range words[1:] {
		option, value, isOption := strings.Cut(word, "=")
		switch into := e.durations()[option]; {
		case !isOption:
			e.args = append(e.args, word)
		case option == "on" && slices.Contains(chaosHosts, value):
			e.on = value
		case into == nil:
			return e, fmt.Errorf("%s is no option; use on=%v, after, for, ctrl-c or kill", word, chaosHosts)
		default:
			if *into, err = time.ParseDuration(value); err != nil || *into < 0 {
				return e, fmt.Errorf("%s needs a duration, such as 3s", word)
			}
		}
	}
	if !slices.EqualFunc(kind.params, e.args, slices.Contains) {
		return e, fmt.Errorf("%s takes the arguments %v, not %v", e.name, kind.params, e.args)
	}
	return e, nil
}

// generateChaosScript returns a script with at least that many events.
func generateChaosScript(seed uint64, events int) (script chaosScript) {
	r := rand.New(rand.NewPCG(seed, 0))
	managers := chaosHosts
	if seed%4 >= 2 {
		script, managers = chaosScript{{{name: "workers"}}}, chaosHosts[:1]
	}
	var weighted []string
	for _, name := range slices.Sorted(maps.Keys(chaosKinds)) {
		if script.checkNext(chaosEvent{name: name}) == nil {
			weighted = append(weighted, slices.Repeat([]string{name}, chaosKinds[name].weight)...)
		}
	}
	overlap := func(first string) chaosStep {
		step := chaosStep{randomEvent(r, managers, first)}
		for range oneOf(r, 0, 0, 1, 1, 2) {
			e := randomEvent(r, managers, oneOf(r, weighted...))
			if e.after = randomDuration(r, 8*time.Second); step.admits(e) {
				step = append(step, e)
			}
		}
		for i, e := range step {
			if e.kind().command && r.IntN(5) == 0 {
				*oneOf(r, &step[i].ctrlC, &step[i].kill) = randomDuration(r, 8*time.Second)
			}
		}
		return step
	}
	if seed%2 == 1 {
		script = append(script, chaosStep{{name: "grow"}})
	}
	if seed%5 == 4 {
		script = append(script, chaosStep{{name: "lossy-network"}})
	}
	if seed%3 == 1 {
		script = append(script, chaosStep{{name: "public"}})
	}
	// Only ordinary use precedes the upgrade, because a bug of the last release cannot be fixed.
	if r.IntN(2) == 0 {
		for range r.IntN(3) {
			script = append(script, chaosStep{randomEvent(r, managers, oneOf(r, "release", "scale", "move", "backup"))})
		}
		script = append(script, overlap("upgrade"))
	}
	for len(script.events()) < events {
		script = append(script, overlap(oneOf(r, weighted...)))
	}
	return script
}

func randomEvent(r *rand.Rand, managers []string, name string) chaosEvent {
	e := chaosEvent{name: name}
	for _, choices := range e.kind().params {
		e.args = append(e.args, oneOf(r, choices...))
	}
	if e.kind().command {
		e.on = oneOf(r, managers...)
	}
	switch {
	case name == "freeze" || name == "cut": // evenly from 1 to 20 s, so that some end just as a replacement gets ready
		e.lasts = time.Duration(10+r.IntN(191)) * time.Second / 10
	case name == "gap": // 0.8 to 2 s, which leaves a node time to reconnect before it is Down
		e.lasts = time.Duration(8+r.IntN(13)) * time.Second / 10
	case name == "overload": // long enough for health checks to fail
		e.lasts = time.Duration(5+r.IntN(26)) * time.Second
	case e.kind().lasts:
		e.lasts = randomDuration(r, 20*time.Second)
	}
	return e
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// randomDuration prefers short times, because the first moments of an operation have the most steps.
func randomDuration(r *rand.Rand, limit time.Duration) time.Duration {
	const unit = 100 * time.Millisecond
	share := r.Float64()
	return unit + time.Duration(share*share*float64(limit)).Truncate(unit)
}

func TestChaosScriptsCanBeReplayed(t *testing.T) {
	unused := maps.Clone(chaosKinds)
	for _, seed := range testseed.Range(t, 100) {
		script := generateChaosScript(seed, 20)
		parsed, err := parseChaosScript(strings.ReplaceAll("# a comment\n\n"+script.String(), "\n", "\r\n"))
		if err != nil || !reflect.DeepEqual(parsed, generateChaosScript(seed, 20)) {
			t.Fatalf("seed %d: %v\n%s\nbecame\n%s", seed, err, script, parsed)
		}
		for _, e := range script.events() {
			delete(unused, e.name)
		}
	}
	for name := range unused {
		t.Errorf("no script has the event %s", name)
	}
}

func TestChaosScriptErrors(t *testing.T) {
	for text, want := range map[string]string{
		"backup\nrebot vm1":  `line 2: there is no event "rebot"`,
		"backup\ngrow":       "grow must be the first event",
		"backup &":           `there is no event ""`,
		"reboot vm9":         "reboot takes the arguments",
		"reboot":             "reboot takes the arguments",
		"reboot vm1 for=3":   "for=3 needs a duration",
		"backup on=vm9":      "on=vm9 is no option",
		"backup & recover":   "recover cannot overlap",
		"backup during=1s #": "during=1s is no option",

		"grow\nworkers":           "workers must be the first event",
		"workers\nbackup on=vm2":  "vm2 is a worker",
		"workers\nrecover-quorum": "needs three managers",
	} {
		if _, err := parseChaosScript(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}
