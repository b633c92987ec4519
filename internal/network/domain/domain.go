// Package domain reads the domains of a service: the host names and paths whose requests the proxy sends to it.
//
// The label [cluster.LabelDomain] is their only stored form. It keeps what the user wrote, so every reader takes the
// domains from [Of], which returns each name as a browser sends it.
package domain

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/net/idna"

	"github.com/miniswarm/miniswarm/cluster"
)

const (
	// MaxPerService is how many domains one service may have.
	MaxPerService = 100
	// MaxPath is the length of a path in bytes. The limits of names are those of DNS.
	MaxPath = 255

	maxName, maxNamePart = 253, 63
	// maxEntry bounds the work for one domain. A name in another script may be longer than its form in ASCII.
	maxEntry = 2048
)

// Of returns the domains of a service. It returns none for a label that the API refuses, which an older version may
// have stored.
func Of(spec *swarm.ServiceSpec) []cluster.Domain { return InLabels(spec.Labels) }

// InLabels is [Of] for the labels of a service, or for their copy in a task.
func InLabels(labels map[string]string) []cluster.Domain {
	if !cluster.HasDomain(labels) {
		return nil
	}
	domains, _ := Parse(labels[cluster.LabelDomain])
	return domains
}

// Parse reads a list of NAME[/PATH][:PORT], separated by commas, spaces or lines. It keeps the order, and drops
// repetitions. An error quotes the entry and names the cause.
func Parse(text string) (domains []cluster.Domain, err error) {
	for entry := range strings.FieldsFuncSeq(text, isSeparator) {
		d, err := parseEntry(entry)
		if err != nil {
			return nil, fmt.Errorf("%.80q %w", entry, err)
		}
		switch i := slices.IndexFunc(domains, d.SameRoute); {
		case i >= 0 && domains[i] != d:
			return nil, fmt.Errorf("%s and %s differ only in the port: use one port for each name and path",
				domains[i], d)
		case i < 0 && len(domains) == MaxPerService:
			return nil, fmt.Errorf("a service can have at most %d domains", MaxPerService)
		case i < 0:
			domains = append(domains, d)
		}
	}
	if len(domains) == 0 && strings.TrimSpace(text) != "" {
		return nil, fmt.Errorf("%.80q has no name: write NAME[/PATH][:PORT]", text)
	}
	return domains, nil
}

func isSeparator(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) }

// Format returns the text that [Parse] reads as these domains.
func Format(domains []cluster.Domain) string {
	texts := make([]string, len(domains))
	for i, d := range domains {
		texts[i] = d.String()
	}
	return strings.Join(texts, ",")
}

// The errors of this function and of those below continue a sentence whose subject is the entry.
func parseEntry(entry string) (d cluster.Domain, err error) {
	if len(entry) > maxEntry {
		return d, fmt.Errorf("is too long: a name has at most %d characters, a path %d", maxName, MaxPath)
	}
	scheme, rest, isURL := strings.Cut(entry, "://")
	if !isURL {
		rest = entry
	} else if !strings.EqualFold(scheme, "https") && !strings.EqualFold(scheme, "http") {
		return d, errors.New("is not an HTTP address: write NAME[/PATH][:PORT], or publish a port for other protocols")
	}
	host, path, _ := strings.Cut(rest, "/")
	if _, err := netip.ParseAddr(host); err == nil || strings.HasPrefix(host, "[") {
		return d, errIPAddress
	}
	if strings.Contains(host, "@") {
		return d, errors.New("contains a user name or is an e-mail address: write only the host name")
	}
	host, port, hasPort := strings.Cut(host, ":")
	if hasPort && isURL {
		return d, errors.New("is a URL with a port, but clients always connect to 443: " +
			"write NAME:PORT without a scheme, with the port on which the containers listen")
	}
	if !hasPort {
		path, port, hasPort = strings.Cut(path, ":")
	} else if strings.EqualFold(path, "tcp") || strings.EqualFold(path, "udp") { // as in EXPOSE 8000/tcp
		path, port = "", port+"/"+strings.ToLower(path)
	}
	if d.Name, err = normalize(host); err != nil {
		return d, err
	}
	if d.Path, err = parsePath(path); err != nil || !hasPort {
		return d, err
	}
	number, err := strconv.ParseUint(strings.TrimSuffix(strings.TrimSuffix(port, "/"), "/tcp"), 10, 16)
	if err != nil || number == 0 {
		return d, fmt.Errorf("has the invalid port %.20q: use the port on which the containers listen, from 1 to 65535",
			port)
	}
	d.Port = uint16(number)
	return d, nil
}

// parsePath reads a path without its first slash.
func parsePath(path string) (string, error) {
	if path = strings.TrimSuffix(path, "/"); path == "" {
		return "", nil
	}
	if len(path) >= MaxPath {
		return "", fmt.Errorf("has a path of more than %d bytes", MaxPath)
	}
	for _, r := range path {
		switch {
		case r == '*':
			return "", errors.New("has a * in its path: leave it out, because a path includes everything below it")
		case r == '?' || r == '#':
			return "", errors.New("has a query or a fragment: only the name and the path choose a service")
		case !unicode.In(r, unicode.Letter, unicode.Mark, unicode.Digit) && !strings.ContainsRune("/-._~@+=", r):
			return "", fmt.Errorf("has %q in its path: use letters, digits and - . _ ~ @ + =", r)
		}
	}
	for segment := range strings.SplitSeq(path, "/") {
		if segment == "" || segment == "." || segment == ".." {
			return "", errors.New(`has "//", "." or ".." in its path: write the path as browsers send it`)
		}
	}
	return "/" + path, nil
}

var errIPAddress = errors.New(
	"is an IP address: use a host name such as shop.internal, or publish a port to be reached by address")

// normalize returns a host name as [cluster.Domain] has it: in lower case, in ASCII and without a final dot.
func normalize(host string) (string, error) {
	if strings.Contains(host, "*") {
		return normalizeWildcard(host)
	}
	for _, r := range host {
		if r <= unicode.MaxASCII && r != '.' && r != '-' && !unicode.IsLetter(r) && !unicode.IsDigit(r) {
			return "", fmt.Errorf("has %q in its name: use letters, digits, hyphens and dots", r)
		}
	}
	name, err := idna.Lookup.ToASCII(host)
	if again, errAgain := idna.Lookup.ToASCII(name); err != nil || errAgain != nil || again != name {
		return "", errors.New("is not a valid host name: a part begins or ends with a hyphen, " +
			"or has characters that host names must not have")
	}
	name = strings.TrimSuffix(name, ".")
	parts := strings.Split(name, ".")
	switch {
	case name == "":
		return "", errors.New("has no name: write NAME[/PATH][:PORT]")
	case slices.Contains(parts, ""):
		return "", errors.New("has a dot at the beginning of its name, or two in a row")
	case len(name) > maxName || slices.ContainsFunc(parts, func(p string) bool { return len(p) > maxNamePart }):
		return "", fmt.Errorf("is too long: a name has at most %d characters, and %d between two dots",
			maxName, maxNamePart)
	case len(parts) > 1 && strings.Trim(parts[len(parts)-1], "0123456789") == "":
		return "", errIPAddress
	case len(parts) == 1 && name != "localhost":
		return "", errors.New(
			"is not a fully qualified host name: use one such as shop.example.com, or shop.internal for private use")
	}
	return name, nil
}
