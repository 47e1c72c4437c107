//go:build stale_start

package raft

// Start has a planted race: it relies on GetState, which releases the lock. A leader that is deposed in between
// appends an entry of its successor's term, and later takes that entry for the successor's own.
func (rf *Raft) Start(command string) (entry Entry, isLeader bool) {
	if _, isLeader := rf.GetState(); !isLeader {
		return Entry{}, false
	}
	rf.mu.Lock()
	defer rf.mu.Unlock()
	return rf.propose(command), true
}
