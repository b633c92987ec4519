package tasklog

import (
	"bytes"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func FuzzFrame(f *testing.F) {
	f.Add(appendFrame(nil, kindStderr, protocol.LogMessage{Timestamp: time.Unix(1, 2), Details: "a=b", Data: []byte("x")}))
	f.Add(appendFrame(nil, kindEnd, protocol.LogMessage{}))
	f.Add(bytes.Repeat([]byte{2}, headerSize))
	f.Fuzz(func(t *testing.T, data []byte) {
		kind, m, err := readFrame(bytes.NewReader(data))
		if err == nil && !bytes.HasPrefix(data, appendFrame(nil, kind, m)) {
			t.Errorf("%q was read as %+v", data, m)
		}
	})
}
