package plan

import "slices"

const (
	// SYNQueue is the number of the netfilter queue in which held connections wait. Other programs count from 0.
	SYNQueue = 0x6d73
	// MarkQueueProbe marks the packets that find out whether they can proceed.
	MarkQueueProbe = MarkEntry | 3
)

// Holds reports whether new TCP connections to a service wait instead of being refused.
func (in *Input) Holds(serviceID string) bool {
	_, found := slices.BinarySearch(in.Held, serviceID)
	return found
}

func (t *Table) addPort(p Port, held bool) {
	t.Ports = append(t.Ports, p)
	if held && p.Protocol == TCP {
		t.Held = append(t.Held, p.PortKey)
	}
}

func (t *Table) addVirtual(p Port, held bool) {
	t.Virtuals = append(t.Virtuals, p)
	if !held {
		return
	}
	t.Held = append(t.Held, p.PortKey)
	for _, backend := range p.Backends {
		t.NotHeld = append(t.NotHeld, Loop{Src: p.Virtual, Dst: backend.Addr()})
	}
}
