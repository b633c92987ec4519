package synqueue

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file speaks the netlink protocol of NFQUEUE. The queue keeps the SYNs of new connections while a service's only
// replica is replaced (queue.go).

// These are from linux/netfilter/nfnetlink_queue.h. The usual library cannot change the length of a bound queue.
const (
	messageVerdict, messageConfig                 = 1, 2
	attrPacketHeader, attrVerdict, attrPayload    = 1, 2, 10
	configCommand, configParameters, configLength = 1, 2, 3
	configMask, configFlags                       = 4, 5
	commandBind, copyPacket, flagFailOpen         = 1, 2, 1
)

// verdict is netfilter's decision about a queued packet.
type verdict uint32

const (
	accept verdict = 1 // the packet continues with the next chain
	repeat verdict = 4 // it goes through the chain again that has queued it
)

// kernelQueue is the netlink socket that owns the netfilter queue.
type kernelQueue struct{ conn *netlink.Conn }

func bind() (*kernelQueue, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, fmt.Errorf("open a netfilter socket: %w", err)
	}
	request := message(messageConfig,
		netlink.Attribute{Type: configCommand, Data: []byte{commandBind, 0, 0, 0}},
		netlink.Attribute{Type: configParameters, Data: append(network32(headerBytes), copyPacket)},
		netlink.Attribute{Type: configLength, Data: network32(0)},
		netlink.Attribute{Type: configMask, Data: network32(flagFailOpen)},
		netlink.Attribute{Type: configFlags, Data: network32(flagFailOpen)})
	request.Header.Flags |= netlink.Acknowledge
	const bytesPerPacket = 1024 // with the kernel's overhead
	_, err = conn.Execute(request)
	if err := errors.Join(err, conn.SetReadBuffer(MaxPackets*bytesPerPacket)); err != nil {
		return nil, errors.Join(fmt.Errorf("bind netfilter queue %d: %w", plan.SYNQueue, err), conn.Close())
	}
	return &kernelQueue{conn}, nil
}

func (k *kernelQueue) close() error { return k.conn.Close() }

// enable sets the length of the queue. With 0 it is always full, so packets pass without the daemon. Unbinding would
// drop those that the daemon has not read yet.
func (k *kernelQueue) enable(enabled bool) {
	var length uint32
	if enabled {
		length = MaxPackets
	}
	k.send(message(messageConfig, netlink.Attribute{Type: configLength, Data: network32(length)}))
}

func (k *kernelQueue) decide(id packetID, v verdict) {
	header := slices.Concat(network32(uint32(v)), network32(uint32(id)))
	k.send(message(messageVerdict, netlink.Attribute{Type: attrVerdict, Data: header}))
}

func (k *kernelQueue) send(m netlink.Message) {
	_, _ = k.conn.Send(m) // at worst a SYN is lost, and its client retransmits it
}

// receive handles the queued packets. When it returns, the socket is closed, so no packet waits for it.
func (k *kernelQueue) receive(handle func(packet)) error {
	defer k.conn.Close()
	for {
		messages, err := k.conn.Receive()
		switch {
		case errors.Is(err, unix.ENOBUFS): // the kernel has let packets pass
		case errors.Is(err, unix.ENOENT): // a verdict was for a packet that the kernel has dropped with its device
		case err != nil:
			return err
		}
		for _, m := range messages {
			if p, ok := parsePacket(m.Data); ok {
				handle(p)
			}
		}
	}
}

func message(kind netlink.HeaderType, attributes ...netlink.Attribute) netlink.Message {
	data, _ := netlink.MarshalAttributes(attributes) // it fails only for data that is too long
	header := binary.BigEndian.AppendUint16([]byte{unix.AF_UNSPEC, unix.NFNETLINK_V0}, plan.SYNQueue)
	return netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_QUEUE<<8 | kind, Flags: netlink.Request},
		Data:   append(header, data...),
	}
}

func network32(v uint32) []byte { return binary.BigEndian.AppendUint32(nil, v) }
