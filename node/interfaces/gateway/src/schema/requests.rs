//! The fields and parameters that several requests have.

use super::{
    Field,
    Kind::{self, Address, Amount, Asset, FreeForm, Id, Integer, List, Name, Object, Text, Word},
    Schema, optional, required,
};
use crate::grants::Role::{Holder, Reader, Recipient, Signer};

pub(crate) const NAMES: Kind = List(&Name(Recipient));
pub(crate) const ADDRESSES: Kind = List(&Address(Recipient));
pub(crate) const SEALS: Kind = List(&Object(&SEAL));
pub(crate) const ASSET: Field = required("asset", Asset, "The id of the asset, or `CLASS/VALUE`");
pub(crate) const AMOUNT: Field =
    required("amount", Amount, "The amount, in the decimals of the asset's class");
pub(crate) const PAYER: Field = required("from", Name(Signer), "The account that pays");
pub(crate) const ISSUER: Field = required("issuer", Name(Signer), "The account that signs");
pub(crate) const TO: Field = optional("to", Name(Recipient), "The account that receives");
pub(crate) const TO_ADDRESS: Field = optional(
    "to_address",
    Address(Recipient),
    "In place of `to`: another party's address, or a public key that the ledger has seen",
);
pub(crate) const DATA: Field = required("data", FreeForm, "The content, which the ledger keeps");
pub(crate) const METADATA: Field =
    optional("metadata", FreeForm, "Notes on this transaction, such as an order number");
pub(crate) const SEAL_FIELDS: Field =
    optional("seal", SEALS, "Fields to encrypt, besides those that the class seals");

#[rustfmt::skip]
pub(crate) const SEAL: Schema = Schema { name: "Seal", fields: &[
    required("field",            Text,      "A path, such as `data.price` or `metadata.customer`"),
    optional("readers",          NAMES,     "The accounts that can open the field. Each must have published its reader key"),
    optional("reader_addresses", ADDRESSES, "The addresses of other parties that can open the field"),
]};

pub(crate) const ID: Field = required("id", Id, "The id from the answer of the write");
pub(crate) const ACCOUNT: Field = required("name", Name(Holder), "The account");
pub(crate) const SIGNING_ACCOUNT: Field = required("name", Name(Signer), "The account");
pub(crate) const READER: Field =
    optional("reader", Name(Reader), "Opens the fields that are sealed for this account");
pub(crate) const OF_ASSET: Field = optional("asset", Asset, "Only the rows of this asset");
pub(crate) const LIMIT: Field =
    optional("limit", Integer(1000), "The most rows of the page; by default 100");
pub(crate) const CURSOR: Field = optional("cursor", Text, "The field `next` of the page before");
pub(crate) const ORDER: Field =
    optional("order", Word("Order", &["asc", "desc"]), "By default `asc`, the oldest first");
pub(crate) const SINCE: Field = optional("since", Text, "The first day or time of the period");
pub(crate) const UNTIL: Field = optional("until", Text, "The last day or time that counts");
