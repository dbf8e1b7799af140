// client PORT LIFETIME NAME: the database/sql client of restart.pl.
package main

import (
	"database/sql"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	_ "github.com/lib/pq"
)

const clients = 4

func transaction(db *sql.DB, name string) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := tx.Exec("SELECT pg_sleep(0.05)"); err != nil {
		return err
	}
	if _, err := tx.Exec("INSERT INTO entry (pool) VALUES ($1)", name); err != nil {
		return err
	}
	return tx.Commit()
}

func repeat(db *sql.DB, name string) {
	for {
		if _, err := os.Stat("stop"); err == nil {
			return
		}
		if err := transaction(db, name); err != nil {
			fmt.Println(err)
		} else {
			fmt.Println("ok")
		}
		time.Sleep(200 * time.Millisecond)
	}
}

func main() {
	db, err := sql.Open("postgres", "host=127.0.0.1 user=app dbname=shop sslmode=disable port="+os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	if os.Args[2] != "default" {
		lifetime, err := time.ParseDuration(os.Args[2] + "s")
		if err != nil {
			log.Fatal(err)
		}
		db.SetConnMaxLifetime(lifetime)
		db.SetMaxIdleConns(clients)
	}

	var running sync.WaitGroup
	for i := 0; i < clients; i++ {
		running.Add(1)
		go func() {
			defer running.Done()
			repeat(db, os.Args[3])
		}()
	}
	running.Wait()
}
