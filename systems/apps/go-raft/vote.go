//go:build !double_vote

package raft

// RequestVote handles a candidate's request for this peer's vote.
func (rf *Raft) RequestVote(args VoteArgs) VoteReply {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	rf.observeTerm(args.Term)
	reply := VoteReply{Term: rf.currentTerm, Granted: rf.mayVoteFor(args)}
	if reply.Granted {
		rf.votedFor = args.Candidate
		rf.postponeElection()
	}
	return reply
}
