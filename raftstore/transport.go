package raftstore

import "github.com/miniswarm/miniswarm/raftstore/internal/transport"

// Transport carries messages to other members.
type Transport = transport.Transport

// Local is the member that a transport works for: a [Store].
type Local = transport.Local

// SnapshotSource is an open snapshot, which a transport sends.
type SnapshotSource = transport.SnapshotSource

// HTTPTransportConfig configures [NewHTTPTransport].
type HTTPTransportConfig = transport.HTTPConfig

// NewHTTPTransport returns the transport that managers use: messages and snapshots over HTTP and TLS on the cluster
// port. [Store.Handler] is the other end.
func NewHTTPTransport(cfg HTTPTransportConfig) Transport { return transport.NewHTTP(cfg) }

// HeaderNode is the header with the node of the calling member. The server of [Store.Handler] must check it against the
// client certificate.
const HeaderNode = transport.HeaderNode
