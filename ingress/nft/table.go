package nft

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// Table is the mesh's nftables table in the network namespace in which it was opened. It is not safe for concurrent
// use. Only one Table in a namespace may write at a time.
type Table struct {
	*family
	// sibling is the table of the other family, or nil. Its changes are not those of another program.
	sibling *Table
	// conn is nil if it was closed after an error and could not be opened again.
	conn *nftables.Conn
	// wire is the socket of conn, for transactions.
	wire socket
	// query is for single requests, and may be nil like conn. It stays open, because closing a netfilter socket
	// waits for the kernel's cleanup.
	query *netlink.Conn
	// bridges is set if the kernel supports nftables family bridge.
	bridges bool
	// zones is set if the kernel supports conntrack zones.
	zones bool
	// queue is the statement that queues a packet, or nil if the kernel has none.
	queue expr.Any

	// have is the content of the kernel's table, if known is set.
	have  plan.Table
	known bool
	// generation is the kernel's generation number of the ruleset for which have was read.
	generation uint32
	// disturbances is the result of Disturbances.
	disturbances uint64
}

// Open opens the kernel's interface. It changes nothing.
func Open() (*Table, error) {
	t := &Table{family: ipv4}
	if err := t.reopenQuery(); err != nil {
		return nil, err
	}
	err := t.connect()
	if err == nil {
		t.bridges, err = t.hasBridge()
	}
	if err == nil {
		t.zones, err = t.hasZones()
	}
	if err == nil {
		t.queue, err = t.supportedQueueStatement()
	}
	if err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}

// reopenQuery replaces the socket for requests. Responses that may still arrive on the old one are lost.
func (t *Table) reopenQuery() error {
	var closed error
	if t.query != nil {
		closed = t.query.Close()
		t.query = nil
	}
	query, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return errors.Join(fmt.Errorf("open nftables over netlink: %w", err), closed)
	}
	t.query = query
	return closed
}

// request sends one request and returns the response. After an error the rest of the response may still arrive, so it
// opens another socket.
func (t *Table) request(m netlink.Message) ([]netlink.Message, error) {
	if t.query == nil {
		if err := t.reopenQuery(); err != nil {
			return nil, err
		}
	}
	response, err := t.query.Execute(m)
	if err != nil {
		return nil, errors.Join(err, t.reopenQuery())
	}
	return response, nil
}

// hasBridge tests whether the kernel supports the mesh's chain of family bridge. The same transaction creates and
// deletes a table for that.
func (t *Table) hasBridge() (bool, error) {
	probe := &nftables.Table{Name: TableName + "-probe", Family: t.bridgeTable.Family}
	keep := t.keepChain().chain
	keep.Table = probe
	messages, err := encode(func(c *nftables.Conn) error {
		c.AddTable(probe)
		c.AddChain(keep)
		c.DelTable(probe)
		return nil
	})
	if err != nil {
		return false, err
	}
	err = t.transact(messages)
	if err == nil || errors.Is(err, fs.ErrPermission) { // Apply returns the error, with an explanation
		return true, nil
	}
	// More responses may arrive on the old socket.
	if err := t.connect(); err != nil {
		return false, err
	}
	unsupported := errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.ENOENT)
	return !unsupported, nil
}

// KeepsARP reports whether ARP packets for virtual IPs stay on their node. That needs nftables family bridge
// in the kernel. Everything else works without it.
func (t *Table) KeepsARP() bool { return t.bridges }

// tables returns the mesh's tables that the kernel supports.
func (t *Table) tables() []*nftables.Table {
	if !t.bridges {
		return []*nftables.Table{t.table}
	}
	return []*nftables.Table{t.table, t.bridgeTable}
}

// sets and chains return the initial content of the tables.
func (t *Table) sets() []*nftables.Set {
	return slices.DeleteFunc(t.sharedSets(), func(s *nftables.Set) bool { return !slices.Contains(t.tables(), s.Table) })
}

