package main

import (
	"fmt"
	"log"
	"net/http"
	"time"

	"github.com/gomodule/redigo/redis"
)

func serve() {
	openDatabase(&dialer{remembersAddress: planted("old-address")})
	route("/health", health)
	route("/checkout", checkout)
	route("/shipped", shipped)
	route("/price", price)
	route("/set-price", setPrice)
	route("/restock", restock)
	log.Fatal(http.ListenAndServe(":8080", nil))
}

// A handler returns the JSON text of its response.
type handler func(*http.Request) (string, error)

func route(path string, handle handler) {
	http.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
		if response, err := handle(r); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		} else {
			fmt.Fprint(w, response)
		}
	})
}

// query returns the one value that a statement yields. It makes three attempts, to outlast a restart of the database.
func query(statement string, args ...any) (value string, err error) {
	for attempt := 1; ; attempt++ {
		if err = db.QueryRow(statement, args...).Scan(&value); err == nil || attempt == 3 {
			return value, err
		}
		log.Printf("retrying %.6s %v after an error: %v", statement, args, err)
		time.Sleep(200 * time.Millisecond)
	}
}

func health(*http.Request) (string, error) {
	return query("SELECT true")
}

func checkout(r *http.Request) (string, error) {
	insert := `INSERT INTO orders (cart, idempotency_key) VALUES ($1, $1)
		ON CONFLICT (idempotency_key) DO UPDATE SET cart = $1 RETURNING id`
	if planted("double-order") {
		// The bug: if only the reply is lost, the next attempt inserts a second order.
		insert = "INSERT INTO orders (cart) VALUES ($1) RETURNING id"
	}
	id, err := query(insert, r.FormValue("cart"))
	if err == nil {
		cache("LPUSH", "orders", id)
	}
	return id, err
}

func shipped(r *http.Request) (string, error) {
	return query("SELECT EXISTS (SELECT FROM shipments WHERE order_id = $1)", r.FormValue("order"))
}

func price(r *http.Request) (string, error) {
	product := r.FormValue("product")
	if cached, err := redis.String(cache("GET", "price:"+product)); err == nil {
		return cached, nil
	}
	const lookup = "SELECT price FROM products WHERE name = $1"
	price, err := query(lookup, product)
	if err != nil {
		return "", err
	}
	cache("SET", "price:"+product, price, "EX", 600)
	// If the price has changed since the lookup, its invalidation may have come before this entry.
	if current, _ := query(lookup, product); current != price {
		cache("DEL", "price:"+product)
	}
	return price, nil
}

func setPrice(r *http.Request) (string, error) {
	product := r.FormValue("product")
	const upsert = "INSERT INTO products VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET price = $2 RETURNING price"
	price, err := query(upsert, product, r.FormValue("price"))
	// The bug: the caller is told that the price has changed, although the old one is still cached.
	if _, cacheErr := cache("DEL", "price:"+product); cacheErr != nil && !planted("stale-price") {
		return "", cacheErr
	}
	return price, err
}

func restock(r *http.Request) (units string, err error) {
	product, delivered := r.FormValue("product"), r.FormValue("units")
	const upsert = "INSERT INTO stock VALUES ($1, $2) ON CONFLICT (product) DO UPDATE SET units = "
	if planted("lost-update") {
		// The bug: a delivery that is booked between these two statements is overwritten.
		units, err = query("SELECT coalesce(sum(units), 0) + $2 FROM stock WHERE product = $1", product, delivered)
		if err != nil {
			return "", err
		}
		return query(upsert+"$2 RETURNING units", product, units)
	}
	// An addition must not be repeated after an error, since it may have taken effect. Outside of a transaction,
	// database/sql would repeat it by itself if the connection is closed before the reply.
	tx, err := db.Begin()
	if err != nil {
		return "", err
	}
	defer tx.Rollback()
	if err := tx.QueryRow(upsert+"stock.units + $2 RETURNING units", product, delivered).Scan(&units); err != nil {
		return "", err
	}
	return units, tx.Commit()
}
