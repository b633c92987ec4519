package api

import "time"

// The routes of domains.
const (
	Domains  Route = "GET /miniswarm/domains"    // DomainList
	DomainCA Route = "GET /miniswarm/domains/ca" // DomainRoot

	DomainLogs Route = "POST /miniswarm/domains/logs" // requestlog.Query; lines of requestlog.Entry
)

// DomainList has the domains of all services, sorted by name and path.
type DomainList struct {
	Domains []Domain
	// Warnings name the nodes whose proxy does not serve, if the query has ask-nodes=true.
	Warnings []string `json:",omitempty"`
}

// Domain is a domain of a service, and the state of its name's certificate.
type Domain struct {
	Name string
	Path string `json:",omitempty"`
	// Port is 0 for the only one that the image exposes.
	Port               uint16 `json:",omitempty"`
	Service, ServiceID string
	// RedirectsTo is the URL of the service's first domain, if the name only leads there.
	RedirectsTo string `json:",omitempty"`
	// Source is "acme", "cluster" or "secret". It is empty without a certificate, as are Issuer and Expires.
	Source  string    `json:",omitempty"`
	Issuer  string    `json:",omitempty"`
	Expires time.Time `json:",omitzero"`
	State   DomainState
	// Code identifies the problem for programs. Says is its message, and Cure the hint that says what to do.
	Code, Says, Cure string `json:",omitempty"`
	// Next is the time of the next renewal or attempt, zero if none is planned.
	Next time.Time `json:",omitzero"`
}

// DomainState says whether browsers get a certificate for a name.
type DomainState string

// The states of a domain.
const (
	// DomainValid has a certificate.
	DomainValid DomainState = "valid"
	// DomainPending waits for its first one, and nothing has failed yet.
	DomainPending DomainState = "pending"
	// DomainAtRisk has a certificate, but will not get the next one as things are.
	DomainAtRisk DomainState = "at-risk"
	// DomainMissing has none, and something is in the way.
	DomainMissing DomainState = "missing"
	// DomainExpired has one that browsers refuse.
	DomainExpired DomainState = "expired"
)

// DomainRoot has the certificate of the cluster's CA for private names, in PEM.
type DomainRoot struct{ Root string }