func (t *Table) chains(base plan.Base) []baseChain {
	chains := t.baseChains(base)
	if t.QueuesSYNs() {
		chains = append(chains, t.queueChains(t.queue)...)
	}
	return slices.DeleteFunc(chains, func(c baseChain) bool { return !slices.Contains(t.tables(), c.chain.Table) })
}

// A transaction is one message to the kernel. The kernel responds to each of its parts before the first response is
// read. This is the limit for very large clusters. The memory is used only when needed.
const socketBuffer = 64 << 20

// connect opens a new socket. Unread responses on the old one are lost.
func (t *Table) connect() error {
	if t.conn != nil {
		t.conn.CloseLasting()
		t.conn, t.wire, t.known = nil, nil, false
	}
	var wire socket
	conn, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(
		func(c *netlink.Conn) error { return c.SetWriteBuffer(socketBuffer) },
		func(c *netlink.Conn) error { return c.SetReadBuffer(socketBuffer) },
		func(c *netlink.Conn) error { wire = c; return nil },
	))
	if err != nil {
		return fmt.Errorf("open nftables over netlink: %w", err)
	}
	t.conn, t.wire, t.known = conn, wire, false
	return nil
}

// Close closes the kernel's interface. The table stays in use.
func (t *Table) Close() error {
	var err error
	if t.query != nil {
		err = t.query.Close()
	}
	if t.conn != nil {
		err = errors.Join(t.conn.CloseLasting(), err)
	}
	return err
}

// ready opens a new socket, if the last one was closed after an error.
func (t *Table) ready(ctx context.Context) error {
	if err := ctx.Err(); err != nil || t.conn != nil {
		return err
	}
	return t.connect()
}

// Apply makes the kernel's table match want. It changes only what differs, also in the first call of a new process,
// so connections are not interrupted. It applies everything or nothing. The Table keeps want, which must not be
// changed afterwards.
func (t *Table) Apply(ctx context.Context, want plan.Table) error {
	if err := t.ready(ctx); err != nil {
		return err
	}
	if !t.known {
		_, err := t.Verify(ctx, want)
		return err
	}
	d := plan.CompareTables(t.have, want)
	if d.Empty() {
		return nil
	}
	return t.commit(d, want)
}

// Verify compares the kernel's table with want and repairs differences. repaired reports whether there were any.
// After the first call, only another program can have caused them. Verify is cheap while no program changes nftables
// rules.
func (t *Table) Verify(ctx context.Context, want plan.Table) (repaired bool, err error) {
	if err := t.ready(ctx); err != nil {
		return false, err
	}
	before, err := t.currentGeneration()
	if err != nil {
		return false, err
	}
	if !t.known || t.generation != before {
		t.known = false
		t.disturbances++
		have, intact, err := t.read(ctx, want.Base)
		if err == nil && (!intact || !plan.CompareTables(have, want).Empty()) {
			// The kernel may leave rules and elements out of a list while any program changes any table.
			have, intact, err = t.read(ctx, want.Base)
		}
		if err != nil {
			err = fmt.Errorf("cannot check nftables table %s, so traffic still follows its existing rules: %w",
				TableName, err)
			// The rest of the response may still arrive on the old socket.
			return false, errors.Join(err, t.connect())
		}
		if !intact {
			return true, t.commit(plan.TableDiff{Rebuild: true}, want)
		}
		t.have, t.known = have, true
		// Changes while the table was read are noticed by the next call.
		t.generation = before
	}
	d := plan.CompareTables(t.have, want)
	if d.Empty() {
		return false, nil
	}
	return true, t.commit(d, want)
}

// Disturbed reports whether another program may have changed nftables rules since the table was last read.
func (t *Table) Disturbed() (bool, error) {
	now, err := t.currentGeneration()
	return !t.known || t.generation != now, err
}

