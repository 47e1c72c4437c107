package raft

// VoteArgs is the request of RequestVote.
type VoteArgs struct {
	Term, Candidate           int
	LastLogIndex, LastLogTerm int
}

// VoteReply is the reply of RequestVote.
type VoteReply struct {
	Term    int
	Granted bool
}

// startElection makes the peer a candidate in the next term. The caller holds the lock.
func (rf *Raft) startElection() {
	rf.currentTerm++
	rf.role, rf.votedFor, rf.votes = candidate, rf.me, 1
	rf.postponeElection()
	last := rf.lastEntry()
	args := VoteArgs{Term: rf.currentTerm, Candidate: rf.me, LastLogIndex: last.Index, LastLogTerm: last.Term}
	rf.toOthers(func(peer int) { rf.solicitVote(peer, args) })
}

func (rf *Raft) solicitVote(peer int, args VoteArgs) {
	reply, ok := rf.transport.RequestVote(peer, args)
	if !ok {
		return
	}
	rf.mu.Lock()
	defer rf.mu.Unlock()
	rf.observeTerm(reply.Term)
	// The election may have ended during the call.
	if !reply.Granted || rf.role != candidate || rf.currentTerm != args.Term {
		return
	}
	rf.votes++
	if rf.isMajority(rf.votes) {
		rf.becomeLeader()
	}
}

// becomeLeader announces the result of the election with a heartbeat. The caller holds the lock.
func (rf *Raft) becomeLeader() {
	rf.role = leader
	rf.nextIndex, rf.matchIndex = make([]int, rf.size), make([]int, rf.size)
	for peer := range rf.nextIndex {
		rf.nextIndex[peer] = len(rf.log)
	}
	rf.toOthers(rf.replicate)
}

// mayVoteFor reports whether the vote of this term is still free, and whether the candidate's log is at least as up to
// date as this peer's (section 5.4.1). The caller holds the lock.
func (rf *Raft) mayVoteFor(args VoteArgs) bool {
	last := rf.lastEntry()
	isFree := rf.votedFor == nobody || rf.votedFor == args.Candidate
	isUpToDate := args.LastLogTerm > last.Term || args.LastLogTerm == last.Term && args.LastLogIndex >= last.Index
	return args.Term == rf.currentTerm && isFree && isUpToDate
}
