package raft

import (
	"fmt"
	"sync"
)

// invariants checks the safety properties of Figure 3 at the moment at which they could break.
type invariants struct {
	mu        sync.Mutex
	leaders   map[int]int      // the leader of each term
	log       []Entry          // the entries that any peer has applied
	applied   [clusterSize]int // the last index that each peer has applied
	violation error            // the first one, since the others may only be its consequences
}

// leads records that a peer acts as the leader of a term, and checks Election Safety.
func (v *invariants) leads(peer, term int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if other, ok := v.leaders[term]; ok && other != peer {
		v.violate("term %d has two leaders, peers %d and %d", term, other, peer)
	}
	v.leaders[term] = peer
}

// applies records that a peer applies an entry, and checks the order and State Machine Safety.
func (v *invariants) applies(peer int, entry Entry) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch next := v.applied[peer] + 1; {
	case entry.Index != next:
		v.violate("peer %d applied entry %d before entry %d", peer, entry.Index, next)
		return
	case next > len(v.log):
		v.log = append(v.log, entry)
	case entry != v.log[next-1]:
		v.violate("entry %d is %q on peer %d, but %q on another", next, entry.Command, peer, v.log[next-1].Command)
	}
	v.applied[peer]++
}

func (v *invariants) violate(format string, args ...any) {
	if v.violation == nil {
		v.violation = fmt.Errorf(format, args...)
	}
}

func (v *invariants) firstViolation() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.violation
}

// replicas returns the number of peers that have applied an entry.
func (v *invariants) replicas(entry Entry) (count int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, applied := range v.applied {
		if applied >= entry.Index && v.log[entry.Index-1] == entry {
			count++
		}
	}
	return count
}