// Disturbances counts how often Apply or Verify found that another program may have changed nftables rules. Disturbed
// no longer reports such a change, although the change may have affected other tables too.
func (t *Table) Disturbances() uint64 { return t.disturbances }

func (t *Table) exists() (bool, error) {
	return t.has(t.table)
}

func (t *Table) has(own *nftables.Table) (bool, error) {
	have, err := t.conn.ListTablesOfFamily(own.Family)
	return slices.ContainsFunc(have, func(x *nftables.Table) bool { return x.Name == own.Name }), err
}

// HasTable is [Table.Installed] without an open table.
func HasTable() (bool, error) { return hasTable(TableName) }

// Installed reports whether the kernel has the table, made by this process or a former one.
func (t *Table) Installed(ctx context.Context) (bool, error) {
	if err := t.ready(ctx); err != nil {
		return false, err
	}
	return t.exists()
}

// Remove deletes the table. It is no error if there is none.
func (t *Table) Remove(ctx context.Context) error {
	if err := t.ready(ctx); err != nil {
		return err
	}
	t.known = false
	// Adding a table first prevents an error if it does not exist.
	return t.send("delete", func(c *nftables.Conn) error {
		for _, own := range t.tables() {
			c.AddTable(own)
			c.DelTable(own)
		}
		return nil
	})
}

// commit sends one transaction and records the new content of the table.
func (t *Table) commit(d plan.TableDiff, want plan.Table) error {
	// A diff depends on the generation for which have was read. A new table does not.
	before, write := t.generation, func(c *nftables.Conn) error { return t.change(c, d) }
	var zone []netlink.Message
	if d.Rebuild {
		var err error
		if before, err = t.currentGeneration(); err != nil {
			return err
		}
		if before != t.generation {
			t.disturbances++
		}
		write = func(c *nftables.Conn) error { return t.rebuild(c, want) }
		if t.zones {
			rule, err := t.zoneRule(t.zoneChain(), want.Base)
			if err != nil {
				return err
			}
			zone = append(zone, rule)
		}
	}
	if err := t.send("change", write, zone...); err != nil {
		return err
	}
	after, err := t.currentGeneration()
	if err != nil {
		return err
	}
	t.have, t.known = want, true
	if after == before+1 {
		t.generation = after // no other program has changed rules in between
		if t.sibling != nil && t.sibling.generation == before {
			t.sibling.generation = after
		}
	}
	return nil
}

func explain(err error) error {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w (changing nftables rules needs CAP_NET_ADMIN: run the daemon as root)", err)
	case errors.Is(err, unix.EMSGSIZE), errors.Is(err, unix.ENOBUFS):
		return fmt.Errorf("%w (the change does not fit the netlink socket's buffers); please report this as a bug", err)
	}
	return err
}

// currentGeneration returns the kernel's generation number, which counts the changes of all nftables rules.
func (t *Table) currentGeneration() (uint32, error) {
	reply, err := t.request(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETGEN, Flags: netlink.Request},
		Data:   []byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, 0},
	})
	if errors.Is(err, fs.ErrPermission) { // this is the first request of Apply
		return 0, fmt.Errorf("read nftables rules: %w", explain(err))
	}
	if err != nil {
		return 0, fmt.Errorf("read the change counter of the nftables rules: %w", err)
	}
	for _, m := range reply {
		ad, err := netlink.NewAttributeDecoder(m.Data[4:])
		if err != nil {
			return 0, fmt.Errorf("read the change counter of the nftables rules: %w", err)
		}
		for ad.Next() {
			if ad.Type() == unix.NFTA_GEN_ID {
				b := ad.Bytes()
				return uint32(b[0])<<24 | uint32(b[1])<<16 | uint32(b[2])<<8 | uint32(b[3]), nil
			}
		}
	}
	return 0, errors.New("read the change counter of the nftables rules: the kernel's answer contains no number; " +
		"please report this as a bug, with the output of 'uname -r'")
}
