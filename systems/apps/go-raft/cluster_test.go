package raft

import (
	"sync"
	"testing"
	"time"
)

const (
	clusterSize  = 3
	pollInterval = 20 * time.Millisecond
	// patience is generous, so that an overloaded host does not fail a test.
	patience = 30 * time.Second
)

// A cluster is the peers of one test, with their network and the invariants that watch them.
type cluster struct {
	network
	t          *testing.T
	invariants invariants
}

// An endpoint is the Transport of one peer.
type endpoint struct {
	cluster *cluster
	me      int
}

func (e endpoint) RequestVote(to int, args VoteArgs) (VoteReply, bool) {
	return call(&e.cluster.network, e.me, to, (*Raft).RequestVote, args)
}

func (e endpoint) AppendEntries(to int, args AppendArgs) (AppendReply, bool) {
	// Polling GetState would miss two leaders of one term, because they depose each other at once.
	e.cluster.invariants.leads(args.Leader, args.Term)
	return call(&e.cluster.network, e.me, to, (*Raft).AppendEntries, args)
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, invariants: invariants{leaders: map[int]int{}}}
	for me := 0; me < clusterSize; me++ {
		applyCh := make(chan Entry)
		peer := Make(me, clusterSize, endpoint{c, me}, applyCh)
		c.attach(peer)
		go c.consume(peer, applyCh)
		t.Cleanup(peer.Kill)
	}
	return c
}

func (c *cluster) consume(peer *Raft, applyCh <-chan Entry) {
	for {
		select {
		case entry := <-applyCh:
			c.invariants.applies(peer.me, entry)
		case <-peer.killed:
			return
		}
	}
}

// within polls a condition for a limited time. It ends the test as soon as an invariant is broken.
func (c *cluster) within(limit time.Duration, condition func() bool) bool {
	c.t.Helper()
	for deadline := time.Now().Add(limit); time.Now().Before(deadline); {
		time.Sleep(pollInterval)
		holds := condition()
		if err := c.invariants.firstViolation(); err != nil {
			c.t.Fatal(err)
		}
		if holds {
			return true
		}
	}
	return false
}

// leader waits until the latest term of any peer has a leader, and returns it.
func (c *cluster) leader() (found *Raft) {
	c.t.Helper()
	if !c.within(patience, func() bool { found = c.currentLeader(); return found != nil }) {
		c.t.Fatal("no leader was elected")
	}
	return found
}

func (c *cluster) currentLeader() (found *Raft) {
	latest := 0
	for _, peer := range c.peers {
		term, isLeader := peer.GetState()
		if term > latest {
			latest, found = term, nil
		}
		if term == latest && isLeader {
			found = peer
		}
	}
	return found
}

// followers returns the two peers other than the given one.
func (c *cluster) followers(leader *Raft) (*Raft, *Raft) {
	return c.peers[(leader.me+1)%clusterSize], c.peers[(leader.me+2)%clusterSize]
}

// agree proposes a command until the given number of peers have applied it.
func (c *cluster) agree(command string, replicas int) {
	c.t.Helper()
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); {
		entry, isLeader := c.leader().Start(command)
		if isLeader && c.within(time.Second, func() bool { return c.invariants.replicas(entry) >= replicas }) {
			return
		}
	}
	c.t.Fatalf("%q was not applied by %d peers", command, replicas)
}

// timeOut lets the election timeouts of some peers expire at the same instant.
func timeOut(peers ...*Raft) {
	for _, peer := range peers {
		peer.mu.Lock()
		defer peer.mu.Unlock()
	}
	for _, peer := range peers {
		peer.startElection()
	}
}

// together runs functions concurrently, and waits for all of them.
func together(functions ...func()) {
	var running sync.WaitGroup
	running.Add(len(functions))
	for _, function := range functions {
		go func(function func()) {
			defer running.Done()
			function()
		}(function)
	}
	running.Wait()
}
