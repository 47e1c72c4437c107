package main

import (
	"log"
	"time"

	"github.com/gomodule/redigo/redis"
)

func work() {
	openDatabase(&dialer{})
	// The bug: the queue is taken for reliable. But a job is lost if it cannot be pushed, if Redis restarts, or if the
	// worker fails after it has taken the job.
	if !planted("lost-job") {
		go shipForgottenOrders()
	}
	for {
		job, err := redis.Strings(cache("BRPOP", "orders", timeout.Seconds()))
		if err == nil {
			ship("id = $1", job[1])
		} else if err != redis.ErrNil {
			time.Sleep(200 * time.Millisecond)
		}
	}
}

func shipForgottenOrders() {
	for range time.Tick(2 * time.Second) {
		ship("id NOT IN (SELECT order_id FROM shipments)")
	}
}

func ship(condition string, args ...any) {
	insert := "INSERT INTO shipments SELECT id FROM orders WHERE " + condition + " ON CONFLICT DO NOTHING"
	if _, err := db.Exec(insert, args...); err != nil {
		log.Printf("error in shipping %v: %v", args, err)
	}
}
