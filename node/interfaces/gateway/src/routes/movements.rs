//! The feed of movements, and its sums.

use super::{accounts::ERASED_NAMES, *};
use crate::handlers::accounts::movements;

#[rustfmt::skip]
pub(super) static ROUTES: &[Route] = &[
    Route { label: "gateway/listMovements", path: "/v1/movements", summary: "What the grant's accounts have paid and received, the oldest first",
        parameters: &[OF_ACCOUNT, PREFIX, OF_ASSET, COUNTERPARTY, COUNTERPARTY_ADDRESS, REFERENCE, SINCE, UNTIL, LIMIT, PLACE, REWIND, SELECTION],
        answer: Object(&PAGE), handler: Direct(movements::list), ..GET },
    Route { label: "gateway/sumMovements", path: "/v1/movements/sums", summary: "The sums of those movements, by counterparty and asset",
        parameters: &[OF_ACCOUNT, PREFIX, OF_ASSET, COUNTERPARTY, COUNTERPARTY_ADDRESS, SINCE, UNTIL, LIMIT, CURSOR],
        answer: Object(&SUM_PAGE), handler: Direct(movements::sums), ..FINAL_GET },
];

const OF_ACCOUNT: Field = optional("account", Name(Holder), "Only the movements of this account");
const PREFIX: Field =
    optional("prefix", Text, "Only accounts with this prefix, which ends with `:`");
const COUNTERPARTY: Field = optional(
    "counterparty",
    Name(Recipient),
    "Only movements with this own account on the other side",
);
const COUNTERPARTY_ADDRESS: Field =
    optional("counterparty_address", Text, "Only movements with this address on the other side");
const REFERENCE: Field =
    optional("reference", Text, "Only movements with exactly this `reference`");
const PLACE: Field = optional(
    "cursor",
    Text,
    "Where to go on: the `cursor` or `next` of an earlier page, or `now` to skip the past",
);
const SELECTION: Field = optional(
    "selection",
    Text,
    "The value that the error `SELECTION_CHANGED` names. With it, the cursor goes on with the present accounts and filters",
);
const REWIND: Field = optional(
    "rewind",
    Word("Rewind", &["true"]),
    "After the error `LEDGER_RESTORED`, moves the cursor back to the last block that the ledger has kept",
);

const COUNTERPARTIES: Field = required(
    "counterparties",
    List(&Object(&COUNTERPARTY_SHOWN)),
    "The other side. It has several parties only if the ledger does not say what each has paid or got",
);
const SHARD: Field = optional("shard", Text, "The shard that `height` belongs to");

#[rustfmt::skip]
const COUNTERPARTY_SHOWN: Schema = Schema { name: "Counterparty", fields: &[
    required("address", Text, "Its address"),
    optional("name",    Text, "Its name, if it is an own account that a grant names"),
]};

#[rustfmt::skip]
const MOVEMENT: Schema = Schema { name: "Movement", fields: &[
    required("id",        Text,   "The id of the movement, which is the same at every replica and in every delivery"),
    TIME,
    optional("account",   Text,   "The name of the account, unless that name is erased"),
    optional("account_address", Text, "Its address, in place of an erased name"),
    required("kind",      Text,   "What the transaction means for the account, such as `sent` or `received`. An act of an authority is `reassigned` or `withdrawn`"),
    required("amount",    Amount, "The change of what the account owns alone; negative for a payment"),
    optional("held",      Amount, "The change of what the account has put into holds"),
    optional("incoming",  Amount, "The change of what others have put into holds for the account"),
    optional("joint",     Amount, "The change of what the account owns together with others"),
    ASSET_ID, COUNTERPARTIES, TRANSACTION_ID, HEIGHT, SHARD,
    optional("refund_of", Id,     "The payment that this refund pays back. No other transaction has this field"),
    optional("hold_id",   Id,     "The hold that the transaction begins or ends"),
    optional("reference", Text,   "The transaction's `metadata.reference`. Without one, the end of a hold has the hold's reference, and a refund has its payment's. Left out if the reference is sealed and the caller cannot open it"),
    SHOWN_METADATA, ERASED,
]};

#[rustfmt::skip]
const RESTORED: Schema = Schema { name: "Restored", fields: &[
    SHARD,
    required("height", NUMBER, "The last block that was kept. Earlier pages' movements of later blocks are void"),
]};

#[rustfmt::skip]
const PAGE: Schema = Schema { name: "MovementPage", fields: &[
    items(List(&Object(&MOVEMENT))), NEXT, ERASED_NAMES,
    required("cursor",   Text,    "The place after this page. Keep this cursor, and ask with it later for new movements"),
    optional("final",    Boolean, "With `until`: false while the period can still get further movements"),
    optional("unseen",   Boolean, "With `reference`: true if the period has sealed references that this credential may be unable to open"),
    optional("restored", List(&Object(&RESTORED)), "With `rewind`: where the cursor has gone back"),
]};

#[rustfmt::skip]
const SUM: Schema = Schema { name: "MovementSum", fields: &[
    COUNTERPARTIES, ASSET_ID,
    required("amount",    Amount, "`received` less `paid`"),
    required("received",  Amount, "What the accounts have got, without what returns from their holds"),
    required("paid",      Amount, "What they have given. A hold counts with what is captured of it"),
    optional("held",      Amount, "The change of what they have put into holds, also expired ones"),
    optional("incoming",  Amount, "The change of what holds have for them, also expired ones"),
    required("movements", NUMBER, "How many movements were added up"),
]};

const SUM_PAGE: Schema =
    Schema { name: "MovementSumPage", fields: &[items(List(&Object(&SUM))), NEXT, ERASED_NAMES] };
