package raft

import (
	"math/rand"
	"sync"
	"time"
)

// A network carries calls between peers in memory. It is reliable and instantaneous until a test says otherwise.
type network struct {
	mu       sync.Mutex
	peers    [clusterSize]*Raft
	isolated [clusterSize]bool
	loss     float64
	maxDelay time.Duration
}

func (n *network) attach(peer *Raft) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.peers[peer.me] = peer
}

func (n *network) setIsolated(peer int, isolated bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isolated[peer] = isolated
}

// degrade makes the network lose the given fraction of messages, and delay the others by up to maxDelay.
func (n *network) degrade(loss float64, maxDelay time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loss, n.maxDelay = loss, maxDelay
}

// carry takes as long as one message does. It returns the receiver, or nil if the message is lost.
func (n *network) carry(from, to int) *Raft {
	n.mu.Lock()
	receiver, maxDelay := n.peers[to], n.maxDelay
	isLost := n.isolated[from] || n.isolated[to] || n.loss > 0 && rand.Float64() < n.loss
	n.mu.Unlock()
	if isLost {
		return nil
	}
	if maxDelay > 0 {
		time.Sleep(time.Duration(rand.Int63n(int64(maxDelay))))
	}
	return receiver
}

// call runs a handler on the receiver, between the journeys of the request and of the reply.
func call[Args, Reply any](n *network, from, to int, handler func(*Raft, Args) Reply, args Args) (Reply, bool) {
	var lost Reply
	receiver := n.carry(from, to)
	if receiver == nil {
		return lost, false
	}
	reply := handler(receiver, args)
	if n.carry(to, from) == nil {
		return lost, false
	}
	return reply, true
}
