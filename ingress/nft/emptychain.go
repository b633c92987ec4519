package nft

import (
	"github.com/google/nftables"
	"golang.org/x/sys/unix"
)

// DeleteIfEmpty deletes a chain of family ip if it has no rules, and then its table if that has nothing else. The
// iptables command creates both for the first rule, and never deletes them.
func DeleteIfEmpty(tableName, chainName string) error {
	return ipv4.deleteIfEmpty(tableName, chainName)
}

// DeleteIfEmpty6 works like DeleteIfEmpty, for family ip6.
func DeleteIfEmpty6(tableName, chainName string) error {
	return ipv6.deleteIfEmpty(tableName, chainName)
}

func (f *family) deleteIfEmpty(tableName, chainName string) error {
	t := &Table{}
	if err := t.connect(); err != nil {
		return err
	}
	defer t.Close()
	in := &nftables.Table{Name: tableName, Family: f.table.Family}
	messages, err := encode(func(c *nftables.Conn) error {
		c.DelChain(&nftables.Chain{Table: in, Name: chainName})
		c.DelTable(in)
		return nil
	})
	for i := range messages {
		messages[i].Header.Flags |= unix.NLM_F_NONREC // the kernel refuses what is not empty
		if t.transact(messages[i:i+1]) != nil {
			break // it is in use, or does not exist
		}
	}
	return err
}
