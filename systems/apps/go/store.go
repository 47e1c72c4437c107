package main

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log"
	"os"
	"sync"
)

// A store keeps all values in one file, which it replaces at each write.
type store struct {
	lock   sync.Mutex
	values map[string]string
}

func open() (*store, error) {
	opened := &store{values: map[string]string{}}
	// The last process may have been killed between its rename and its sync.
	if err := syncPath("."); err != nil {
		return nil, err
	}
	text, err := os.ReadFile("values")
	if errors.Is(err, fs.ErrNotExist) {
		return opened, nil
	} else if err != nil {
		return nil, err
	}
	return opened, json.Unmarshal(text, &opened.values)
}

func (s *store) get(key string) (string, bool) {
	s.lock.Lock()
	defer s.lock.Unlock()
	value, found := s.values[key]
	return value, found
}

// update returns the new value once it is durable.
func (s *store) update(key string, change func(string) string) string {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.values[key] = change(s.values[key])
	if err := s.save(); err != nil {
		log.Fatal(err)
	}
	return s.values[key]
}

func (s *store) save() error {
	text, err := json.Marshal(s.values)
	if err != nil {
		return err
	}
	if err := os.WriteFile("draft", text, 0o644); err != nil {
		return err
	}
	if err := syncPath("draft"); err != nil {
		return err
	}
	if err := os.Rename("draft", "values"); err != nil {
		return err
	}
	return syncPath(".")
}

func syncPath(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return file.Sync()
}
