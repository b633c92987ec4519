package archive

import (
	"archive/tar"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"

	"golang.org/x/crypto/scrypt"

	"github.com/miniswarm/miniswarm/internal/base/keyderivation"
)

// A seal follows each part of a backup. It has the part's SHA-256 and an HMAC of that sum, to detect corruption and
// tampering.

const (
	// workFactor is scrypt's cost, as for the state: 64 MiB. age's default takes 256 MiB.
	workFactor = 16
	// maxWorkFactor bounds the cost that a file may ask for.
	maxWorkFactor = 20
)

// sealKey authenticates the sums of parts.
type sealKey []byte

func newSealKey(key, clusterID string) (sealKey, error) {
	return keyderivation.Run(func() ([]byte, error) {
		return scrypt.Key([]byte(key), []byte("miniswarm backup seals "+clusterID), 1<<workFactor, 8, 1, sha256.Size)
	})
}

// comment returns the text of the seal of a part with that sum.
func (k sealKey) comment(sum string) string {
	mac := hmac.New(sha256.New, k)
	mac.Write([]byte(sum))
	return fmt.Sprintf("%s %x", sum, mac.Sum(nil))
}

func encodeSeal(comment string) []byte {
	return encodeRecords(tar.TypeXGlobalHeader, map[string]string{"comment": comment})
}
