//go:build !two_appliers

package raft

// applier is the only goroutine that sends to applyCh, which keeps the entries in order.
func (rf *Raft) applier() {
	for rf.awaitCommit() {
		rf.applyCommitted()
	}
}
