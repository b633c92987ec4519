package conntrack

import (
	"testing"

	"github.com/mdlayher/netlink"
)

func TestClosedStates(t *testing.T) {
	const synSent, established, finWait, timeWait, reset = 1, 3, 4, 7, 8
	for state, want := range map[byte]bool{
		synSent: false, established: false, finWait: false, timeWait: true, reset: true,
	} {
		b := []byte{state}
		for _, kind := range []uint16{tcpState, protoInfoTCP | netlink.Nested, attrProtoInfo | netlink.Nested} {
			var err error
			if b, err = netlink.MarshalAttributes([]netlink.Attribute{{Type: kind, Data: b}}); err != nil {
				t.Fatal(err)
			}
		}
		if f, err := parse(append(make([]byte, headLen), b...)); err != nil || f.closed != want {
			t.Errorf("state %d: closed is %v (%v), want %v", state, f.closed, err, want)
		}
	}
}
