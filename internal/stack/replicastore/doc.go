// Package replicastore is a node's side of replica volumes: the anonymous volumes and writable uploaded files of a
// stack's replicas. Package replicadata names them.
//
// Each is a plain named volume that all of a replica's containers mount, so a restart copies nothing. Its seed is what
// the image has at that path, or the uploaded file. A volume that differs from its seed is written. Both facts are in
// an extended attribute of the data, as in package projectmounts, and travel with it. All else is local:
//
//	_data                  the files; an uploaded file is _data/content
//	miniswarm-hidden       this node has created the volume, and has seen no write; it is not reported
//	miniswarm-record       see [record]
//	miniswarm-file         a hard link to _data/content, which containers mount
//	miniswarm-original     the old container's directory during a start-first update
//	miniswarm-expires      the volume may expire; package volumehost counts its unused time in miniswarm-unused
//	miniswarm-loan         in an anonymous volume of Docker Compose, see [loan]
//	miniswarm-listing-*    the files of a seed
//	miniswarm-temporary-*  seeds and copies that are not in place yet, and garbage
package replicastore
