package raft

import (
	"fmt"
	"testing"
	"time"
)

const rounds = 10

// Both followers become candidates in the same term, so the old leader's vote decides.
func TestSimultaneousElections(t *testing.T) {
	c := newCluster(t)
	for round := 0; round < rounds; round++ {
		timeOut(c.followers(c.leader()))
	}
	c.agree("last", clusterSize)
}

// The leader receives a command at the moment at which a follower deposes it.
func TestStartDuringElection(t *testing.T) {
	c := newCluster(t)
	for round := 0; round < rounds; round++ {
		leader := c.leader()
		challenger, _ := c.followers(leader)
		together(
			func() { timeOut(challenger) },
			func() { leader.Start(fmt.Sprint("old ", round)) },
		)
		c.agree(fmt.Sprint("new ", round), clusterSize)
	}
}

// Two clients propose at the same moment, so their entries are committed in quick succession.
func TestConcurrentStarts(t *testing.T) {
	c := newCluster(t)
	for round := 0; round < rounds; round++ {
		leader := c.leader()
		together(
			func() { leader.Start(fmt.Sprint("left ", round)) },
			func() { leader.Start(fmt.Sprint("right ", round)) },
		)
	}
	c.agree("last", clusterSize)
}

// Each leader is cut off with an entry that it cannot commit, on a network that loses and reorders messages.
func TestUnreliableNetwork(t *testing.T) {
	c := newCluster(t)
	c.degrade(0.1, 20*time.Millisecond)
	for round := 0; round < 3; round++ {
		leader := c.leader()
		c.setIsolated(leader.me, true)
		leader.Start(fmt.Sprint("lost ", round))
		c.agree(fmt.Sprint("kept ", round), clusterSize-1)
		c.setIsolated(leader.me, false)
	}
	c.agree("last", clusterSize)
}
