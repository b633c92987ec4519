package vms

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"
)

const (
	stranger     = "203.0.113.9"
	strangerIPv6 = "2001:db8::9"
	// requestLimit ends a request that should succeed.
	requestLimit = time.Minute
)

// domainRoots has the root certificate of the cluster's local domains.
var domainRoots = x509.NewCertPool()

// route is a client's address and that of the node where its connections enter.
type route struct{ from, to string }

func through(m *machine) route { return route{m.client(), m.ipv4()} }

func (r route) dial(port string, limit time.Duration) (net.Conn, error) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(r.from)}, Timeout: limit}
	return dialer.Dial("tcp", net.JoinHostPort(r.to, port))
}

// get returns the body of a successful response. It opens a new connection to the node, whatever the URL's host is.
func (r route) get(url string) (string, error) {
	client := http.Client{Timeout: requestLimit, Transport: &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{RootCAs: domainRoots},
		DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
			_, port, _ := net.SplitHostPort(address)
			return r.dial(port, requestLimit)
		},
	}}
	response, err := client.Get(url)
	if err != nil {
		return "", fmt.Errorf("from %s to %s: %w", r.from, r.to, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("from %s to %s: %s: %s: %s", r.from, r.to, url, response.Status, body)
	}
	return string(body), err
}

// udp returns the response to a datagram for the web service.
func (r route) udp() (string, error) {
	dialer := net.Dialer{LocalAddr: &net.UDPAddr{IP: net.ParseIP(r.from)}}
	conn, err := dialer.Dial("udp", net.JoinHostPort(r.to, webUDPPort))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(requestLimit))
	if _, err := conn.Write([]byte("hello")); err != nil {
		return "", err
	}
	body := make([]byte, 1024)
	n, err := conn.Read(body)
	return string(body[:n]), err
}

// reaches checks that requests for a URL reach that many replicas.
func (r route) reaches(url string, replicas int) error {
	return reachAll(replicas, "", func() (string, error) { return r.get(url) })
}

// reachAll repeats a request until that many replicas have responded. No request may fail. Unless client is empty, the
// replicas must see that address.
func reachAll(replicas int, client string, request func() (string, error)) error {
	seen := map[string]int{}
	for range 20 * replicas {
		body, err := request()
		if err != nil {
			return fmt.Errorf("after responses from %v: %w", seen, err)
		}
		var response struct{ Replica, Client string }
		if err := json.Unmarshal([]byte(body), &response); err != nil {
			return fmt.Errorf("response %q: %w", body, err)
		}
		if host, _, _ := net.SplitHostPort(response.Client); client != "" && host != client {
			return fmt.Errorf("replica %s sees the client %s as %s", response.Replica, client, host)
		}
		if seen[response.Replica]++; len(seen) == replicas {
			return nil
		}
	}
	return fmt.Errorf("got responses from %v, want %d replicas", seen, replicas)
}

// assertDropped opens enough connections to each port to be sent to both local and remote replicas.
func (r route) assertDropped(t *testing.T, ports ...string) {
	var group sync.WaitGroup
	for _, port := range ports {
		var report sync.Once
		for range 12 {
			group.Go(func() {
				conn, err := r.dial(port, 5*time.Second)
				if err == nil {
					conn.Close()
				}
				if failure, ok := errors.AsType[net.Error](err); !ok || !failure.Timeout() {
					report.Do(func() { t.Errorf("%s reaches port %s of %s (error: %v)", r.from, port, r.to, err) })
				}
			})
		}
	}
	group.Wait()
}
