// A key/value server that answers GET, SET and APPEND of Redis' protocol, with a goroutine for each connection.
package main

import (
	"bufio"
	"fmt"
	"io"
	"log"
	"net"
)

func main() {
	store, err := open()
	if err != nil {
		log.Fatal(err)
	}
	listener, err := net.Listen("tcp", ":6379")
	if err != nil {
		log.Fatal(err)
	}
	log.Print("listening")
	for {
		connection, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		go serve(store, connection)
	}
}

func serve(store *store, connection net.Conn) {
	defer connection.Close()
	reader := bufio.NewReader(connection)
	for {
		words, err := readCommand(reader)
		if err != nil {
			return
		}
		if _, err := io.WriteString(connection, answer(store, words)+"\r\n"); err != nil {
			return
		}
	}
}

// readCommand reads an array of bulk strings.
func readCommand(reader *bufio.Reader) ([]string, error) {
	var count, length int
	if _, err := fmt.Fscanf(reader, "*%d\r\n", &count); err != nil {
		return nil, err
	}
	words := make([]string, count)
	for index := range words {
		if _, err := fmt.Fscanf(reader, "$%d\r\n", &length); err != nil {
			return nil, err
		}
		word := make([]byte, length+len("\r\n"))
		if _, err := io.ReadFull(reader, word); err != nil {
			return nil, err
		}
		words[index] = string(word[:length])
	}
	return words, nil
}

func answer(store *store, words []string) string {
	switch {
	case len(words) == 2 && words[0] == "GET":
		if value, found := store.get(words[1]); found {
			return fmt.Sprintf("$%d\r\n%s", len(value), value)
		}
		return "$-1"
	case len(words) == 3 && words[0] == "SET":
		store.update(words[1], func(string) string { return words[2] })
		return "+OK"
	case len(words) == 3 && words[0] == "APPEND":
		return fmt.Sprintf(":%d", len(store.update(words[1], func(old string) string { return old + words[2] })))
	default:
		return "-ERR unknown command"
	}
}
