package compose

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestLongNamesAreShortened(t *testing.T) {
	const stack = "sentry-self-hosted"
	fits := strings.Repeat("a", maxName-len(stack+"_"))
	keys := []string{fits, fits + "-x-consumer", fits + "-y-consumer", fits + ".z"}
	text := fmt.Sprintf("networks: {%s: {}}\nservices:\n", keys[1])
	for _, key := range keys {
		text += fmt.Sprintf("  %s: {image: a, networks: [%s]}\n", key, keys[1])
	}
	s := mustLoad(t, fileWith(text))
	specs, err := s.Specs(stack)
	if err != nil {
		t.Fatal(err)
	}
	if name := specs.Services[0].Name; name != stack+"_"+fits {
		t.Errorf("a name that fits has become %s", name)
	}
	for i, spec := range specs.Services {
		if len(spec.Name) > maxName || !strings.HasPrefix(spec.Name, stack+"_") ||
			s.ServiceKey(stack, spec.Name) != keys[i] {
			t.Errorf("%s is named %s", keys[i], spec.Name)
		}
		n := spec.TaskTemplate.Networks[0]
		if len(n.Target) > maxName || n.Target != specs.Networks[0].Name || !slices.Contains(n.Aliases, keys[i]) {
			t.Errorf("%s is on %+v", keys[i], n)
		}
	}
	for key, want := range map[string]int{fits + "b": maxContentName, fits + "bb": maxName} {
		if got := s.nameOf(stack, "secrets", key); len(got) != want || s.nameOf(stack, "volumes", key) != stack+"_"+key {
			t.Errorf("the secret %s is named %s, or the volume is renamed", key, got)
		}
	}
	notes := mustLoad(t, fileWith(web+"name: "+strings.Repeat("s", 60))).Notes
	if !strings.Contains(fmt.Sprint(notes), "give the stack a name of at most 46") {
		t.Errorf("with a long stack name: %v", notes)
	}
}
