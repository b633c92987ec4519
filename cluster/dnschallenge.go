package cluster

// DNSChallenge is the state of a [Certificate] at the DNS provider. It outlasts an order.
type DNSChallenge struct {
	// Values may be in the name's TXT record. Each is stored before it is added, and until it has been removed.
	Values []TXTValue `json:",omitempty"`
	// Problem says why the last DNS challenge failed, and SecretID which credentials it had.
	Problem  CertificateProblem `json:",omitzero"`
	SecretID string             `json:",omitempty"`
}

// TXTValue is the response to one DNS challenge. Order is the URL of its order, and Setting the value of --acme-dns
// with which it was added.
type TXTValue struct{ Value, Order, Setting string }
