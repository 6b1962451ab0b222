-- Ids and keys have the collation "C": it compares fastest, and does not change with the operating system.
-- The sink adds the missing primary keys and indexes after its first load (src/indexes.rs).

CREATE TABLE position (
    chain_id text COLLATE "C" PRIMARY KEY,
    height   bigint NOT NULL,
    block_id text COLLATE "C" NOT NULL,
    time     timestamptz,
    time_ms  bigint NOT NULL,
    cursor   text NOT NULL
);
CREATE UNIQUE INDEX position_has_one_row ON position ((true));

CREATE TABLE blocks (
    height    bigint PRIMARY KEY,
    id        text COLLATE "C" NOT NULL,
    time      timestamptz NOT NULL,
    proposer  text,
    committed integer NOT NULL,
    refused   integer NOT NULL,
    recovery  boolean NOT NULL
);
CREATE INDEX blocks_time ON blocks (time);

CREATE TABLE transactions (
    id              text COLLATE "C" NOT NULL,
    height          bigint NOT NULL,
    index           integer NOT NULL,
    time            timestamptz NOT NULL,
    operation       text NOT NULL,
    kind            text NOT NULL,
    asset_id        text COLLATE "C" NOT NULL,
    signers         text[] COLLATE "C" NOT NULL,
    metadata        jsonb,
    body_hash       text COLLATE "C",
    deadline        timestamptz,
    group_hash      text COLLATE "C",
    idempotency_key text COLLATE "C",
    payer           text COLLATE "C",
    lossy           boolean NOT NULL,
    original        bytea
);
CREATE INDEX transactions_height ON transactions (height, index);
CREATE INDEX transactions_body_hash ON transactions (body_hash) WHERE body_hash IS NOT NULL;

CREATE TABLE refusals (
    height         bigint NOT NULL,
    index          integer NOT NULL,
    time           timestamptz NOT NULL,
    transaction_id text COLLATE "C",
    code           text NOT NULL,
    message        text NOT NULL,
    original       bytea,
    PRIMARY KEY (height, index)
);
CREATE INDEX refusals_transaction_id ON refusals (transaction_id);

CREATE TABLE assets (
    id            text COLLATE "C" NOT NULL,
    height        bigint NOT NULL,
    time          timestamptz NOT NULL,
    issuers       text[] COLLATE "C" NOT NULL,
    class         text,
    class_version bigint,
    data          jsonb
);
CREATE INDEX assets_height ON assets (height);

CREATE TABLE parents (
    asset_id  text COLLATE "C" NOT NULL,
    parent_id text COLLATE "C" NOT NULL,
    height    bigint NOT NULL
);
CREATE INDEX parents_height ON parents (height);

CREATE TABLE outputs (
    transaction_id  text COLLATE "C" NOT NULL,
    output_index    integer NOT NULL,
    height          bigint NOT NULL,
    asset_id        text COLLATE "C" NOT NULL,
    amount          bigint NOT NULL,
    owner           text COLLATE "C",
    owners          text[] COLLATE "C" NOT NULL,
    signatures      integer NOT NULL,
    condition       jsonb,
    escrow_receiver text COLLATE "C",
    escrow_until    timestamptz,
    retired         boolean NOT NULL
);
CREATE INDEX outputs_height ON outputs (height);

CREATE TABLE joint_owners (
    transaction_id text COLLATE "C" NOT NULL,
    output_index   integer NOT NULL,
    owner          text COLLATE "C" NOT NULL,
    height         bigint NOT NULL,
    role           text NOT NULL
);
CREATE INDEX joint_owners_height ON joint_owners (height);

CREATE TABLE spends (
    transaction_id text COLLATE "C" NOT NULL,
    output_index   integer NOT NULL,
    height         bigint NOT NULL,
    spent_by       text COLLATE "C" NOT NULL,
    input_index    integer
);
CREATE INDEX spends_height ON spends (height);

-- Truncation by vacuum would take a lock for which the sink has to wait.
CREATE TABLE unspent (
    transaction_id text COLLATE "C" NOT NULL,
    output_index   integer NOT NULL,
    height         bigint NOT NULL,
    asset_id       text COLLATE "C" NOT NULL,
    amount         bigint NOT NULL,
    owner          text COLLATE "C",
    PRIMARY KEY (transaction_id, output_index)
) WITH (vacuum_truncate = false);

CREATE TABLE statements (
    id          text COLLATE "C" NOT NULL,
    height      bigint NOT NULL,
    time        timestamptz NOT NULL,
    signers     text[] COLLATE "C" NOT NULL,
    about_asset text COLLATE "C",
    about_key   text COLLATE "C",
    class       text,
    data        jsonb
);
CREATE INDEX statements_height ON statements (height);

CREATE TABLE files (
    transaction_id text COLLATE "C" NOT NULL,
    file_index     integer NOT NULL,
    height         bigint NOT NULL,
    name           text NOT NULL,
    size           bigint NOT NULL,
    sha256         text COLLATE "C" NOT NULL
);
CREATE INDEX files_height ON files (height);

CREATE TABLE declarations (
    id      text COLLATE "C" PRIMARY KEY,
    height  bigint NOT NULL,
    time    timestamptz NOT NULL,
    signers text[] COLLATE "C" NOT NULL,
    kind    text NOT NULL,
    data    jsonb
);
CREATE INDEX declarations_height ON declarations (height);

CREATE TABLE elections (
    id            text COLLATE "C" PRIMARY KEY,
    height        bigint NOT NULL,
    time          timestamptz NOT NULL,
    proposer      text COLLATE "C",
    ballot_key    text COLLATE "C" NOT NULL,
    validator     text,
    consensus_key text COLLATE "C",
    power         bigint,
    data          jsonb
);

CREATE TABLE validator_sets (
    from_height   bigint NOT NULL,
    name          text NOT NULL,
    height        bigint NOT NULL,
    member_key    text COLLATE "C" NOT NULL,
    consensus_key text COLLATE "C" NOT NULL,
    power         bigint NOT NULL,
    PRIMARY KEY (from_height, name)
);
