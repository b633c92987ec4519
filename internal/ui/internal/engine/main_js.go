// Command engine is package ui in a browser's worker. It responds to the requests that the page would otherwise send to
// "miniswarm ui". internal/ui/site/worker.js starts it.
package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"syscall/js"

	"github.com/miniswarm/miniswarm/internal/ui"
)

const sandboxNodes = 5

func main() {
	server, err := ui.New(context.Background(), ui.Options{SandboxNodes: sandboxNodes})
	if err != nil {
		panic(err) // the worker reports it
	}
	api := server.API()
	js.Global().Call("engineStarted", js.FuncOf(func(_ js.Value, args []js.Value) any {
		go serve(api, args[0]) // JavaScript must go on while a request waits for news
		return nil
	}))
	select {}
}

// serve responds to a request of the worker.
func serve(api http.Handler, request js.Value) {
	w := &response{header: http.Header{}, status: http.StatusOK}
	defer func() {
		if p := recover(); p != nil { // as with a server, one request does not end the others
			w.Reset()
			http.Error(w, fmt.Sprintf("%v; this is a bug in miniswarm, please report it and reload the page", p),
				http.StatusInternalServerError)
		}
		request.Call("answer", w.status, w.String())
	}()
	r, err := http.NewRequest(request.Get("method").String(), request.Get("url").String(), &body{request: request})
	if err != nil {
		panic(err)
	}
	api.ServeHTTP(w, r)
}

// body reads a request's body piece by piece, so that a large file is never in memory as a whole.
type body struct {
	request js.Value
	offset  int
	piece   bytes.Reader
}

func (b *body) Read(p []byte) (int, error) {
	if b.piece.Len() == 0 {
		array := b.request.Call("read", b.offset)
		if array.Type() == js.TypeString {
			return 0, fmt.Errorf("the browser cannot read the file: %s", array.String())
		}
		piece := make([]byte, array.Length())
		if len(piece) == 0 {
			return 0, io.EOF
		}
		b.offset += js.CopyBytesToGo(piece, array)
		b.piece.Reset(piece)
	}
	return b.piece.Read(p)
}

type response struct {
	bytes.Buffer
	header http.Header
	status int
}

func (r *response) Header() http.Header    { return r.header }
func (r *response) WriteHeader(status int) { r.status = status }
