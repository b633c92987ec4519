package api

import "github.com/docker/docker/api/types/swarm"

// The routes that give a secret or config new content. They change no service.
const (
	SecretContent Route = "POST /miniswarm/secrets/{id}/content" // ContentRequest; ContentResponse
	ConfigContent Route = "POST /miniswarm/configs/{id}/content" // the same
)

// ContentRequest has the new content of a secret or config.
type ContentRequest struct {
	Data []byte
	// Labels and Templating replace the present ones, unless Labels is nil. They cannot give it to another stack.
	Labels     map[string]string
	Templating *swarm.Driver `json:",omitempty"`
	DryRun     bool          `json:",omitempty"`
}

// ContentResponse describes the version that has the content.
type ContentResponse struct {
	// ID is empty in a dry run if the version would be new.
	ID, Name string
	// Stack is the stack that the secret or config belongs to.
	Stack string `json:",omitempty"`
	// Changed is set if the name had other content.
	Changed bool
	// Outdated has the names of the services that use another version, sorted.
	Outdated []string
	// Warnings name the domains for which the new certificate in a secret is of no use.
	Warnings []string `json:",omitempty"`
}
