package sim

import (
	"fmt"

	"github.com/anishathalye/porcupine"
)

// This is the model of the clients' histories: configs by name, each with an id, a version and a label. Docker's API
// guarantees that an update succeeds only with the current version.

type verb string

const (
	create verb = "create"
	read   verb = "read"
	update verb = "update"
	remove verb = "remove"
)

// request is what a client sent.
type request struct {
	verb    verb
	name    string
	id      string // of update and remove
	version uint64 // of update
	label   string // that create and update set
}

// response is what the client received.
type response struct {
	kind    string // "ok", "absent", "exists", "stale", or "" for no answer
	id      string
	version uint64
	label   string
}

// configState is the state of one name. A version of 0 is unknown, but greater than after.
type configState struct {
	exists         bool
	id             string // "" if unknown
	version, after uint64
	label          string
}

func (o configState) is(id string) bool { return o.exists && (o.id == "" || o.id == id) }

func (o configState) at(version uint64) bool {
	return o.version == version || o.version == 0 && version > o.after
}

func step(o configState, c request, out response) (bool, configState) {
	switch {
	case c.verb == create && out.kind == "ok":
		return !o.exists, configState{exists: true, id: out.id, label: c.label, after: max(o.after, o.version)}
	case c.verb == create && out.kind == "exists":
		return o.exists, o
	case c.verb == create: // no answer
		if !o.exists {
			o = configState{exists: true, label: c.label, after: max(o.after, o.version)}
		}
		return true, o
	case c.verb == read && out.kind == "absent":
		return !o.exists, o
	case c.verb == read:
		ok := o.is(out.id) && o.at(out.version) && o.label == out.label
		o.id, o.version = out.id, out.version
		return ok, o
	case c.verb == update && out.kind == "ok":
		return o.is(c.id) && o.at(c.version), configState{exists: true, id: c.id, label: c.label, after: c.version}
	case c.verb == update && out.kind == "stale":
		return o.is(c.id) && o.version != c.version, o
	case c.verb == update && out.kind == "absent", c.verb == remove && out.kind == "absent":
		return !o.exists || o.id != c.id, o
	case c.verb == update:
		if o.is(c.id) && o.at(c.version) {
			o = configState{exists: true, id: c.id, label: c.label, after: c.version}
		}
		return true, o
	case c.verb == remove && out.kind == "ok":
		return o.is(c.id), configState{after: max(o.after, o.version)}
	case c.verb == remove:
		if o.is(c.id) {
			o = configState{after: max(o.after, o.version)}
		}
		return true, o
	}
	return false, o
}

var configModel = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		byName := map[string][]porcupine.Operation{}
		for _, op := range history {
			n := op.Input.(request).name
			byName[n] = append(byName[n], op)
		}
		var parts [][]porcupine.Operation
		for _, ops := range byName {
			parts = append(parts, ops)
		}
		return parts
	},
	Init: func() any { return configState{} },
	Step: func(state, input, output any) (bool, any) {
		return step(state.(configState), input.(request), output.(response))
	},
	DescribeOperation: func(input, output any) string { return fmt.Sprintf("%+v -> %+v", input, output) },
	DescribeState:     func(state any) string { return fmt.Sprintf("%+v", state) },
}
