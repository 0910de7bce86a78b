// Package docs contains the pages that are part of the binary, for "etcdops help TOPIC".
package docs

import _ "embed" // for go:embed

// The texts of the guides that have topics.
var (
	//go:embed trouble.md
	Trouble string
	//go:embed maintenance.md
	Maintenance string
	//go:embed promote.md
	Promote string
	//go:embed restore.md
	Restore string
	//go:embed security.md
	Security string
	//go:embed kubernetes.md
	Kubernetes string
)
