package names

import (
	"iter"
	"strings"
)

// Several stacks may have a service db, and share a network. A DNS query for db must then resolve to the db of the
// client's own stack. So each alias of a stack's service is also indexed with the stack's name, in a form that no query
// can have.

func inStack(stack, alias string) string { return strings.ToLower(stack + " " + alias) }

// names yields each name of a service as the index has it, and the name or alias that it stands for.
func (s Service) names() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		if !yield(s.Name, s.Name) {
			return
		}
		for _, key := range s.Aliases {
			if !yield(key, key) {
				return
			}
			// A service of a stack is named STACK_KEY, and has its key in the Compose file as an alias.
			stack, ok := strings.CutSuffix(s.Name, "_"+key)
			for i := 0; ok && i < len(s.Aliases); i++ {
				if !yield(inStack(stack, s.Aliases[i]), s.Aliases[i]) {
					return
				}
			}
		}
	}
}

// preferOwnStack returns the name to look up: the name qualified by the client's stack, if one of its networks has it.
func (x *index) preferOwnStack(c Client, name string) string {
	if c.Stack == "" {
		return name
	}
	alias := strings.TrimPrefix(name, "tasks.")
	own := inStack(c.Stack, alias)
	for _, id := range c.Networks {
		if x.services()[serviceName{id, own}] != nil {
			return strings.TrimSuffix(name, alias) + own
		}
	}
	return name
}
