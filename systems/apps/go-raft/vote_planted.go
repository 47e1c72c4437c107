//go:build double_vote

package raft

// RequestVote has a planted race: it checks the vote in one critical section and grants it in the next. Another
// candidate can pass the check in between, and the term then has two leaders.
func (rf *Raft) RequestVote(args VoteArgs) VoteReply {
	rf.mu.Lock()
	rf.observeTerm(args.Term)
	reply := VoteReply{Term: rf.currentTerm, Granted: rf.mayVoteFor(args)}
	rf.mu.Unlock()
	if reply.Granted {
		rf.mu.Lock()
		rf.votedFor = args.Candidate
		rf.postponeElection()
		rf.mu.Unlock()
	}
	return reply
}
