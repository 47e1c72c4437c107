package raft

// AppendArgs is the request of AppendEntries.
type AppendArgs struct {
	Term, Leader              int
	PrevLogIndex, PrevLogTerm int
	Entries                   []Entry
	LeaderCommit              int
}

// AppendReply is the reply of AppendEntries.
type AppendReply struct {
	Term int
	// MatchIndex is an index up to which the follower's log is known to equal the leader's. After a refusal it is the
	// follower's commit index, so that the second attempt succeeds however far the logs have diverged.
	MatchIndex int
}

// propose appends a command to the log, and sends it to the followers. The caller holds the lock.
func (rf *Raft) propose(command string) Entry {
	entry := Entry{Index: len(rf.log), Term: rf.currentTerm, Command: command}
	rf.log = append(rf.log, entry)
	rf.toOthers(rf.replicate)
	return entry
}

// replicate sends a follower the entries that it lacks. Without any, the request is a heartbeat.
func (rf *Raft) replicate(peer int) {
	args, isLeader := rf.appendArgs(peer)
	if !isLeader {
		return
	}
	reply, ok := rf.transport.AppendEntries(peer, args)
	if !ok {
		return
	}
	rf.mu.Lock()
	defer rf.mu.Unlock()
	rf.observeTerm(reply.Term)
	// The term may have ended during the call, and a later reply may have overtaken this one.
	if rf.currentTerm != args.Term || reply.MatchIndex < rf.matchIndex[peer] {
		return
	}
	rf.matchIndex[peer], rf.nextIndex[peer] = reply.MatchIndex, reply.MatchIndex+1
	rf.commitReplicated()
}

func (rf *Raft) appendArgs(peer int) (args AppendArgs, isLeader bool) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	if rf.role != leader {
		return AppendArgs{}, false
	}
	previous := rf.log[rf.nextIndex[peer]-1]
	return AppendArgs{
		Term:         rf.currentTerm,
		Leader:       rf.me,
		PrevLogIndex: previous.Index,
		PrevLogTerm:  previous.Term,
		Entries:      append([]Entry(nil), rf.log[previous.Index+1:]...),
		LeaderCommit: rf.commitIndex,
	}, true
}

// AppendEntries handles a leader's entries or heartbeat.
func (rf *Raft) AppendEntries(args AppendArgs) AppendReply {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	rf.observeTerm(args.Term)
	if args.Term < rf.currentTerm {
		return AppendReply{Term: rf.currentTerm}
	}
	rf.role = follower
	rf.postponeElection()
	if !rf.hasEntry(args.PrevLogIndex, args.PrevLogTerm) {
		return AppendReply{Term: rf.currentTerm, MatchIndex: rf.commitIndex}
	}
	for _, entry := range args.Entries {
		// Only a conflict may truncate the log, because this request can be older than the entries that follow.
		if !rf.hasEntry(entry.Index, entry.Term) {
			rf.log = append(rf.log[:entry.Index], entry)
		}
	}
	match := args.PrevLogIndex + len(args.Entries)
	if args.LeaderCommit < match {
		rf.commit(args.LeaderCommit)
	} else {
		rf.commit(match)
	}
	return AppendReply{Term: rf.currentTerm, MatchIndex: match}
}

// hasEntry reports whether the log has an entry of this term at this index. The caller holds the lock.
func (rf *Raft) hasEntry(index, term int) bool {
	return index < len(rf.log) && rf.log[index].Term == term
}
