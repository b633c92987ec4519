// Package imagebuild builds images with the user's Docker and pushes them to the cluster, so that users can deploy
// without a registry. It runs in the client.
package imagebuild

import (
	"fmt"
	"strings"
	"time"

	"github.com/distribution/reference"

	"github.com/docker/go-units"
)

// Tagged returns a name with its tag, as Docker shows it.
func Tagged(name string) (string, error) {
	ref, err := reference.ParseAnyReference(name)
	if err != nil {
		return "", fmt.Errorf("invalid image %q: %w; write NAME[:TAG]", name, err)
	}
	named, isNamed := ref.(reference.Named)
	if _, hasDigest := ref.(reference.Digested); hasDigest || !isNamed {
		return "", fmt.Errorf("image %s has an ID or a digest, but the cluster stores images by NAME[:TAG]; 'docker "+
			"tag' gives an image a name", name)
	}
	return reference.FamiliarString(reference.TagNameOnly(named)), nil
}

// ShortID returns the beginning of a digest, as Docker shows it.
func ShortID(digest string) string {
	return digest[min(len("sha256:"), len(digest)):min(19, len(digest))]
}

// Age returns a text such as "2 hours ago".
func Age(t time.Time) string {
	return strings.ToLower(units.HumanDuration(max(0, time.Since(t)))) + " ago"
}
