package cluster

import "time"

// Backup describes a full backup, one with images and volumes, that has completed. The zero Backup means none.
type Backup struct {
	// Taken is when it began, by the leader's clock.
	Taken time.Time `json:",omitzero"`
	// Host is the name of the machine whose command saved it.
	Host    string `json:",omitempty"`
	Bytes   int64  `json:",omitempty"`
	Volumes int    `json:",omitempty"`
	// Lacks names the data that the backup does not have, although nobody has excluded it.
	Lacks string `json:",omitempty"`
}

// LastBackup returns the last full backup that was complete.
func (s *Snapshot) LastBackup() Backup {
	if c := s.Cluster(); c != nil {
		return c.LastBackup
	}
	return Backup{}
}
