// The operations of `kv load`, for etcd: half gets and half puts of short values, on 100 keys.
//
// Usage: load SECONDS SESSIONS ENDPOINT. It prints the number of operations that have succeeded.
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
)

func main() {
	seconds, _ := strconv.Atoi(os.Args[1])
	sessions, _ := strconv.Atoi(os.Args[2])
	client, err := clientv3.New(clientv3.Config{Endpoints: os.Args[3:]})
	if err != nil {
		log.Fatal(err)
	}

	end := time.Now().Add(time.Duration(seconds) * time.Second)
	prefix := fmt.Sprintf("%08x", uint32(end.UnixNano()))
	var succeeded atomic.Int64
	var running sync.WaitGroup
	for session := 0; session < sessions; session++ {
		running.Add(1)
		go func() {
			defer running.Done()
			for time.Now().Before(end) {
				key := fmt.Sprintf("%s-%d", prefix, rand.Intn(100))
				op := clientv3.OpGet(key)
				if rand.Intn(2) == 0 {
					op = clientv3.OpPut(key, fmt.Sprint(succeeded.Load()))
				}
				if _, err := client.Do(context.Background(), op); err == nil {
					succeeded.Add(1)
				}
			}
		}()
	}
	running.Wait()
	fmt.Println(succeeded.Load())
}
