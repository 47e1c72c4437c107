package main

import (
	"database/sql"
	"log"
	"net"
	"os"
	"sync"
	"time"

	"github.com/gomodule/redigo/redis"
	"github.com/lib/pq"
)

const (
	timeout = time.Second
	// A connection that has been idle may be dead without our knowing.
	maxIdle = 3 * time.Second
)

// dialer opens connections to the database on which no request waits forever.
type dialer struct {
	remembersAddress bool
	resolved         sync.Map
}

func (d *dialer) Dial(network, address string) (net.Conn, error) {
	return d.DialTimeout(network, address, timeout)
}

func (d *dialer) DialTimeout(network, address string, timeout time.Duration) (net.Conn, error) {
	if known, ok := d.resolved.Load(address); ok && d.remembersAddress {
		// The bug: this saves a lookup, but a container that is created again may have another address.
		address = known.(string)
	}
	conn, err := net.DialTimeout(network, address, timeout)
	if err != nil {
		return nil, err
	}
	d.resolved.Store(address, conn.RemoteAddr().String())
	return timedConn{conn}, nil
}

type timedConn struct{ net.Conn }

func (c timedConn) Write(request []byte) (int, error) {
	c.SetDeadline(time.Now().Add(timeout))
	return c.Conn.Write(request)
}

var db *sql.DB

func openDatabase(d *dialer) {
	connector, err := pq.NewConnector(os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	connector.Dialer(d)
	db = sql.OpenDB(connector)
	db.SetConnMaxIdleTime(maxIdle)
}

var pool = redis.Pool{MaxIdle: 2, IdleTimeout: maxIdle, Dial: func() (redis.Conn, error) {
	address := os.Getenv("REDIS_ADDRESS")
	return redis.Dial("tcp", address, redis.DialConnectTimeout(timeout), redis.DialReadTimeout(2*timeout))
}}

// cache sends a command to Redis. It logs any error, since most callers can do without Redis.
func cache(command string, args ...any) (any, error) {
	conn := pool.Get()
	defer conn.Close()
	reply, err := conn.Do(command, args...)
	if err != nil {
		log.Printf("error in %s %v: %v", command, args, err)
	}
	return reply, err
}
