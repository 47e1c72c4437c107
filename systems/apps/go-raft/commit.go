package raft

// commitReplicated commits the last entry that a majority has stored. Counting replicas is safe only for entries of
// the leader's own term (section 5.4.2). The caller holds the lock.
func (rf *Raft) commitReplicated() {
	for index := rf.lastEntry().Index; index > rf.commitIndex && rf.log[index].Term == rf.currentTerm; index-- {
		replicas := 0
		for peer, match := range rf.matchIndex {
			if peer == rf.me || match >= index {
				replicas++
			}
		}
		if rf.isMajority(replicas) {
			rf.commit(index)
		}
	}
}

// commit raises the commit index, and wakes the applier. The caller holds the lock.
func (rf *Raft) commit(index int) {
	if index <= rf.commitIndex {
		return
	}
	rf.commitIndex = index
	select {
	case rf.committed <- struct{}{}:
	default: // A wakeup is already pending.
	}
}

// awaitCommit blocks until the commit index has risen. It returns false once the peer has been killed.
func (rf *Raft) awaitCommit() bool {
	select {
	case <-rf.committed:
		return true
	case <-rf.killed:
		return false
	}
}

// applyCommitted sends the newly committed entries. It releases the lock first, because the receiver may call Start.
func (rf *Raft) applyCommitted() {
	rf.mu.Lock()
	entries := append([]Entry(nil), rf.log[rf.lastApplied+1:rf.commitIndex+1]...)
	rf.lastApplied = rf.commitIndex
	rf.mu.Unlock()
	for _, entry := range entries {
		select {
		case rf.applyCh <- entry:
		case <-rf.killed:
			return
		}
	}
}
