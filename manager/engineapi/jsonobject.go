package engineapi

import (
	"encoding/json"
	"strings"
)

// jsonObject is a part of a request or an answer of which single fields are changed. Unknown fields are kept.
type jsonObject map[string]json.RawMessage

// key returns the name of a field as the client wrote it. Engines ignore case.
func (o jsonObject) key(name string) string {
	for k := range o {
		if strings.EqualFold(k, name) {
			return k
		}
	}
	return name
}

// read decodes a field, if the object has it.
func (o jsonObject) read(name string, into any) error {
	if raw, ok := o[o.key(name)]; ok {
		return json.Unmarshal(raw, into)
	}
	return nil
}

// object returns a field that is an object, or an empty object if the field is missing or null.
func (o jsonObject) object(name string) jsonObject {
	part := jsonObject{}
	_ = o.read(name, &part)
	if part == nil {
		part = jsonObject{}
	}
	return part
}

func (o jsonObject) set(name string, v any) {
	raw, err := json.Marshal(v)
	if err == nil { // the values that are set here have no errors
		o[o.key(name)] = raw
	}
}
