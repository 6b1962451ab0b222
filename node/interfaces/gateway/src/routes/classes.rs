//! Classes.

use super::*;
use crate::handlers::classes;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/declareClass", path: "/v1/classes", summary: "Declare a class, or its next version",
        action: Action::Class, body: Some(&CLASS),
        handler: Write { plan: classes::declaration, answer: classes::declared }, ..POST },
    Route { label: "gateway/getClass", path: "/v1/classes/{name}", summary: "A version of a class, in the fields that declare it",
        parameters: &[NAME, SHOWN_VERSION], answer: Object(&CLASS_VERSION), handler: Direct(classes::get), ..GET },
];

const POWERS: Kind = List(&Word("Power", &["freeze", "reassign", "withdraw"]));

const VERSION: Kind = Integer(u32::MAX as u64);

const NAME: Field = required("name", ClassName, "The name of the class");

const SHOWN_VERSION: Field =
    optional("version", VERSION, "The version to read; by default the newest");

#[rustfmt::skip]
const REMOVABLE: Kind = Word("ClassField", &[
    "administrators", "threshold", "issuers", "description", "expires_field", "data_schema", "metadata_schema",
    "erasure", "erasure.by", "erasure.retention_seconds", "editors.accounts", "authority.threshold",
]);

#[rustfmt::skip]
const CLASS_AUTHORITY: Schema = Schema { name: "Authority", fields: &[
    optional("account",   Name(Recipient),    "The one account that can act in place of the owners"),
    optional("address",   Address(Recipient), "In place of `account`: the address of another party"),
    optional("accounts",  NAMES,              "In place of `account`: several accounts that act together"),
    optional("addresses", ADDRESSES,          "Other parties that act together with `accounts`. Both fields are one list"),
    optional("threshold", Integer(32),        "How many of these accounts and parties must sign; by default all"),
    optional("may",       POWERS,             "The powers of the authority. A new authority must name them"),
    optional("dropped",   POWERS,             "All powers that earlier versions had, and that the authority gives up for ever"),
]};

#[rustfmt::skip]
const EDITORS: Schema = Schema { name: "Editors", fields: &[
    optional("accounts",  NAMES,     "The accounts that are editors"),
    optional("addresses", ADDRESSES, "Other parties that are editors. With `accounts` they are one list"),
    optional("issuers",   Boolean,   "Whether each issuer of the class is an editor too"),
]};

#[rustfmt::skip]
const ERASURE: Schema = Schema { name: "Erasure", fields: &[
    optional("by", List(&Word("Eraser", &["issuer", "owner", "administrator"])), "Who may erase data without an election"),
    optional("retention_seconds", NUMBER, "The age from which anybody may erase the data"),
]};

/// A schema with these fields, and then those that define a class.
macro_rules! with_definition {
    ($name:literal, $($field:expr),+ $(,)?) => {
        Schema { name: $name, fields: &[
            $($field),+,
            optional("description",      Text,         "A description of the class, for people"),
            optional("administrators",   NAMES,        "The accounts that sign the next version; in version 1 by default `administrator`"),
            optional("administrator_addresses", ADDRESSES, "Other parties that sign the next version. With `administrators` they are one list, so giving either field replaces both"),
            optional("threshold",        Integer(32),  "How many administrators must sign; by default all"),
            optional("issuers",          NAMES,        "The accounts that may create and issue; in version 1 by default `administrator`"),
            optional("issuer_addresses", ADDRESSES,    "Other parties that may create and issue. With `issuers` they are one list, so giving either field replaces both"),
            optional("reissuable",       Boolean,      "Whether more of an asset can be issued"),
            optional("decimals",         Integer(18),  "The decimal places of amounts. They never change"),
            not_null("records",          Boolean,      "Whether the assets are records, whose data can change. No later version can change this field"),
            optional("editors",          Object(&EDITORS), "Who updates and deletes the records, in place of their owners"),
            not_null("one_share",        Boolean,      "Whether each asset is one indivisible item"),
            not_null("custody",          Boolean,      "Whether an asset can have a custodian apart from its owner"),
            not_null("unique",           List(&Text),  "Fields of the data in which no two assets have the same value"),
            not_null("compare",          Word("Comparison", &["exact", "looks", "compact", "looks2"]), "How unique values are compared"),
            not_null("home",             Text,         "With `unique`, on shards: the shard that creates all assets of the class; by default the first"),
            not_null("expires_field",    Text,         "The field of the data that says when an asset expires"),
            not_null("conserved_field",  Text,         "A field of the data, such as a weight, whose sum over the parts of a split cannot exceed its value in the parents. No later version can change it"),
            not_null("conserved_amounts", Boolean,     "Whether the parts of a split together have at most the amount that the split retires. No later version can change this field"),
            optional("receivers",        Word("Receivers", &["anybody", "signing", "attested"]), "Who may receive the assets: anybody, only a receiver that signs the payment, or only a receiver with an attestation of the class `attested_by`"),
            optional("attested_by",      ClassName,    "The class of the attestations that admit receivers. That class must have `admits`"),
            not_null("admits",           Boolean,      "Whether attestations of this class admit the receivers of other classes. No later version can change this field"),
            optional("data_schema",      FreeForm,     "A JSON Schema for the data"),
            optional("metadata_schema",  FreeForm,     "A JSON Schema for the metadata"),
            optional("salted",           Boolean,      "Whether each transaction with data needs a random salt, so that nobody can confirm a guess of erased data"),
            not_null("sealed",           SEALS,        "Fields that every write must seal, besides those of the version before"),
            optional("erasure",          Object(&ERASURE), "Who may erase data"),
            optional("authority",        Object(&CLASS_AUTHORITY), "Who can freeze, reassign or withdraw"),
        ]}
    };
}

#[rustfmt::skip]
const CLASS: Schema = with_definition!("ClassRequest",
    NAME,
    required("administrator", Name(Signer),        "The account that signs this version"),
    optional("cosigners",     List(&Name(Signer)), "Further accounts that sign: administrators, and the present authority if this version replaces it or drops a power"),
    optional("cosigner",      Name(Signer),        "In place of `cosigners`: one further account that signs"),
    optional("version",       VERSION,             "The number of this version; by default 1. A later version keeps what the request leaves out, also within an object"),
    optional("remove",        List(&REMOVABLE),    "The fields that this version empties. Without administrators, a class never changes"),
    optional("resign",        Boolean,             "Confirms that `administrator_addresses` and `administrators` leave out `administrator`"),
    optional("unsealed",      List(&Text),         "The fields that this version no longer wants sealed"),
);

#[rustfmt::skip]
const CLASS_VERSION: Schema = with_definition!("ClassVersion",
    NAME,
    required("version",        VERSION, "The number of this version"),
    required("transaction_id", Id,      "The transaction that has declared this version"),
);
