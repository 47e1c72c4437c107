// Package raft implements leader election and log replication as in Figure 2 of "In Search of an Understandable
// Consensus Algorithm" by Ongaro and Ousterhout. It has no persistence, snapshots or changes of membership.
//
// Each of the build tags double_vote, stale_start and two_appliers replaces one function by a version with a race.
// Go's race detector reports none of them, because every access to a peer's state still holds the peer's lock.
package raft

import (
	"math/rand"
	"sync"
	"time"
)

const (
	heartbeatInterval  = 50 * time.Millisecond
	minElectionTimeout = 200 * time.Millisecond

	nobody = -1
)

type role int

const (
	follower role = iota
	candidate
	leader
)

// A Transport makes remote procedure calls. A call returns false if the request or the reply was lost.
type Transport interface {
	RequestVote(to int, args VoteArgs) (VoteReply, bool)
	AppendEntries(to int, args AppendArgs) (AppendReply, bool)
}

// An Entry is a command at its position in the log. The first index is 1.
type Entry struct {
	Index, Term int
	Command     string
}

// Raft is one peer of a cluster.
type Raft struct {
	me, size  int
	transport Transport
	applyCh   chan<- Entry
	committed chan struct{} // wakes the applier
	killed    chan struct{}

	mu               sync.Mutex // guards the remaining fields, and is never held during a call or a blocking send
	role             role
	currentTerm      int
	votedFor         int
	votes            int
	electionDeadline time.Time
	log              []Entry // log[0] is a placeholder, so that every entry has a predecessor
	commitIndex      int
	lastApplied      int
	nextIndex        []int
	matchIndex       []int
}

// Make starts the peer me of a cluster of the given size. The peer sends committed entries to applyCh in log order.
func Make(me, size int, transport Transport, applyCh chan<- Entry) *Raft {
	rf := &Raft{
		me:        me,
		size:      size,
		transport: transport,
		applyCh:   applyCh,
		committed: make(chan struct{}, 1),
		killed:    make(chan struct{}),
		votedFor:  nobody,
		log:       []Entry{{}},
	}
	rf.postponeElection()
	go rf.ticker()
	go rf.applier()
	return rf
}

// GetState returns the current term, and whether this peer believes that it is the leader.
func (rf *Raft) GetState() (term int, isLeader bool) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	return rf.currentTerm, rf.role == leader
}

// Kill stops the peer's background goroutines.
func (rf *Raft) Kill() {
	close(rf.killed)
}

func (rf *Raft) ticker() {
	for {
		select {
		case <-time.After(rf.tick()):
		case <-rf.killed:
			return
		}
	}
}

// tick sends heartbeats or starts an election if one is due, and returns the time until the next tick.
func (rf *Raft) tick() time.Duration {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	if rf.role == leader {
		rf.toOthers(rf.replicate)
	} else if left := time.Until(rf.electionDeadline); left <= 0 {
		rf.startElection()
	} else if left < heartbeatInterval {
		return left
	}
	return heartbeatInterval
}

// toOthers calls send for each other peer in a goroutine of its own, so that a slow peer delays nobody else.
func (rf *Raft) toOthers(send func(peer int)) {
	for peer := 0; peer < rf.size; peer++ {
		if peer != rf.me {
			go send(peer)
		}
	}
}

func (rf *Raft) isMajority(count int) bool {
	return count > rf.size/2
}

// observeTerm makes the peer a follower if it has fallen behind the given term. The caller holds the lock.
func (rf *Raft) observeTerm(term int) {
	if term <= rf.currentTerm {
		return
	}
	if rf.role == leader {
		rf.postponeElection() // A leader's deadline has long passed.
	}
	rf.role, rf.currentTerm, rf.votedFor = follower, term, nobody
}

// postponeElection draws a new election timeout. The caller holds the lock.
func (rf *Raft) postponeElection() {
	jitter := time.Duration(rand.Int63n(int64(minElectionTimeout)))
	rf.electionDeadline = time.Now().Add(minElectionTimeout + jitter)
}

// lastEntry returns the end of the log. The caller holds the lock.
func (rf *Raft) lastEntry() Entry {
	return rf.log[len(rf.log)-1]
}
