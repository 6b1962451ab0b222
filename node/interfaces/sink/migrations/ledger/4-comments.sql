COMMENT ON TABLE position IS
    'How far the sink has come: one row, which changes in the same transaction as the other tables.';
COMMENT ON TABLE blocks IS 'The decided blocks.';
COMMENT ON TABLE transactions IS 'The committed transactions.';
COMMENT ON TABLE refusals IS 'The transactions that a block has refused. They have changed nothing.';
COMMENT ON TABLE assets IS 'The assets whose shares can be owned.';
COMMENT ON TABLE parents IS 'The assets from which an asset was made.';
COMMENT ON TABLE outputs IS 'All outputs, spent or not. Those of elections, statements and declarations are no shares.';
COMMENT ON TABLE joint_owners IS 'One row for each key of an output that has several.';
COMMENT ON TABLE spends IS 'The outputs that are spent or retired.';
COMMENT ON TABLE unspent IS 'The outputs without a row in spends.';
COMMENT ON TABLE statements IS 'What signers have said about an asset or a key, also if they have revoked it.';
COMMENT ON TABLE files IS 'The files that transactions name. Their content is not on the ledger.';
COMMENT ON TABLE declarations IS 'Versions of classes, policies and the votes for them, and admissions of observers.';
COMMENT ON TABLE elections IS 'The proposed elections. validator_sets has the changes that took effect.';
COMMENT ON TABLE validator_sets IS 'All validators, at the first block and after each change.';
COMMENT ON TABLE migrations IS 'The changes that cairn has made to this schema.';
COMMENT ON VIEW balances IS 'What each key has of each asset now.';
COMMENT ON VIEW holders IS
    'Who holds each asset now. Joint owners have one row, so the amounts add up to the circulating shares.';
COMMENT ON VIEW supply IS 'The shares of each asset now.';
COMMENT ON VIEW provenance IS
    'Each output with the transactions that have made and spent it. Order by height, index and output_index.';
COMMENT ON VIEW movements IS 'The changes of balances: one row for each transaction and key. A decrease is negative.';
COMMENT ON VIEW output_owners IS 'Each output of an asset, spent or not, once for each of its keys.';
COMMENT ON VIEW escrows IS 'The outputs in escrow, open or not.';
COMMENT ON VIEW current_statements IS 'The statements that are not revoked.';
COMMENT ON VIEW classes IS 'Each version of each class.';
COMMENT ON VIEW votes IS 'The votes that were cast in elections, also after their end.';
COMMENT ON VIEW validators IS 'The validators that vote on the next block.';

