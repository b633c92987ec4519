package probe

import (
	"encoding/binary"
	"testing"

	"golang.org/x/sys/unix"
)

// FuzzPackets parses arbitrary datagrams, as they are and signed with the cluster's key. An accepted message must be
// encoded in the same way again.
func FuzzPackets(f *testing.F) {
	key := []byte("cluster")
	f.Add(message{kind: response, recognises: true, nonce: 42}.marshal(key, a, b))
	f.Add(message{kind: question, nonce: 1}.marshal(key, b, a))
	f.Add([]byte(magic + "\x09\x02nonsense"))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, packet []byte) {
		for _, p := range [][]byte{packet, append(packet[:len(packet):len(packet)], sign(key, packet, a, b)...)} {
			m, err := unmarshal(p, key, a, b)
			if err != nil {
				continue
			}
			if again, err := unmarshal(m.marshal(key, a, b), key, a, b); err != nil || again != m {
				t.Errorf("%x is %+v, and written again %+v, %v", p, m, again, err)
			}
			if _, err := unmarshal(p, key, b, a); err == nil {
				t.Errorf("%x is accepted from its receiver", p)
			}
		}
	})
}

// FuzzControlMessages parses arbitrary control messages.
func FuzzControlMessages(f *testing.F) {
	info := binary.NativeEndian.AppendUint64(nil, 28)
	info = binary.NativeEndian.AppendUint32(info, unix.IPPROTO_IP)
	info = binary.NativeEndian.AppendUint32(info, unix.IP_PKTINFO)
	f.Add(append(binary.NativeEndian.AppendUint32(info, 7), make([]byte, 12)...))
	f.Add(info)
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, oob []byte) { device(oob) })
}
