package main

import (
	"fmt"
	"io"
	"net/http"
)

// echoAfterUpgrade switches protocols as a WebSocket does, and then repeats what it gets.
func echoAfterUpgrade(w http.ResponseWriter, r *http.Request) {
	conn, in, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n",
		r.Header.Get("Upgrade"))
	_, _ = io.Copy(conn, in)
}