-- A comment without relations is for every column of its name that has no comment of its own.
DO $$ BEGIN EXECUTE (
    WITH comments (relations, name, comment) AS (VALUES
        ('{}', 'id', 'The id of its transaction.'),
        ('{}', 'height', 'The height of its block.'),
        ('{}', 'index', 'The place of the transaction in its block, from 0.'),
        ('{}', 'time', 'The time of its block.'),
        ('{}', 'transaction_id', 'The transaction that has made the output.'),
        ('{}', 'output_index', 'The place of the output in that transaction, from 0.'),
        ('{}', 'asset_id', 'The id of the asset.'),
        ('{}', 'amount', 'The number of shares.'),
        ('{}', 'owner', 'The public key of the only owner; NULL if there are several.'),
        ('{}', 'owners', 'The public keys of all owners.'),
        ('{}', 'signers', 'The public keys that have signed the transaction.'),
        ('{}', 'signatures', 'The least number of owners that fulfil the condition.'),
        ('{}', 'escrow_receiver', 'The receiver of an escrow; otherwise NULL.'),
        ('{}', 'retired', 'Whether the transaction has taken this output out of circulation.'),
        ('{}', 'spent_by', 'The transaction that has spent or retired the output, if any.'),
        ('{}', 'role',
         'The column of balances in which the output counts for this key: own, joint, escrow_in or escrow_out.'),
        ('{}', 'own', 'The shares in outputs of this key alone.'),
        ('{}', 'joint', 'The shares in outputs with other keys, except escrows. Each key has the whole amount.'),
        ('{}', 'escrow_in', 'The shares in escrows whose receiver is this key, also after their deadline.'),
        ('{}', 'escrow_out', 'The shares in escrows that this key can take back from their deadline on.'),
        ('{}', 'kind',
         'What the transaction does: create, issue, transfer, retire, statement, election, vote, or a kind of declaration.'),
        ('{}', 'metadata', 'The metadata of the transaction, with its terms in $cairn; NULL without any.'),
        ('{}', 'data', 'The asset.data of its transaction; NULL without any.'),
        ('{}', 'class', 'The name of its class, if any.'),
        ('{}', 'about_asset', 'The asset that it is about, or NULL.'),
        ('{}', 'about_key', 'The public key that it is about, or NULL.'),
        ('{}', 'member_key', 'The key of the validator in elections.'),
        ('{}', 'consensus_key', 'The key with which the validator signs blocks.'),
        ('{}', 'power', 'The voting power.'),
        ('{position}', 'chain_id', 'The id of the chain.'),
        ('{position}', 'height', 'The tables have all blocks up to this height, and no other.'),
        ('{position}', 'block_id', 'The id of that block.'),
        ('{position}', 'time', 'The time of that block; NULL at height 0.'),
        ('{position}', 'time_ms', 'The same in milliseconds since 1970; 0 at height 0.'),
        ('{position}', 'cursor', 'For the sink only: this position, with the validators that certify the next block.'),
        ('{blocks}', 'height', 'The height, from 1.'),
        ('{blocks}', 'id', 'The hash of the header.'),
        ('{blocks}', 'time', 'When it was proposed. It grows with the height.'),
        ('{blocks}', 'proposer', 'The name of the validator that has proposed it; NULL in a recovery.'),
        ('{blocks}', 'committed', 'The number of committed transactions.'),
        ('{blocks}', 'refused', 'The number of refused transactions.'),
        ('{blocks}', 'recovery', 'Whether the members have signed it to continue a chain that could not decide.'),
        ('{transactions}', 'id', 'The id.'),
        ('{transactions}', 'operation', 'CREATE, TRANSFER, VALIDATOR_ELECTION, CHAIN_MIGRATION_ELECTION or VOTE.'),
        ('{transactions, outputs, unspent, provenance}', 'asset_id',
         'The id of the asset, statement, declaration or election.'),
        ('{transactions}', 'body_hash',
         'The hash of its text without id and signatures, if the ledger commits that text only once, as with a deadline.'),
        ('{transactions}', 'deadline', 'The time from which no block could have committed it, if any.'),
        ('{transactions}', 'group_hash', 'The hash that all members of its group share, if any.'),
        ('{transactions}', 'idempotency_key',
         'The SHA-256 of the name that the payer has given this payment, if any.'),
        ('{transactions}', 'payer', 'The public key to which the idempotency key belongs.'),
        ('{transactions}', 'lossy', 'Whether a value in its data or metadata was changed to fit into jsonb.'),
        ('{transactions}', 'original', 'The signed bytes, if lossy.'),
        ('{refusals}', 'transaction_id',
         'The id that the bytes claim, if any. Another block may have committed that id.'),
        ('{refusals}', 'code', 'The error code of the API, such as EXPIRED.'),
        ('{refusals}', 'message', 'The reason, as the block records it.'),
        ('{refusals}', 'original', 'The refused bytes, which need not be JSON.'),
        ('{assets}', 'id', 'The id of the asset, and of its CREATE.'),
        ('{assets}', 'issuers', 'The public keys that have signed its CREATE.'),
        ('{assets}', 'class_version', 'The version of the class at its creation.'),
        ('{parents}', 'parent_id', 'An asset of which its group has retired shares.'),
        ('{outputs}', 'condition', 'The details of a threshold condition; NULL for a single key.'),
        ('{outputs}', 'escrow_until', 'The deadline of an escrow.'),
        ('{joint_owners, output_owners, balances, movements}', 'owner', 'A public key.'),
        ('{spends}', 'height', 'The height of the block that has spent it.'),
        ('{spends}', 'input_index', 'The place among the inputs of spent_by, from 0; NULL if retired.'),
        ('{files, movements, votes}', 'transaction_id', 'The id of the transaction.'),
        ('{files}', 'file_index', 'The place among its files, from 0.'),
        ('{files}', 'name', 'The name of the file.'),
        ('{files}', 'size', 'The size in bytes.'),
        ('{files}', 'sha256', 'The SHA-256 of the content.'),
        ('{declarations}', 'kind', 'class, policy_vote, policy or observer.'),
        ('{elections}', 'proposer', 'The member key that has proposed it.'),
        ('{elections}', 'ballot_key', 'Its id as a public key, to which votes are paid.'),
        ('{elections}', 'validator', 'The name of the validator, if the proposal has one.'),
        ('{elections}', 'power', 'The proposed voting power; 0 removes the validator. NULL in a chain migration.'),
        ('{validator_sets}', 'from_height', 'The first block on which this set votes.'),
        ('{validator_sets}', 'height', 'The block that has made this set; 1 for that of the genesis.'),
        ('{validator_sets, validators}', 'name', 'The name of the validator.'),
        ('{migrations}', 'component', 'The group of tables, such as ledger.'),
        ('{migrations}', 'number', 'The step, from 1.'),
        ('{migrations}', 'applied_at', 'When it was applied.'),
        ('{supply}', 'issued', 'The shares of its creation and of all further issues.'),
        ('{supply}', 'retired', 'The shares that were retired.'),
        ('{supply}', 'circulating', 'The shares in unspent outputs, including escrows.'),
        ('{provenance}', 'spent_at', 'The time of that transaction.'),
        ('{escrows}', 'sender', 'The public key that can spend it from the deadline on.'),
        ('{escrows}', 'receiver', 'The public key that can spend it before the deadline.'),
        ('{escrows}', 'until', 'The deadline.'),
        ('{classes}', 'name', 'The name of the class.'),
        ('{classes}', 'version', 'The version, from 1.'),
        ('{classes}', 'is_current', 'Whether this is the last version.'),
        ('{classes}', 'administrators', 'The public keys that sign the next version.'),
        ('{classes}', 'issuers', 'The public keys that may create its assets.'),
        ('{classes}', 'reissuable', 'Whether more of an asset can be issued.'),
        ('{classes}', 'data', 'The whole declaration, with schemas and unique fields.'),
        ('{votes}', 'election_id', 'The id of the election.'))
    SELECT string_agg(format('COMMENT ON COLUMN %s.%I IS %L', attrelid::regclass, attname, comment), ';'
                      ORDER BY relations <> '{}')
    FROM comments JOIN pg_attribute ON attname = name
    WHERE attrelid = ANY (coalesce(nullif(relations, '{}'), '{
        position, blocks, transactions, refusals, assets, parents, outputs, joint_owners, spends, unspent,
        statements, files, declarations, elections, validator_sets, migrations, balances, holders, supply,
        provenance, movements, output_owners, escrows, current_statements, classes, votes, validators
    }')::regclass[])
); END $$;

DO $$ BEGIN EXECUTE (
    WITH comments (name, comment) AS (VALUES
        ('height_at', 'The last height in the tables at a moment: a height, a time, or the end of a day in the time zone of the session.'),
        ('outputs_at', 'The rows of outputs that were unspent at a moment.'),
        ('balances_at', 'The view balances at a moment.'),
        ('holders_at', 'The view holders at a moment.'),
        ('supply_at', 'The view supply at a moment.'),
        ('as_text', 'A string, number or boolean of up to 500 bytes as text; otherwise NULL.'),
        ('as_numeric', 'A number, or a string with a decimal number, of up to 500 characters; otherwise NULL.'),
        ('as_date', 'The day of a string that begins with YYYY-MM-DD; otherwise NULL.'),
        ('require_height', 'For height_at only: fails for a height that the sink has not reached.'))
    SELECT string_agg(format('COMMENT ON FUNCTION %s IS %L', oid::regprocedure, comment), ';')
    FROM comments JOIN pg_proc ON proname = name AND pronamespace = '@schema@'::regnamespace
); END $$;
