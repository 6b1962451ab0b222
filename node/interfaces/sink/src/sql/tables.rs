//! The tables that the sink writes, as the last migration leaves them.

use tokio_postgres::types::Type;

use crate::sql::binary::TableRows;

pub(crate) struct Table {
    pub(crate) name: &'static str,
    /// The columns of the primary key, which are the first ones.
    pub(crate) key: &'static [&'static str],
    pub(crate) columns: &'static [(&'static str, ColumnType)],
}

impl Table {
    /// The columns, separated by commas.
    pub(crate) fn names(&self) -> String {
        self.columns.iter().map(|it| it.0).collect::<Vec<_>>().join(", ")
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ColumnType {
    Bigint,
    Boolean,
    Bytes,
    Integer,
    Json,
    /// An array of public keys, never NULL.
    Keys,
    Text,
    Time,
}

impl ColumnType {
    /// The types of one value and of all values of a column, in a parameter.
    pub(crate) fn parameter_types(self) -> (Type, Type) {
        match self {
            Self::Bigint => (Type::INT8, Type::INT8_ARRAY),
            Self::Boolean => (Type::BOOL, Type::BOOL_ARRAY),
            Self::Bytes => (Type::BYTEA, Type::BYTEA_ARRAY),
            Self::Integer => (Type::INT4, Type::INT4_ARRAY),
            Self::Json => (Type::JSONB, Type::JSONB_ARRAY),
            Self::Keys | Self::Text => (Type::TEXT, Type::TEXT_ARRAY),
            Self::Time => (Type::TIMESTAMPTZ, Type::TIMESTAMPTZ_ARRAY),
        }
    }
}

/// The only table whose rows do not follow from their block alone.
pub(crate) const UNSPENT: &str = "unspent";

/// The keys of the rows that blocks remove from `unspent`.
pub(crate) const SPENT: Table = Table {
    name: "spent",
    key: &[],
    columns: &[("transaction_id", ColumnType::Text), ("output_index", ColumnType::Integer)],
};

/// Declares each table with its primary key and its other columns.
macro_rules! tables {
    ($($name:ident [$($key:ident: $key_type:ident),+] { $($column:ident: $type:ident),+ })+) => {
        pub(crate) const TABLES: &[Table] = &[$(Table {
            name: stringify!($name),
            key: &[$(stringify!($key)),+],
            columns: &[
                $((stringify!($key), ColumnType::$key_type),)+
                $((stringify!($column), ColumnType::$type),)+
            ],
        }),+];

        /// Rows for each table.
        pub(crate) struct Rows {
            $(pub(crate) $name: TableRows),+
        }

        impl Rows {
            pub(crate) fn new() -> Self {
                let mut tables = TABLES.iter().map(TableRows::new);
                Self { $($name: tables.next().expect("each field has a table")),+ }
            }

            pub(crate) fn into_tables(self) -> Vec<TableRows> {
                vec![$(self.$name),+]
            }
        }
    };
}

tables! {
    blocks [height: Bigint] {
        id: Text, time: Time, proposer: Text, committed: Integer, refused: Integer,
        recovery: Boolean
    }
    transactions [id: Text] {
        height: Bigint, index: Integer, time: Time, operation: Text, kind: Text, asset_id: Text,
        signers: Keys, metadata: Json, body_hash: Text, deadline: Time, group_hash: Text,
        idempotency_key: Text, payer: Text, lossy: Boolean, original: Bytes,
        erasable: Boolean, erased: Boolean, opened: Boolean
    }
    refusals [height: Bigint, index: Integer] {
        time: Time, transaction_id: Text, code: Text, message: Text, original: Bytes,
        erasable_as: Text, repeats: Text, erased: Boolean, claimed_asset: Text
    }
    assets [id: Text] {
        height: Bigint, time: Time, issuers: Keys, class: Text, class_version: Bigint, data: Json,
        home_chain: Text, home_id: Text
    }
    expiries [asset_id: Text] {
        height: Bigint, expires_at: Time
    }
    parents [asset_id: Text, parent_id: Text] {
        height: Bigint
    }
    outputs [transaction_id: Text, output_index: Integer] {
        height: Bigint, asset_id: Text, amount: Bigint, owner: Text, owners: Keys,
        signatures: Integer, condition: Json, escrow_receiver: Text, escrow_until: Time,
        retired: Boolean
    }
    joint_owners [transaction_id: Text, output_index: Integer, owner: Text] {
        height: Bigint, role: Text
    }
    spends [transaction_id: Text, output_index: Integer] {
        height: Bigint, spent_by: Text, input_index: Integer
    }
    unspent [transaction_id: Text, output_index: Integer] {
        height: Bigint, asset_id: Text, amount: Bigint, owner: Text
    }
    statements [id: Text] {
        height: Bigint, time: Time, signers: Keys, about_asset: Text, about_key: Text, class: Text,
        data: Json
    }
    files [transaction_id: Text, file_index: Integer] {
        height: Bigint, name: Text, size: Bigint, sha256: Text
    }
    declarations [id: Text] {
        height: Bigint, time: Time, signers: Keys, kind: Text, data: Json
    }
    erasures [id: Text] {
        height: Bigint, time: Time, ground: Text, signers: Keys, before: Time
    }
    erasure_targets [transaction_id: Text, erasure_id: Text] {
        height: Bigint, asset_id: Text
    }
    link_versions [transaction_id: Text] {
        chain_id: Text, number: Bigint, height: Bigint, time: Time, name: Text, state: Text,
        cap: Bigint, is_shard: Boolean
    }
    move_steps [move_id: Text, step: Text] {
        height: Bigint, time: Time, transaction_id: Text, output_index: Integer, other_chain: Text,
        lock_id: Text, asset_id: Text, amount: Bigint, receivers: Keys, deadline: Time
    }
    deliveries [id: Text] {
        height: Bigint, time: Time, from_chain: Text, from_time: Time, locks: Integer
    }
    carried_declarations [id: Text, notice_index: Integer] {
        height: Bigint, time: Time, from_chain: Text, kind: Text, data: Json
    }
    elections [id: Text] {
        height: Bigint, time: Time, proposer: Text, ballot_key: Text, validator: Text,
        consensus_key: Text, power: Bigint, data: Json
    }
    validator_sets [from_height: Bigint, name: Text] {
        height: Bigint, member_key: Text, consensus_key: Text, power: Bigint
    }
}
