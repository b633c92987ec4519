package settings

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

var policySpellings = map[string]string{
	"min=2,max=12,cpu=0.5":                       "min=2,max=12,cpu=0.5",
	" MIN = 2, Max=12 ,CPU = 500m, ":             "min=2,max=12,cpu=0.5",
	"cpus=.5 max=12; min=2":                      "min=2,max=12,cpu=0.5",
	"max=3,requests=2.5/s":                       "min=1,max=3,requests=2.5",
	"max=3,connections=50":                       "min=1,max=3,connections=50",
	"max=3,connections=50,cpu=2,shrink_after=1M": "min=1,max=3,cpu=2,connections=50,shrink-after=1m0s",
	"Off":   "off",
	"false": "off",
	"":      "off",
}

func TestScalingPoliciesInUsualSpellings(t *testing.T) {
	for text, want := range policySpellings {
		if p, err := ParseScalingPolicy(text); err != nil || p.String() != want {
			t.Errorf("%q: %v, %v; want %s", text, p, err, want)
		}
	}
}

func TestBadScalingPoliciesAreRefusedWithTheForm(t *testing.T) {
	for text, want := range map[string]string{
		"on":                           `"on" is not KEY=VALUE`,
		"min=2,cpu=1":                  "max is missing",
		"min=2,max=12":                 "a target is missing",
		"min=0,max=2,cpu=1":            "min must be a whole number from 1",
		"min=3,max=2,cpu=1":            "min (3) is greater than max (2)",
		"max=2.5,cpu=1":                "max must be a whole number",
		"max=2,cpu=50%":                "cpu must be a number of cores",
		"max=2,cpu=NaN":                "cpu must be",
		"max=2,cpu=0,5":                "cpu must be",
		"max=2,connections=inf":        "connections must be",
		"max=2,memory=1G":              `unknown key "memory"`,
		"max=2,cpu=1,cpus=2":           "cpu is given twice",
		"max=2,cpu=1,shrink-after=30":  "shrink-after must be a duration",
		"max=2,cpu=1,shrink-after=1s":  "from 10s",
		strings.Repeat("max=2,", 1000): "longer than",
	} {
		err := Validate(Service, map[string]string{cluster.LabelAutoscale: text})
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "min=2,max=12,cpu=0.5") {
			t.Errorf("%.40q: %v; want %q and the form", text, err, want)
		}
	}
}

func scaledSpec(policy string, replicas uint64) *swarm.ServiceSpec {
	spec := &swarm.ServiceSpec{Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &replicas}}}
	spec.Labels = map[string]string{cluster.LabelAutoscale: policy}
	return spec
}

func FuzzScalingPolicy(f *testing.F) {
	for text := range policySpellings {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		p, err := ParseScalingPolicy(text)
		if err != nil {
			return
		}
		if again, err := ParseScalingPolicy(p.String()); err != nil || again != p {
			t.Errorf("%q is %v, and then %v, %v", text, p, again, err)
		}
	})
}

func TestKeepScaled(t *testing.T) {
	const on = "min=2,max=8,cpu=1"
	for name, c := range map[string]struct {
		old, spec *swarm.ServiceSpec
		want      int
	}{
		"a new service starts at the minimum":  {nil, scaledSpec(on, 1), 2},
		"or with more":                         {nil, scaledSpec(on, 5), 5},
		"a deployment keeps the count":         {scaledSpec(on, 6), scaledSpec(on, 2), 6},
		"also a lower one":                     {scaledSpec(on, 3), scaledSpec(on, 7), 3},
		"within the new limits":                {scaledSpec(on, 6), scaledSpec("max=4,cpu=1", 2), 4},
		"turning it on takes no replica away":  {scaledSpec("", 6), scaledSpec(on, 1), 6},
		"turning it off gives the count asked": {scaledSpec(on, 6), scaledSpec("off", 1), 1},
		"zero stops":                           {scaledSpec(on, 6), scaledSpec(on, 0), 0},
		"more than zero starts again":          {scaledSpec(on, 0), scaledSpec(on, 3), 3},
	} {
		if got := KeepScaled(*c.spec, c.old); Replicas(&got) != c.want {
			t.Errorf("%s: %d replicas, want %d", name, Replicas(&got), c.want)
		}
	}
}
