//go:build !linux || client

package cmdenv

// ClientOnly is true in the build without daemon and lab: for macOS and Windows, and for Linux with the tag "client".
const ClientOnly = true
