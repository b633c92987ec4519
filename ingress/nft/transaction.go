package nft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// socket sends transactions and receives their responses.
type socket interface {
	SendMessages([]netlink.Message) ([]netlink.Message, error)
	Receive() ([]netlink.Message, error)
}

// encodeMu is held while the library encodes: it numbers sets with a variable that all connections of a process share.
var encodeMu sync.Mutex

// encode returns the netlink messages that the library makes for f. The transaction must also have a message that
// the library cannot encode. With two transactions, a process that exits in between would leave a table without its
// last rule. The library offers its messages only to a socket for tests.
func encode(f func(*nftables.Conn) error) ([]netlink.Message, error) {
	encodeMu.Lock()
	defer encodeMu.Unlock()
	var batches [][]netlink.Message
	done := netlink.Message{Header: netlink.Header{Type: netlink.Error}, Data: make([]byte, 4)} // an error of number 0
	c, err := nftables.New(nftables.WithTestDial(func(sent []netlink.Message) ([]netlink.Message, error) {
		if sent == nil {
			return []netlink.Message{done}, nil
		}
		batches = append(batches, sent)
		done.Header.Sequence = sent[min(1, len(sent)-1)].Header.Sequence // later versions of the library check it
		return nil, nil
	}))
	if err != nil {
		return nil, err
	}
	if err := f(c); err != nil {
		return nil, err
	}
	if err := c.Flush(); err != nil || len(batches) == 0 {
		return nil, err
	}
	batch := batches[0]
	last := len(batch) - 1
	if len(batches) > 1 || batch[0].Header.Type != unix.NFNL_MSG_BATCH_BEGIN ||
		batch[last].Header.Type != unix.NFNL_MSG_BATCH_END {
		return nil, errors.New("the nftables library has not encoded exactly one transaction; " +
			"no rule was changed; please report this as a bug")
	}
	messages := batch[1:last]
	for i := range messages {
		messages[i].Header.Sequence, messages[i].Header.PID = 0, 0 // the real socket sets them
	}
	return messages, nil
}

// transact sends messages as one transaction, which the kernel applies completely or not at all. After an error,
// more responses may still arrive on the socket.
func (t *Table) transact(messages []netlink.Message) error {
	if len(messages) == 0 {
		return nil
	}
	whole := append([]netlink.Message{edge(unix.NFNL_MSG_BATCH_BEGIN)}, messages...)
	if _, err := t.wire.SendMessages(append(whole, edge(unix.NFNL_MSG_BATCH_END))); err != nil {
		return err
	}
	waiting := 0
	for _, m := range messages {
		if m.Header.Flags&netlink.Acknowledge != 0 {
			waiting++
		}
	}
	for waiting > 0 {
		responses, err := t.wire.Receive()
		if err != nil {
			return err
		}
		for _, a := range responses {
			if a.Header.Type == netlink.Error { // an acknowledgement; Receive returns real errors
				waiting--
			}
		}
	}
	return nil
}

// edge returns the message that begins or ends a transaction.
func edge(kind netlink.HeaderType) netlink.Message {
	return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request},
		Data: binary.BigEndian.AppendUint16([]byte{unix.AF_UNSPEC, unix.NFNETLINK_V0}, unix.NFNL_SUBSYS_NFTABLES)}
}

// send sends the messages of f, and more, as one transaction.
func (t *Table) send(verb string, f func(*nftables.Conn) error, more ...netlink.Message) error {
	messages, err := encode(f)
	if err != nil {
		return fmt.Errorf("%s nftables table %s: %w", verb, TableName, err)
	}
	if err := t.transact(append(messages, more...)); err != nil {
		return errors.Join(fmt.Errorf("%s nftables table %s: %w", verb, TableName, explain(err)), t.connect())
	}
	return nil
}
