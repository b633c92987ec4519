package names

import (
	"net/netip"
	"os"
	"testing"
)

func TestNetworksBeyondTheFileLimitWaitForRoom(t *testing.T) {
	s := New(Config{Port: 20000 + uint16(os.Getpid()%10000)})
	defer s.Close()
	s.files = 32
	var networks []Network
	for i := range byte(3) {
		networks = append(networks, Network{Listen: netip.AddrFrom4([4]byte{127, 0, 9, i + 1})})
	}
	if err := s.Set(Table{Networks: networks}); err == nil || len(s.listeners) != 2 {
		t.Fatalf("%d listeners for 3 networks, want 2 and an error: %v", len(s.listeners), err)
	}
	if err := s.Set(Table{Networks: networks[1:]}); err != nil || s.listeners[networks[2].Listen] == nil {
		t.Errorf("the third network did not replace the first: %v", err)
	}
}
