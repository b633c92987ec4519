package deploy

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestAStackThatCannotBeSplitIsRefused(t *testing.T) {
	for want, edit := range map[string]func(*facts){
		"<nil>":                  func(*facts) {},
		"has no current version": func(f *facts) { f.deployed = nil },
		"may need shop_former":   func(f *facts) { f.Prune, f.deployed["shop_former"] = true, named("shop_former") },
		"shop_web is a new migration": func(f *facts) {
			f.specs.Services[1].Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
		},
	} {
		f := shopFacts(t, t.TempDir())
		f.Canary, f.Prune = 1, false
		edit(f)
		if got := fmt.Sprint(errors.Join(makePlan(f).refusals...)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func named(name string) swarm.Service {
	return swarm.Service{ID: name, Spec: swarm.ServiceSpec{Annotations: swarm.Annotations{Name: name}}}
}

func TestACanaryCannotEditASharedDirectory(t *testing.T) {
	d := &deployment{}
	d.Canary, d.release.edits = 1, edits{edited: []string{"app"}, directories: map[string]string{"app": "./app"}}
	if err := d.rehearseCanary(t.Context()); !strings.Contains(fmt.Sprint(err), "writable directory ./app") {
		t.Error(err)
	}
}

func TestCanarySizes(t *testing.T) {
	for text, isValid := range map[string]bool{"1": true, "12": true, "0": false, "-1": false, "10%": false, "": false} {
		if err := new(CanarySize).Set(text); (err == nil) != isValid {
			t.Errorf("%q: %v", text, err)
		}
	}
}
