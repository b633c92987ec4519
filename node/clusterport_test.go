package node

import (
	"crypto/tls"
	"errors"
	"io"
	"os"
	"sync"
	"testing"
	"time"
)

func TestRefusedCallersAreDisconnected(t *testing.T) {
	t.Parallel()
	addr := newTestCluster(t, 1, 0).nodes[0].current().state.AdvertiseAddr
	const noBody = " HTTP/1.1\r\nHost: x\r\n\r\n"
	const unsentBody = " HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\n"
	var callers sync.WaitGroup
	for _, request := range []string{
		"GET /readyz" + noBody,
		"GET /readyz" + unsentBody,
		"POST /attachments" + unsentBody,
		"POST /raft/snapshot" + unsentBody,
		"POST /ca/issue" + unsentBody,
		"POST /no/such/route" + unsentBody,
		"OPTIONS *" + unsentBody,
		"POST /attachments HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n",
		"POST /attachments HTTP/1.1\r\nHost: x\r\nExpect: nonsense\r\nContent-Length: 10\r\n\r\n",
	} {
		callers.Go(func() {
			conn, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true})
			if err != nil {
				t.Error(err)
				return
			}
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(time.Minute)) // less than the limit for idle nodes
			if _, err = io.WriteString(conn, request); err == nil {
				_, err = io.Copy(io.Discard, conn)
			}
			if errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("still connected after %q", request)
			}
		})
	}
	callers.Wait()
}
