// Package rewrite edits the bodies of requests and responses that the API server proxies.
package rewrite

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
)

// Object is a JSON object whose fields are decoded on demand, so that unknown fields are preserved.
type Object map[string]json.RawMessage

// key returns the name of a field as the client wrote it. Engines ignore case.
func (o Object) key(name string) string {
	for k := range o {
		if strings.EqualFold(k, name) {
			return k
		}
	}
	return name
}

// Read decodes a field, if the object has it.
func (o Object) Read(name string, into any) error {
	if raw, ok := o[o.key(name)]; ok {
		return json.Unmarshal(raw, into)
	}
	return nil
}

// Child returns a field that is an object, or an empty object if the field is missing or null.
func (o Object) Child(name string) Object {
	part := Object{}
	_ = o.Read(name, &part)
	if part == nil {
		part = Object{}
	}
	return part
}

// Set adds or replaces a field.
func (o Object) Set(name string, v any) {
	raw, err := json.Marshal(v)
	if err == nil { // the values that are set here have no errors
		o[o.key(name)] = raw
	}
}

// Delete removes a field.
func (o Object) Delete(name string) { delete(o, o.key(name)) }

// WithBody returns the request with another body.
func WithBody(r *http.Request, body []byte) *http.Request {
	r2 := r.WithContext(r.Context())
	r2.Body, r2.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return r2
}
