// Package upgrade is the handshake that turns an HTTP/1.1 request into a stream in both directions. Raft's messages,
// the sessions and streams of agents, volume transfers and forwarded ports begin with it. It sets no time limits.
package upgrade

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
)

// Conn is a connection that HTTP has given up.
type Conn struct {
	net.Conn
	// Reader begins with the bytes that were read together with the HTTP header.
	Reader *bufio.Reader
}

func (c *Conn) Read(p []byte) (int, error) { return c.Reader.Read(p) }

// CloseWrite closes the sending side of the connection.
func (c *Conn) CloseWrite() error { return CloseWrite(c.Conn) }

// CloseWrite closes the sending side of conn, if conn supports that.
func CloseWrite(conn net.Conn) error {
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Hijack takes a request's connection over from the server, without a deadline. [Conn.Confirm] responds to the request.
func Hijack(w http.ResponseWriter) (*Conn, error) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, err
	}
	return &Conn{conn, buffered.Reader}, nil
}

// Confirm tells the client that the connection has switched to the protocol.
func (c *Conn) Confirm(protocol string) error {
	_, err := fmt.Fprintf(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", protocol)
	return err
}

// NewRequest returns a request for [Ask] without further headers. The path is sent as it is.
func NewRequest(method, host, path string) *http.Request {
	return &http.Request{Method: method, Host: host, URL: &url.URL{Opaque: path}, Header: http.Header{"User-Agent": nil}}
}

// SendError is the error of [Ask] if the request could not be written.
type SendError struct{ error }

func (e SendError) Unwrap() error { return e.error }

// Ask sends req as a request to switch to the protocol. It returns either the stream, or the response that refuses it,
// or an error. The caller closes conn in each case, and need not close the response.
func Ask(conn net.Conn, req *http.Request, protocol string) (stream *Conn, refusal *http.Response, err error) {
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", protocol)
	if err := req.Write(conn); err != nil {
		return nil, nil, SendError{err}
	}
	in := bufio.NewReader(conn)
	resp, err := http.ReadResponse(in, req)
	if err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		return nil, resp, err
	}
	return &Conn{conn, in}, nil, nil
}
