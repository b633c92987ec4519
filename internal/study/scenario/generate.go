package scenario

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// maxGenerated limits the generated services, which are deployed one by one.
const maxGenerated = 999

// Generate describes services that are drawn from the scenario's random seed. Each one gets one value of each list.
type Generate struct {
	Services int      `yaml:"services"`
	Replicas []uint64 `yaml:"replicas"`
	// CPUs and Memory are reservations. Rate is a load in requests a second, 0 for none.
	CPUs   Names     `yaml:"cpus"`
	Memory Names     `yaml:"memory"`
	Rate   []float64 `yaml:"rate"`
}

// event returns the event that deploys the services of a seed, and gives them their loads.
func (g *Generate) event(seed uint64) (Event, error) {
	if g.Services < 1 || g.Services > maxGenerated {
		return Event{}, fmt.Errorf(`"generate" needs a number of "services" from 1 to %d`, maxGenerated)
	}
	random, loads := rand.New(rand.NewPCG(seed, 0)), Loads{}
	var text strings.Builder
	text.WriteString("services:\n")
	for i := range g.Services {
		name := fmt.Sprintf("app%03d", i+1)
		fmt.Fprintf(&text, "  %s: {image: app, deploy: {replicas: %d, resources: {reservations: {cpus: %q, memory: %q}}}}\n",
			name, draw(random, g.Replicas, 1), draw(random, g.CPUs, "0"), draw(random, g.Memory, "0"))
		if rate := draw(random, g.Rate, 0); rate > 0 {
			loads[name] = &LoadChange{Rate: &rate}
		}
	}
	stack := &Stack{text: []byte(text.String())}
	if err := stack.load(""); err != nil {
		return Event{}, fmt.Errorf(`"generate" needs "cpus" such as 0.5 and "memory" such as 512M: %w`, err)
	}
	return Event{Deploy: stack, Load: loads}, nil
}

func draw[T any](random *rand.Rand, values []T, otherwise T) T {
	if len(values) == 0 {
		return otherwise
	}
	return values[random.IntN(len(values))]
}
