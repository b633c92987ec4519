package api

// A command of 0.10 takes a missing boolean for a leader that lacks a feature, and silently leaves out labels and
// placement groups. So the leader still sends them. The release after 0.11 deletes this file and the fields that it
// sets. It also deletes what else is only sent to 0.10, or only answered for it:
//
//   - the query "losses" of [AnonymousData],
//   - the booleans LogStream, BackendChanges and ExposedReadiness of protocol.Hello,
//   - WireGuard of protocol.JoinRequest, and Key of protocol.Mesh,
//   - the suffix "exposes" of status messages,
//   - replicadata.WaitsByDefault,
//   - Exact of domain.Probe,
//   - ExportsTogether and Synchronizes of volumecopy.Info,
//   - Kept of the log lines that the leader relays to a manager.

// ForPreviousRelease returns the response with the booleans that a command of 0.10 needs.
func (r CheckResponse) ForPreviousRelease() CheckResponse {
	r.Baselines, r.ImplicitData, r.InitServices = true, true, true
	return r
}

// ForPreviousRelease returns the response with the boolean that a command of 0.10 needs.
func (r SourcesResponse) ForPreviousRelease() SourcesResponse {
	r.PlacementGroups = true
	return r
}
