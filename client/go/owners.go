package belfry

import "sync"

// processOwners has the owners of all Crons of this process. A Client is made apart from them, and finds its service here.
var processOwners = owners{byNamespace: map[string]string{}}

type owners struct {
	mu sync.Mutex
	// byNamespace has "" for a namespace with several owners.
	byNamespace map[string]string
}

func (o *owners) add(namespace, owner string) {
	if owner == "" {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if former, ok := o.byNamespace[namespace]; ok && former != owner {
		owner = ""
	}
	o.byNamespace[namespace] = owner
}

// only returns the owner in a namespace, or "" if it has none or several.
func (o *owners) only(namespace string) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.byNamespace[namespace]
}
