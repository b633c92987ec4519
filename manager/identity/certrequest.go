package identity

import (
	"context"
	"fmt"
	"net/http"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// IssueRequest requests a certificate. A new node sends the join token; a node that renews uses its current certificate
// for the connection. The request is the body of POST [IssuePath].
type IssueRequest struct {
	// CSR is the signing request in PEM; only its key is used.
	CSR string
	// Token is the join token of a new node; empty for a renewal.
	Token string `json:",omitempty"`
	// Availability is the availability of a new node ("" means active); ignored for a renewal.
	Availability swarm.NodeAvailability `json:",omitempty"`
	// NodeID may be set for a renewal, to the node's own id. The request is refused if the certificate has another id.
	NodeID string `json:",omitempty"`
	// Forwarded is set by a follower that forwards a request to the leader. Only managers may set it.
	Forwarded *Forwarded `json:",omitempty"`
	// Current is the validity period of the certificate that is renewed. The manager that verified the certificate
	// sets it; a value from the node is ignored.
	Current Period `json:",omitzero"`
}

// Forwarded tells for whom a follower forwards a request.
type Forwarded struct {
	// Peer is the node that the follower has identified; nil for a new node with a token.
	Peer *Identity `json:",omitempty"`
	// Addr is the address that the request came from, for the leader's log and the node's status.
	Addr string `json:",omitempty"`
}

// IssueResponse is the response to an IssueRequest.
type IssueResponse struct {
	Certificate string // PEM
	NodeID      string
	Role        Role
	// LeaderAddr is the address that the leader advertises.
	LeaderAddr string `json:",omitempty"`
}

// Issuer decides on requests for certificates, records new nodes in the store and signs. It is called concurrently.
type Issuer interface {
	// RootPEM returns the root certificate, byte for byte the text whose digest is in the join tokens.
	RootPEM() []byte
	// Issue handles a request. peer is the node that renews its certificate, or nil for a new node with a token. The
	// caller has verified that peer is a member of this cluster. addr is the address that the request came from.
	//
	// The text of an error reaches the user. Its status is that of its method StatusCode() int, if it has one (such as
	// [StatusError]), and 500 otherwise.
	//
	// A follower forwards the request to the leader with [Client.ForwardIssue].
	Issue(ctx context.Context, req IssueRequest, peer *Identity, addr string) (IssueResponse, error)
}

// Grant is the certificate that a request is entitled to.
type Grant struct {
	NodeID string
	Role   Role // of the token, or of the current certificate at renewal
	// Renewal is true if the node exists. Its new certificate must have the role that the node object has now; this is how
	// a promotion or demotion takes effect. If Renewal is false, the node object has to be created, unless an earlier
	// attempt has created it and the response was lost.
	Renewal bool
}

// Authorise returns what req is entitled to in a cluster with these tokens. A new node gets the role of its token; peer
// gets a certificate with the same node id. Errors are [StatusError]s, such as [ErrInvalidToken].
func Authorise(tokens swarm.JoinTokens, req IssueRequest, peer *Identity) (Grant, error) {
	if req.Token == "" && peer != nil {
		if req.NodeID != "" && req.NodeID != peer.NodeID {
			return Grant{}, forbidden("node %s requested a certificate for node %s, but may renew only its own",
				peer.NodeID, req.NodeID)
		}
		return Grant{NodeID: peer.NodeID, Role: peer.Role, Renewal: true}, nil
	}
	role, ok := roleOf(tokens, req.Token)
	if !ok {
		return Grant{}, ErrInvalidToken
	}
	if req.NodeID != "" {
		return Grant{}, badRequest("the request has both Token and NodeID; to join, leave out NodeID")
	}
	switch req.Availability {
	case "", swarm.NodeAvailabilityActive, swarm.NodeAvailabilityPause, swarm.NodeAvailabilityDrain:
	default:
		return Grant{}, apierror.BadAvailability.Mark(badRequest("invalid Availability: %q", req.Availability))
	}
	id, err := NodeIDFor([]byte(req.CSR))
	if err != nil {
		return Grant{}, err
	}
	return Grant{NodeID: id, Role: role}, nil
}

func badRequest(format string, args ...any) error {
	return &StatusError{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}
