package main

// A plain ledger in PostgreSQL, with one busy account that pays a hundred others. It has no signatures and no
// replicas. The payer's row stays locked until the commit is synced, so payments wait for each other.

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
)

const (
	ledgerCallers = 64
	ledgerShops   = 100
	ledgerSupply  = 1_000_000_000
)

const ledgerTables = `
CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0));
CREATE TABLE payments (reference text PRIMARY KEY, payer int NOT NULL, payee int NOT NULL, amount bigint NOT NULL);
CREATE INDEX ON payments (payer);
CREATE INDEX ON payments (payee);
INSERT INTO accounts SELECT id, CASE id WHEN 0 THEN %d ELSE 0 END FROM generate_series(0, %d) id;
CREATE PROCEDURE pay(reference text, payee int) LANGUAGE sql AS $$
	INSERT INTO payments VALUES (reference, 0, payee, 1);
	UPDATE accounts SET balance = balance - 1 WHERE id = 0;
	UPDATE accounts SET balance = balance + 1 WHERE id = payee;
$$`

func postgresqlLedger(ctx context.Context, t task, version string) error {
	const what = "a ledger in which one account pays, 64 callers"
	if !t.wanted(what) {
		return nil
	}
	owner, err := pgx.Connect(ctx, t.at[0])
	if err != nil {
		return err
	}
	defer owner.Close(context.Background())
	if _, err := owner.Exec(ctx, fmt.Sprintf(ledgerTables, ledgerSupply, ledgerShops)); err != nil {
		return err
	}
	var paid atomic.Int64
	requests := make([]request, ledgerCallers)
	for index := range requests {
		connection, err := pgx.Connect(ctx, t.at[0])
		if err != nil {
			return err
		}
		defer connection.Close(context.Background())
		requests[index] = func(ctx context.Context) (int, error) {
			shop := 1 + paid.Add(1)%ledgerShops
			_, err := connection.Exec(ctx, "CALL pay($1, $2)", key(), shop)
			return 1, err
		}
	}
	found, err := loop(ctx, t.window, requests)
	if err != nil {
		return err
	}
	var balance int64
	if err := owner.QueryRow(ctx, "SELECT balance FROM accounts WHERE id = 0").Scan(&balance); err != nil {
		return err
	}
	if balance != ledgerSupply-paid.Load() {
		return fmt.Errorf("the payer has %d after %d payments", balance, paid.Load())
	}
	l := found.line(t.window)
	l.Peer, l.What, l.Clients, l.Version = "postgresql", what, ledgerCallers, version
	l.Note = "one server; no signatures"
	return t.say(l)
}
