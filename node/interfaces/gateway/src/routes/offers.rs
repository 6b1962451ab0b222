//! Lists that another party countersigns.

use super::*;
use crate::handlers::offers;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/makeOffer", path: "/v1/offers", summary: "Sign a list of writes that counts only with transfers of other parties",
        action: Action::External, body: Some(&MAKE), answer: Object(&OFFER),
        handler: Handler::Offer(offers::make), ..POST },
    Route { label: "gateway/reviewOffer", path: "/v1/offers/review", summary: "What an offer does, and whether it is open",
        body: Some(&REVIEW), answer: Object(&OFFER), handler: Direct(offers::review), ..POST },
    Route { label: "gateway/countersignOffer", path: "/v1/offers/countersign", summary: "Sign an offer if it does what the accounts agree to, and commit it if it is complete",
        action: Action::Transfer, body: Some(&COUNTERSIGN), answer: Object(&OFFER),
        handler: Direct(offers::countersign), ..POST },
];

const OFFER_TEXT: Field = required("offer", Text, "The field `offer` of an answer, unchanged");

#[rustfmt::skip]
const MAKE: Schema = Schema { name: "OfferRequest", fields: &[
    required("writes", Writes,              "Your own side of the deal, as in an atomic list"),
    required("asks",   List(&Object(&ASK)), "The transfers that other parties are asked to sign. Transfers with the same `from_address` and `asset` become one transaction"),
    required("until",  Time,                "The deadline, at most 30 days ahead"),
]};

#[rustfmt::skip]
const ASK: Schema = Schema { name: "AskedTransfer", fields: &[
    ASSET,
    required("from_address", Address(Recipient), "The party that pays"),
    TO, TO_ADDRESS, AMOUNT, METADATA, SEAL_FIELDS,
]};

#[rustfmt::skip]
const REVIEW: Schema = Schema { name: "ReviewRequest", fields: &[
    OFFER_TEXT,
    optional("accounts", NAMES, "Accounts that are not opened, and that the answer shall show by name too"),
]};

#[rustfmt::skip]
const COUNTERSIGN: Schema = Schema { name: "CountersignRequest", fields: &[
    OFFER_TEXT,
    required("accounts", List(&Object(&AGREEMENT)), "Your accounts that sign or are paid, each with all that the offer may do with it"),
]};

#[rustfmt::skip]
const AGREEMENT: Schema = Schema { name: "Agreement", fields: &[
    required("account", Name(Signer),          "The account"),
    optional("gives",   List(&Object(&GIVEN)), "All that the account pays, with one element for each asset"),
    optional("gets",    List(&Object(&GOT)),   "All that the account is paid, with one element for each asset"),
]};

#[rustfmt::skip]
const GIVEN: Schema = Schema { name: "AgreedPayment", fields: &[
    ASSET, AMOUNT,
    optional("to",       Name(Recipient), "The only account that may receive the amount; by default anybody may"),
    TO_ADDRESS,
    optional("metadata", FreeForm,        "The metadata that the account signs, as the review shows it; by default none"),
]};

#[rustfmt::skip]
const GOT: Schema = Schema { name: "AgreedReceipt", fields: &[
    ASSET, AMOUNT,
    not_null("metadata", FreeForm, "The metadata that the payment must have; by default any"),
]};

#[rustfmt::skip]
const OFFER: Schema = Schema { name: "Offer", fields: &[
    required("state",             Text,                   "`open`, `committed`, `expired`, `stale` (a party has spent shares that it needs) or `withdrawn` (its key is closed or used)"),
    optional("items",             List(&Object(&WRITTEN)), "Once the offer is committed: its transactions. A repeated `POST /v1/offers` then answers only the state and the transactions of `writes`"),
    optional("offer",             Text,                   "While the offer is open: the text to send to the next party"),
    optional("offer_id",          Id,                     "The hash that all parties sign"),
    optional("until",             Time,                   "The deadline"),
    optional("missing_addresses", TEXTS,                  "While the offer is open: the parties that have yet to sign"),
    optional("parties",           List(&Object(&PARTY)),  "Who pays and who is paid, apart from assets that the offer creates"),
    optional("transactions",      List(&Object(&MEMBER)), "The transactions of the offer, in order"),
]};

const OWN_ACCOUNT: Field =
    optional("account", Text, "The name, if it is an account of this gateway");
const OWNERS: Field = required("addresses", TEXTS, "One owner, or several that own together");

#[rustfmt::skip]
const PARTY: Schema = Schema { name: "OfferParty", fields: &[
    OWNERS, OWN_ACCOUNT,
    required("gives", List(&Object(&SUM)), "What the party pays in all"),
    required("gets",  List(&Object(&SUM)), "What the party is paid in all"),
]};

#[rustfmt::skip]
const SUM: Schema = Schema { name: "OfferAmount", fields: &[
    ASSET_ID,
    required("amount", Amount, "The sum, in the decimals of the asset's class"),
    optional("class",  Text,   "The asset's class. Anybody can create a copy of an asset that has none"),
]};

#[rustfmt::skip]
const MEMBER: Schema = Schema { name: "OfferTransaction", fields: &[
    required("operation", Text,                   "`CREATE` or `TRANSFER`"),
    optional("asset_id",  Id,                     "The asset; left out if the transaction creates it"),
    optional("class",     Text,                   "The class of the asset that the transaction creates"),
    required("signers",   TEXTS,                  "The addresses that pay, or the issuer of a creation"),
    required("outputs",   List(&Object(&OUTPUT)), "Who gets how much, including the change that returns to the payer"),
    optional("terms",     TEXTS,                  "The names of the transaction's further terms, such as `escrow` for a hold, or `revision`"),
    optional("data",      FreeForm,               "The data of a creation"),
    SHOWN_METADATA,
]};

#[rustfmt::skip]
const OUTPUT: Schema = Schema { name: "OfferOutput", fields: &[
    required("amount",  Amount,  "The amount"),
    OWNERS, OWN_ACCOUNT,
    optional("retired", Boolean, "True if the amount leaves circulation"),
]};
