//go:build two_appliers

package raft

// applier has a planted race: it starts a goroutine for each batch of entries. A batch can overtake the previous one
// between the release of the lock and the send.
func (rf *Raft) applier() {
	for rf.awaitCommit() {
		go rf.applyCommitted()
	}
}
