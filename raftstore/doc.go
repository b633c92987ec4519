// Package raftstore replicates the tables of package cluster between managers, for high availability. etcd's raft
// decides the order of transactions, etcd's write-ahead log stores them, and every member applies them to its own
// cluster.State.
//
// A [Store] is one member. [Open] reads its directory, [Store.Run] makes it take part. Writes go to the leader
// ([Store.Update], [Store.Propose]) and return when a majority has them on disk and the leader has applied them. Reads
// are local and immediate ([Store.Snapshot]), or as fresh as the latest acknowledged write in the group ([Store.Read]).
// [Store.Watch] follows every change; [Store.LeaderChanges] follows the leadership.
//
// # The path of a write
//
// Many goroutines write at once. Transactions that are proposed while the disk is busy are batched: in one message to
// each follower and in one write to each log.
//
//	Update     build the transaction from the latest snapshot, encode it (in the caller's goroutine)
//	raft loop  hand it to raft; send it to the followers, hand it to the appender
//	appender   encrypt, write, one fdatasync for the whole batch; then acknowledge (here and on followers)
//	raft loop  a majority has acknowledged: hand it to the applier
//	applier    apply; publish the whole batch; notify the watches, then the writers
//
// The proposing member keeps the transaction and does not decode its own encoding. A transaction that the tables refuse
// (cluster.TxnError) is in the log too, and every member refuses it.
//
// # Goroutines
//
// Run owns four: the raft loop (its own), the appender, the applier and the transport's. A fifth writes a snapshot when
// one is due. The raft loop decides and never waits for disk or network. It talks to appender and applier through
// queues, whose length raft limits. All of them end before Run returns; see there for the order.
//
// Snapshots are taken every so many entries, without stopping writes, and everything older is deleted. So the directory
// takes no more than two snapshots and a few segments of the log.
//
// # Inner packages
//
//	internal/codec      how transactions and snapshots are encoded
//	internal/disk       the directory: write-ahead log, snapshot files, encryption, torn writes
//	internal/transport  messages and snapshots between members
//
// # Members
//
// A group begins with one member (Config.Bootstrap). [Store.AddMember] on the leader assigns a raft id to a new member.
// The new member opens its own store with that id, receives a snapshot, and becomes a voter when it has caught up. Raft
// ids are never used twice. [Store.UpdateMemberAddr] records a member's new address; while there is no leader to do so,
// members also try the address from which a member has called.
//
// Two machines can be the same member if a disk was copied. The others notice, because each run of a member has a
// random number, and refuse the later one. A node can only speak for its own member, and a worker for none.
//
// Pre-vote keeps a member that was cut off from disturbing the others when it returns. Check-quorum makes a leader step
// down when it has lost its majority.
package raftstore
