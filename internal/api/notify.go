package api

// The routes that set and test the webhook for alerts.
const (
	Notify     Route = "POST /miniswarm/notify"      // NotifyRequest; NotifyResponse
	NotifyTest Route = "POST /miniswarm/notify/test" // NotifyResponse
)

// NotifyRequest sets the URL to which failures are reported. An empty one ends the reports.
type NotifyRequest struct{ URL string }

// NotifyResponse has the host of the URL, whose other parts are secret.
type NotifyResponse struct {
	Receiver string
	// Form is the kind of receiver for which messages are written, such as "slack".
	Form string `json:",omitempty"`
}
