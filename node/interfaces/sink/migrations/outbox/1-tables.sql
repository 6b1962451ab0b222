-- The ledger cannot rebuild these tables. No view and no constraint ties them to the sink's tables.

CREATE TABLE outbox (
    key text COLLATE "C" PRIMARY KEY CHECK (octet_length(key) BETWEEN 1 AND 1000),
    number bigint GENERATED ALWAYS AS IDENTITY,
    transactions text[] NOT NULL CHECK (octet_length(array_to_string(transactions, ',')) <= 1048576),
    state text NOT NULL DEFAULT 'pending' CHECK (state IN ('pending', 'committed', 'failed')),
    transaction_id text COLLATE "C",
    refusal text,
    message text,
    created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
    acknowledged boolean NOT NULL DEFAULT false,
    body_hash text COLLATE "C" UNIQUE,
    until_ms bigint,
    examined boolean NOT NULL DEFAULT false,
    attempts integer NOT NULL DEFAULT 0,
    send_after timestamptz NOT NULL DEFAULT '-infinity',
    request bytea,
    payer text COLLATE "C",
    asset_id text COLLATE "C",
    change_index integer,
    change bigint
);
CREATE INDEX outbox_pending ON outbox (number) WHERE state = 'pending';
CREATE INDEX outbox_unacknowledged ON outbox (number) WHERE state <> 'pending' AND NOT acknowledged;
CREATE INDEX outbox_change ON outbox (payer, asset_id) WHERE state = 'pending' AND change > 0;
CREATE INDEX outbox_transaction ON outbox (transaction_id);

COMMENT ON TABLE outbox IS 'One entry for each piece of work that belongs to a transaction of the ledger. That of a two-phase commit appears as committed, or never.';
COMMENT ON COLUMN outbox.key IS 'The application''s name for the work, such as order-17.';
COMMENT ON COLUMN outbox.number IS 'The order in which entries are sent.';
COMMENT ON COLUMN outbox.transactions IS 'The signed transaction, or the members of a group in their order.';
COMMENT ON COLUMN outbox.state IS 'pending, committed or failed. The last two are final.';
COMMENT ON COLUMN outbox.transaction_id IS 'The id of the first transaction.';
COMMENT ON COLUMN outbox.refusal IS 'The code of the last refusal. While the entry is pending, it is only the word of one validator.';
COMMENT ON COLUMN outbox.message IS 'The text of that refusal.';
COMMENT ON COLUMN outbox.created_at IS 'When the entry was added.';
COMMENT ON COLUMN outbox.acknowledged IS 'Whether the application has taken the outcome.';
COMMENT ON COLUMN outbox.body_hash IS 'The body hash of the first transaction, by which the entry is decided.';
COMMENT ON COLUMN outbox.until_ms IS 'The deadline of the first transaction, in milliseconds since 1970.';
COMMENT ON COLUMN outbox.examined IS 'Whether the relay has computed body_hash and until_ms itself. It sends nothing before that.';
COMMENT ON COLUMN outbox.attempts IS 'How often a relay has taken the entry.';
COMMENT ON COLUMN outbox.send_after IS 'When a relay takes it next.';
COMMENT ON COLUMN outbox.request IS 'A hash of asset, recipients, amounts and metadata, to which a repeated call is compared.';
COMMENT ON COLUMN outbox.payer IS 'The key that signed, if a library made the transaction.';
COMMENT ON COLUMN outbox.asset_id IS 'The asset of such a payment.';
COMMENT ON COLUMN outbox.change_index IS 'The index of the output that returns to the payer.';
COMMENT ON COLUMN outbox.change IS 'The amount of that output.';

CREATE TABLE outbox_inputs (
    transaction_id text COLLATE "C",
    output_index integer,
    key text COLLATE "C" NOT NULL REFERENCES outbox ON DELETE CASCADE,
    PRIMARY KEY (transaction_id, output_index)
);
CREATE INDEX outbox_inputs_key ON outbox_inputs (key);

COMMENT ON TABLE outbox_inputs IS 'The outputs that entries spend. Other payments do not choose them.';
COMMENT ON COLUMN outbox_inputs.transaction_id IS 'The transaction that made the output.';
COMMENT ON COLUMN outbox_inputs.output_index IS 'Its index there.';
COMMENT ON COLUMN outbox_inputs.key IS 'The last entry that has chosen it.';

CREATE TABLE outbox_settings (
    salt uuid NOT NULL DEFAULT gen_random_uuid(),
    resolvers name[] NOT NULL DEFAULT '{}',
    forgotten_before timestamptz NOT NULL DEFAULT '-infinity'
);
CREATE UNIQUE INDEX outbox_settings_one_row ON outbox_settings ((true));
INSERT INTO outbox_settings DEFAULT VALUES;

COMMENT ON TABLE outbox_settings IS 'One row about this outbox.';
COMMENT ON COLUMN outbox_settings.salt IS 'Marks the transactions of this outbox, so that a check finds those whose entries were lost.';
COMMENT ON COLUMN outbox_settings.resolvers IS 'The roles as which resolvers have connected.';
COMMENT ON COLUMN outbox_settings.forgotten_before IS 'Entries with an earlier deadline may have been deleted by forget.';
