//go:build !unix

package daemonclient

// sharingFlags returns no flags, because the ssh of Windows cannot share a connection.
func sharingFlags(string) []string { return nil }
