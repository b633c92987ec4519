// Package archive implements the backup format. It writes and reads a full backup as a stream, in bounded memory.
//
// The backup is one tar archive in the pax format. Unless it is plain, it is encrypted by age with the key as
// passphrase. Its parts are, in this order:
//
//	index.json            the [Index]
//	cluster.backup        the cluster's state, sealed as package manager/backup describes
//	blobs/sha256/HEX      each file of the images that the cluster keeps
//	volumes/NAME/...      each volume; NAME@NODE if several nodes have data under the name
//	end.json              the [End]
//	EOF                   empty, and without a seal; since format 2
//
// A seal follows each part: a global pax header, which tar ignores. Its comment has the SHA-256 of the part's bytes,
// headers included, and an HMAC-SHA256 of that sum. The HMAC's key comes from the backup's key by scrypt, with the
// cluster's id as salt. So a part can be trusted as soon as it is read, and equal data gives equal bytes. The end
// repeats all sums, so that no part can be left out or taken from another backup.
//
// A stream cannot be rewound. To retry a volume, the writer adds the empty file volumes/NAME~discarded, and writes the
// next copy to volumes/NAME~retry/. That file ends the part of an interrupted copy, and is otherwise a part of its own.
package archive
