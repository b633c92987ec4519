// Package backup reads and writes the encrypted file with a cluster's backup, and has the request and response types
// of backup and recovery. The content of the file is opaque here; package raftstore writes and reads it.
//
// # Backup format
//
//	miniswarm backup 1 \n
//	header as JSON, space, CRC-32C of the header in hexadecimal \n
//	chunks: length (4 bytes; the highest bit marks the last chunk),
//	        CRC-32C of length and sealed bytes (4 bytes), sealed bytes
//
// The first chunk is the [Manifest] as JSON, the others are the content. Each chunk is sealed with XChaCha20-Poly1305.
// Every file has its own key. The nonce is the number of the chunk and whether it is the last, and the header is
// additional data. So chunks cannot be changed, exchanged, left out or added, and an incomplete file is recognised.
// Lengths and checksums are not encrypted, so that [Check] finds damage and its offset without the key.
//
// # Secrets
//
// The key is derived from a [Secret] that a person keeps, and a random salt in the file. The secret is a recovery key
// of 256 random bits ("SWMBKP-1-...", similar to Swarm's unlock keys), used with HKDF, or a passphrase, used with
// scrypt.
package backup
