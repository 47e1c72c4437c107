//go:build !stale_start

package raft

// Start proposes a command if this peer is the leader, and returns the entry that it has appended to its log. The
// entry can still be lost in a change of leader.
func (rf *Raft) Start(command string) (entry Entry, isLeader bool) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	if rf.role != leader {
		return Entry{}, false
	}
	return rf.propose(command), true
}
