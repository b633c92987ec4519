package compose

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/xrash/smetrics"
	"go.yaml.in/yaml/v4"
)

// This file interprets the subset of JSON Schema that Compose's schema uses. scankeys.go applies it key by key, so that
// an error can name the line and suggest a fix.

// rule is a part of Compose's JSON schema. The zero rule allows everything.
type rule struct {
	Ref                                         string           `json:"$ref"`
	Defs                                        map[string]*rule `json:"$defs"`
	Type                                        any              // a name, or a list of names
	Enum, Required                              []string
	Minimum, Maximum                            *float64
	OneOf, AllOf                                []*rule
	Items                                       *rule
	Properties, PatternProperties               map[string]*rule
	AdditionalProperties, UnevaluatedProperties any
}

var anything = &rule{}

var composeSchema = sync.OnceValue(func() *rule {
	var root rule
	if err := json.Unmarshal([]byte(schema.Schema), &root); err != nil {
		panic("cannot read the built-in Compose schema, so nothing was deployed: " + err.Error() + "; " + reportBug)
	}
	service := root.Defs["service"]
	service.Type = "object"
	for _, part := range service.AllOf {
		maps.Copy(service.Properties, root.Defs[strings.TrimPrefix(part.Ref, "#/$defs/")].Properties)
	}
	root.Properties["version"] = anything
	return &root
})

// typeNames are the words for the types of the schema.
var typeNames = map[any]string{
	"object": "a mapping", "array": "a list", "string": "a string", "integer": "a whole number", "number": "a number",
	"boolean": "a boolean (true or false)", "null": "empty",
}

func typeOf(n *yaml.Node) string {
	switch tag := n.ShortTag(); {
	case n.Kind == yaml.MappingNode:
		return "object"
	case n.Kind == yaml.SequenceNode:
		return "array"
	case tag == "!!int":
		return "integer"
	case tag == "!!float":
		return "number"
	case tag == "!!bool":
		return "boolean"
	case tag == "!!null":
		return "null"
	}
	return "string"
}

// forType returns the alternative of the rule for a type, or else nil and the names of the allowed types.
func (r *rule) forType(typ string) (found *rule, allowed []string) {
	if r.Ref != "" {
		return composeSchema().Defs[strings.TrimPrefix(r.Ref, "#/$defs/")].forType(typ)
	}
	for _, alternative := range r.OneOf {
		found, names := alternative.forType(typ)
		if found != nil {
			return found, nil
		}
		allowed = append(allowed, names...)
	}
	types, isList := r.Type.([]any)
	if !isList && r.OneOf == nil {
		types = []any{r.Type}
	}
	for _, t := range types {
		if t == nil || t == typ || t == "number" && typ == "integer" {
			return r, nil
		}
		allowed = append(allowed, typeNames[t])
	}
	return nil, allowed
}

// forKey returns the rule for a key of a mapping, or nil if the key is unknown. pattern is the key as Keys has it.
func (r *rule) forKey(key string) (found *rule, pattern string) {
	if found := r.Properties[key]; found != nil {
		return found, key
	}
	for names, found := range r.PatternProperties {
		if names != "^x-" {
			return found, "*"
		}
	}
	if strings.HasPrefix(key, "x-") || r.AdditionalProperties != false && r.UnevaluatedProperties != false {
		return anything, key
	}
	return nil, key
}

// unknownKey returns the message about a key that the rule does not have.
func (r *rule) unknownKey(key string) string {
	if strings.Contains(key, "\u00a0") {
		return "unknown key: replace the no-break space (U+00A0) with a normal space"
	}
	var nested []string
	for _, name := range sortedKeys(r.Properties) {
		if child, _ := r.Properties[name].forType("object"); child != nil && child.Properties[key] != nil {
			nested = append(nested, name)
		}
	}
	text := "unknown key: check its spelling and indentation; keys of your own begin with x-"
	best := min(len(key)/2, 2) + 1
	for _, name := range sortedKeys(r.Properties) {
		if distance := smetrics.WagnerFischer(strings.ToLower(key), name, 1, 1, 1); distance < best {
			text, best = "unknown key; did you mean "+name+"?", distance
		}
	}
	if nested != nil && best > 1 { // network is more likely networks than build.network
		return "unknown key at this level; did you mean to put it under " + alternatives(nested) + "?"
	}
	return text
}

// checkValue returns why the rule does not allow a single value, or "".
func (r *rule) checkValue(key, value string) string {
	if r.Enum != nil && !slices.Contains(r.Enum, value) {
		return fmt.Sprintf("unknown %s %q: use %s", key, value, alternatives(r.Enum))
	}
	if r.Minimum != nil && r.Maximum != nil {
		if n, err := json.Number(value).Float64(); err == nil && (n < *r.Minimum || n > *r.Maximum) {
			return fmt.Sprintf("must be between %g and %g", *r.Minimum, *r.Maximum)
		}
	}
	return ""
}

func alternatives(words []string) string {
	last := len(words) - 1
	return strings.TrimPrefix(strings.Join(words[:last], ", ")+" or "+words[last], " or ")
}
