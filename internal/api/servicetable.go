package api

// ServiceRow is a row of the table that "stack deploy" prints. Its texts are for people.
type ServiceRow struct {
	Service, Nodes, CheckedBy string
	// Data has the lines of that cell. Notes go below the table, and name an inference with its override.
	Data, Notes []string `json:",omitempty"`
}
