package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net/http"
	"reflect"
	"strings"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// WriteJSON responds to a request with v. Errors of the connection are ignored: the client is gone.
func WriteJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	if list := reflect.ValueOf(v); list.Kind() == reflect.Slice && list.Len() > 0 &&
		list.Type().Name() == "" && list.Type().Elem().Kind() == reflect.Struct {
		writeList(w, list)
		return
	}
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(v)
}

// listChunk is how many bytes of a list are collected before they are sent.
const listChunk = 64 << 10

// writeList writes a list element by element. The encoder would build the whole text in one buffer. With large configs
// that is hundreds of megabytes, and the leader misses heartbeats meanwhile.
func writeList(w io.Writer, list reflect.Value) {
	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false)
	separator := byte('[')
	for i := range list.Len() {
		buf.WriteByte(separator)
		separator = ','
		if enc.Encode(list.Index(i).Addr().Interface()) != nil {
			return // the client sees an incomplete list
		}
		buf.Truncate(buf.Len() - 1) // the encoder's line break
		if buf.Len() >= listChunk {
			if _, err := buf.WriteTo(w); err != nil {
				return
			}
		}
	}
	buf.WriteString("]\n")
	_, _ = buf.WriteTo(w)
}

// MaxBody is the largest request body that is read. A service with the largest allowed configs is well below it.
const MaxBody = 4 << 20

// maxStackBody replaces MaxBody for the requests that have all services or file names of a stack.
const maxStackBody = 64 << 20

// ReadJSON decodes the request's body into v, with Docker's checks and texts. Unknown fields are ignored, and a request
// without a body leaves v unchanged.
func ReadJSON(r *http.Request, v any) error {
	ct := r.Header.Get("Content-Type")
	empty := r.Body == nil || r.ContentLength == 0
	if ct != "" || !empty {
		switch mediaType, _, err := mime.ParseMediaType(ct); {
		case err != nil:
			return apierror.BadRequest("malformed Content-Type header (%s): %v", ct, err)
		case mediaType != "application/json":
			return apierror.BadRequest("unsupported Content-Type header (%s): must be 'application/json'", ct)
		}
	}
	if empty {
		return nil
	}
	dec := json.NewDecoder(http.MaxBytesReader(nil, r.Body, bodyLimit(r)))
	if err := dec.Decode(v); err != nil {
		switch {
		case isTooLarge(err):
			return tooLarge(r)
		case errors.Is(err, io.EOF):
			return apierror.BadRequest("invalid JSON: got EOF while reading request body")
		}
		return apierror.BadRequest("invalid JSON: %v", err)
	}
	if dec.More() {
		return apierror.BadRequest("unexpected content after JSON")
	}
	return nil
}

// ReadBody returns the whole body of a request, so that the request can be sent more than once.
func ReadBody(r *http.Request) ([]byte, error) {
	if r.Body == nil || r.Body == http.NoBody {
		return nil, nil
	}
	b, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, bodyLimit(r)))
	switch {
	case isTooLarge(err):
		return nil, tooLarge(r)
	case err != nil:
		return nil, apierror.BadRequest("cannot read the request body: %v", err)
	}
	return b, nil
}

func bodyLimit(r *http.Request) int64 {
	for _, route := range []api.Route{api.Check, api.Plan, api.BindSources} {
		if strings.HasSuffix(r.URL.Path, route.Path()) {
			return maxStackBody
		}
	}
	return MaxBody
}

func tooLarge(r *http.Request) error {
	return apierror.New(http.StatusRequestEntityTooLarge, "the request exceeds the size limit of %d MiB", bodyLimit(r)>>20)
}

func isTooLarge(err error) bool {
	_, ok := errors.AsType[*http.MaxBytesError](err)
	return ok
}
