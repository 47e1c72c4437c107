// The shop's two services. The API keeps prices and orders in PostgreSQL. It caches the prices in Redis, and queues the
// orders there for the worker, which ships them.
package main

import (
	"log"
	"net/http"
	"os"
	"strings"
)

// planted reports whether the bug with this name is switched on.
func planted(bug string) bool {
	return os.Getenv("PLANTED") == "all" || os.Getenv("PLANTED") == bug
}

func main() {
	log.SetFlags(0)
	switch strings.Join(os.Args[1:], " ") {
	case "api":
		serve()
	case "worker":
		work()
	case "health":
		if response, err := http.Get("http://127.0.0.1:8080/health"); err != nil || response.StatusCode != 200 {
			os.Exit(1)
		}
	default:
		log.Fatal("usage: shop api|worker|health")
	}
}
