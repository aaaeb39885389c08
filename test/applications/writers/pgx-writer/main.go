// Inserts rows through pgx until an insert fails.
package main

import (
	"context"
	"log"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
)

func main() {
	ctx := context.Background()
	conn, err := pgx.Connect(ctx, os.Getenv("DATABASE_URL"))
	for err == nil {
		_, err = conn.Exec(ctx, "insert into entries (writer) values ($1)", os.Getenv("WRITER"))
		time.Sleep(100 * time.Millisecond)
	}
	log.Fatal(err)
}
