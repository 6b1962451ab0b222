//! The stable codes of API v2, each with its HTTP status, cause and remedy.
//!
//! `docs/reference/errors.md` and the list of codes in the OpenAPI document are generated from here.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The description of an [`ErrorCode`].
#[derive(Clone, Copy, Debug)]
pub struct Code {
    /// The code as responses spell it, for example `DOUBLE_SPEND`. It never changes.
    pub name: &'static str,
    /// The HTTP status with which API v2 answers.
    pub status: u16,
    /// One sentence without a period. It is the `cause` of the problem document.
    pub cause: &'static str,
    /// What the client can do, in one sentence without a period.
    pub remedy: &'static str,
}

/// The plain name of [`ErrorCode::InternalError`]. Responses spell it `TROUBLE`, which clients compare.
pub const INTERNAL_ERROR: &str = "INTERNAL_ERROR";

/// Declares [`ErrorCode`] and the lists of descriptions from one table.
macro_rules! codes {
    ($(
        $(#[$doc:meta])*
        $list:ident { $($variant:ident = $name:literal, $status:literal, $cause:literal, $remedy:literal;)* }
    )*) => {
        /// The code of a problem document or of a refused transaction.
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum ErrorCode {
            $($(#[doc = $cause] $variant,)*)*
            /// A code of a later version.
            Other(String),
        }

        impl ErrorCode {
            /// The code with this name.
            pub fn named(name: &str) -> Self {
                match name {
                    $($($name => Self::$variant,)*)*
                    INTERNAL_ERROR => Self::InternalError,
                    other => Self::Other(other.to_owned()),
                }
            }

            /// The code as responses spell it.
            pub fn as_str(&self) -> &str {
                match self {
                    $($(Self::$variant => $name,)*)*
                    Self::Other(name) => name,
                }
            }
        }

        $(
            $(#[$doc])*
            pub const $list: &[Code] =
                &[$(Code { name: $name, status: $status, cause: $cause, remedy: $remedy }),*];
        )*
    };
}

codes! {
    /// Codes of requests that are not answered as asked, in alphabetical order.
    OF_REQUESTS {
        BatchLimit = "BATCH_LIMIT", 400,
            "The request holds more than 1,000 transactions",
            "Send several requests";
        BlockDamaged = "BLOCK_DAMAGED", 503,
            "A stored block that the answer needs is damaged on this validator, which fetches it from another one",
            "Retry after `Retry-After`, or ask another validator";
        BodyBroken = "BODY_BROKEN", 400,
            "The connection ended before the body was complete",
            "Send the request again";
        BodyTimeout = "BODY_TIMEOUT", 408,
            "The body did not arrive within `api.limits.body_timeout_s`",
            "Send a smaller body, or use a faster connection";
        BodyTooLarge = "BODY_TOO_LARGE", 413,
            "The body is larger than this route or `api.limits.body_bytes` allows",
            "Send fewer transactions in one request";
        ConditionUnmet = "CONDITION_UNMET", 400,
            "An input has fewer valid signatures than the condition of its output requires",
            "Collect the missing signatures; `detail` has both numbers";
        ContentEncoding = "CONTENT_ENCODING", 415,
            "The body is not compressed with gzip, or the compressed data is damaged",
            "Send `Content-Encoding: gzip`, or a body that is not compressed";
        CursorInvalid = "CURSOR_INVALID", 400,
            "The cursor belongs to another query or is damaged",
            "Repeat the query without `cursor`";
        FilterSyntax = "FILTER_SYNTAX", 400,
            "`filter` cannot be parsed",
            "Correct it at the character that `detail` names";
        Forbidden = "FORBIDDEN", 403,
            "The API key or token does not grant the right that this request needs",
            "Use a key or token with that right: `read` or `write`";
        GroupTooLarge = "GROUP_TOO_LARGE", 413,
            "The members of a group do not fit into one batch: 512 KiB, and less with more than 8 validators",
            "Use fewer members, or attach large data as files; `detail` has the limit";
        HeadTooLarge = "HEAD_TOO_LARGE", 431,
            "The request line and headers are larger than `api.limits.head_bytes`, or there are more than `api.limits.headers`",
            "Send a shorter query and fewer headers";
        HeightNotReached = "HEIGHT_NOT_REACHED", 503,
            "This validator has not stored the requested height yet",
            "Retry after `Retry-After`, or ask another validator";
        HttpSyntax = "HTTP_SYNTAX", 400,
            "The request is not valid HTTP/1.1",
            "Correct it as `detail` describes: every request has one `Host`";
        InputPending = "INPUT_PENDING", 409,
            "Another transaction that waits for a decision spends the same output",
            "Wait for the decision on that transaction; `detail` has its id";
        IssuerUnreachable = "ISSUER_UNREACHABLE", 503,
            "The signing keys of the token's issuer cannot be fetched, so the token cannot be checked",
            "Retry after `Retry-After`";
        JsonNumber = "JSON_NUMBER", 400,
            "`id` was computed with another spelling of a number, which some JSON writers use: `0.00005` instead of `5e-05`. Protocol 2 accepts that if the number is sent as it was signed",
            "Write the number at the path in `detail` as a string, or in a larger unit";
        MediaType = "MEDIA_TYPE", 415,
            "This route does not read this `Content-Type`",
            "Send `application/json`, or `application/x-ndjson` for several transactions";
        Method = "METHOD", 405,
            "The path does not support this HTTP method",
            "Use a method that `Allow` lists";
        NotAValidator = "NOT_A_VALIDATOR", 503,
            "This member was removed from the validators, or is not admitted yet; it serves reads only",
            "Send writes to a validator";
        NotCertifiable = "NOT_CERTIFIABLE", 409,
            "With `certify=true`, the transaction is neither committed nor past a deadline, or its data is erased",
            "Ask again after its deadline; without one, no receipt can prove that it stays uncommitted";
        NotCertified = "NOT_CERTIFIED", 503,
            "With `certified=true`, too few validators confirmed the height or signed the result; `detail` names the others",
            "Retry after `Retry-After`, or ask another validator";
        NotCurrent = "NOT_CURRENT", 503,
            "This validator may be behind the others and cannot answer reliably",
            "Retry after `Retry-After`, or ask another validator";
        NotFound = "NOT_FOUND", 404,
            "The path, or the object that it names, does not exist",
            "Check the id; for a recent write, add `min_height`";
        NoQuorum = "NO_QUORUM", 503,
            "The transaction was not decided in time; its outcome is unknown",
            "Query the transaction by its id, or send the same transaction again";
        OriginForbidden = "ORIGIN_FORBIDDEN", 403,
            "The request has a host name that `api.hosts` does not list, or comes from a web page that `api.cors.origins` does not list",
            "Ask the validator's operator to add the host name or the page's origin to its list";
        ParamInvalid = "PARAM_INVALID", 400,
            "A parameter has an invalid value",
            "Use a value as `detail` describes it";
        ParamUnknown = "PARAM_UNKNOWN", 400,
            "The route has no parameter of that name",
            "Use a parameter that `detail` lists";
        PoolFull = "POOL_FULL", 503,
            "The mempool of this validator is full",
            "Retry after `Retry-After`, or send to another validator";
        QueryTooMuch = "QUERY_TOO_MUCH", 400,
            "The query would examine too many rows",
            "Narrow the query as `detail` suggests";
        RateLimited = "RATE_LIMITED", 429,
            "The client exceeds its rate, or the validator has too many requests in progress",
            "Retry after `Retry-After`";
        RequestTimeout = "REQUEST_TIMEOUT", 503,
            "The request took longer than `api.limits.request_timeout_s`",
            "Query the result of a write by its id; repeat a read";
        Pruned = "PRUNED", 410,
            "The request needs blocks that this node has pruned",
            "Ask a node that `detail` names; `pruning` in the status names them too";
        SearchOff = "SEARCH_OFF", 501,
            "The request needs the search index, which this node does not keep",
            "Ask the node that `detail` names; `search_off` in the status names it too";
        Stopping = "STOPPING", 503,
            "This validator is shutting down",
            "Send the request to another validator";
        StorageFull = "STORAGE_FULL", 507,
            "The disk of this validator is full, or has less than 64 MiB free; it serves reads only",
            "Send writes to another validator; its operator must free or add space";
        StoreUnavailable = "STORE_UNAVAILABLE", 503,
            "The store of this validator does not respond: TiKV or the backup with old blocks is away, an index is being checked or rebuilt, or the validator joined from a snapshot and lacks earlier blocks",
            "Retry after `Retry-After`, or ask another validator";
        IndexBehind = "INDEX_BEHIND", 503,
            "This validator is still reading blocks into its index of accounts",
            "Retry after `Retry-After`; `height` and `wanted_height` show the progress";
        StreamsFull = "STREAMS_FULL", 503,
            "The maximum number of streams is open",
            "Retry after `Retry-After`, or connect to another validator";
        InternalError = "TROUBLE", 500,
            "This validator failed to process the request",
            "Ask another validator; its operator finds `request_id` in the log";
        TxNotDecided = "TX_NOT_DECIDED", 404,
            "The transaction waits for a decision and has no receipt yet",
            "Retry after the transaction is decided";
        Unauthorized = "UNAUTHORIZED", 401,
            "The request needs an API key or token, or the one that it has is invalid",
            "Send a valid one as `Authorization: Bearer …`";
        UpgradeRequired = "UPGRADE_REQUIRED", 426,
            "The path is a WebSocket, and the request does not ask for one",
            "Connect with a WebSocket client (RFC 6455, version 13)";
    }

    /// Codes of refused transactions, in alphabetical order. `cairn_ledger::refusal` decides which applies.
    OF_REFUSALS {
        AllowanceEnded = "ALLOWANCE_ENDED", 409,
            "The allowance is revoked, its time has passed, or its owner's key was replaced",
            "Ask the owner for a new allowance";
        AllowanceLimit = "ALLOWANCE_LIMIT", 409,
            "The uses of an allowance would exceed its amount",
            "Transfer at most the rest of the allowance";
        AllowancePrice = "ALLOWANCE_PRICE", 400,
            "The group does not pay the price of an allowance to its owner, or pays two uses with one output",
            "Pay the owner in another member of the group, with one output for each use";
        AllowanceUnknown = "ALLOWANCE_UNKNOWN", 400,
            "This chain has no such allowance for this owner, spender and asset, or an input is in escrow or has other owners",
            "Name an allowance that covers these shares";
        AmountFormat = "AMOUNT_FORMAT", 400,
            "An amount is not a string of decimal digits without leading zeros",
            "Write the amount as `\"250\"`";
        AmountMismatch = "AMOUNT_MISMATCH", 400,
            "The inputs and the outputs of a TRANSFER have different sums",
            "Add an output that returns the remainder to its owner";
        AmountRange = "AMOUNT_RANGE", 400,
            "An amount, or the sum of all outputs, is 0 or above 9,000,000,000,000,000,000",
            "Use amounts within this range";
        AssetExpired = "ASSET_EXPIRED", 409,
            "The asset has passed the time in the field that its class names in `expires_field`",
            "Retire the shares; they can have no other owner";
        AssetMismatch = "ASSET_MISMATCH", 400,
            "An input belongs to another asset than `asset.id` or the other inputs",
            "Transfer each asset in a transaction of its own";
        AuthorityPower = "AUTHORITY_POWER", 400,
            "No authority has this power over the asset, or the transaction does more than the power allows",
            "See the powers with `cairn asset show`; an asset never gets one that its class lacked when it was created";
        AuthoritySigner = "AUTHORITY_SIGNER", 400,
            "Too few keys of the class's authority have signed",
            "Sign with the keys that `cairn class show` lists";
        BodyDuplicate = "BODY_DUPLICATE", 409,
            "The same body is committed with other signatures, and so under another id",
            "Use the transaction that the message names";
        ChainMismatch = "CHAIN_MISMATCH", 400,
            "The transaction names another chain; or it is an election or a registration of a consensus key, and names none",
            "Sign it for this chain: `detail` has the `chain_id`, which an election has in its metadata";
        ClassAdministrator = "CLASS_ADMINISTRATOR", 400,
            "Too few administrators of the class have signed its next version",
            "Sign with the keys that the current version names";
        ClassConserved = "CLASS_CONSERVED", 400,
            "The parts of a split would have more of a conserved field or amount than their parents",
            "Lower the values of the parts, and give all parts the same parents";
        ClassExists = "CLASS_EXISTS", 409,
            "Another class has this name",
            "Choose another name, or declare the next version";
        ClassIssuer = "CLASS_ISSUER", 400,
            "No signer is an issuer of the class",
            "Sign with the key of an issuer, or ask the administrators of the class";
        ClassMaker = "CLASS_MAKER", 400,
            "The policy of the federation lets no signer make classes",
            "Sign with a key that the policy names";
        ClassMismatch = "CLASS_MISMATCH", 400,
            "The unique fields or the asset are not those of the class",
            "Correct the field that the message names";
        ClassReceiver = "CLASS_RECEIVER", 409,
            "The class limits its receivers, and one has not signed, or has no attestation in force",
            "Let the receiver accept a hold or sign in a group, or have it admitted";
        ClassRequired = "CLASS_REQUIRED", 400,
            "The policy of the federation allows only assets of classes",
            "Name a class";
        ClassSalt = "CLASS_SALT", 400,
            "The class demands salt, and a transaction with data has none",
            "Put 32 random bytes into `metadata.$cairn.salt`";
        ClassSchema = "CLASS_SCHEMA", 400,
            "Data or metadata do not fit the schema of the class",
            "Correct the field that the message names";
        ClassSealed = "CLASS_SEALED", 400,
            "A field is not sealed for the readers that the class demands",
            "Seal the field that the message names";
        ClassShard = "CLASS_SHARD", 400,
            "Another shard declares classes and policies, or creates these shares",
            "Send it to the chain that the message names";
        ClassShares = "CLASS_SHARES", 400,
            "An asset of this class has exactly one share",
            "Create it with one output of the amount 1";
        ClassUnique = "CLASS_UNIQUE", 409,
            "Another asset of the class has this value in a unique field",
            "Use the asset that the message names";
        ClassUnknown = "CLASS_UNKNOWN", 400,
            "The chain has no class of this name",
            "`cairn class list` shows the classes";
        ClassVersion = "CLASS_VERSION", 409,
            "The version is not the current one of the class, or in a declaration the next one",
            "Read the class again, and sign anew";
        ConditionDupKey = "CONDITION_DUP_KEY", 400,
            "A condition names a public key twice",
            "Name each key once";
        ConditionLimit = "CONDITION_LIMIT", 400,
            "A condition is nested too deeply, has too many keys, or has a threshold that cannot be met",
            "Use at most 4 levels, 32 keys, and a threshold that its keys can reach";
        ConditionUri = "CONDITION_URI", 400,
            "`condition.uri` does not match `condition.details`",
            "Compute the URI from the details; `detail` has the expected one";
        CustodySigner = "CUSTODY_SIGNER", 400,
            "Neither the present custodian nor enough present owners have signed a handover",
            "Sign with one of those keys";
        DoubleSpend = "DOUBLE_SPEND", 409,
            "An input was already spent by another transaction",
            "Spend an output that is unspent: `GET /api/v2/outputs?spent=false`";
        ElectionChange = "ELECTION_CHANGE", 400,
            "An election proposes a change of the validators that is not possible",
            "Correct the field that `detail` names";
        ElectionConclusionUnsupported = "ELECTION_CONCLUSION_UNSUPPORTED", 400,
            "The vote could conclude an election, and the validators of a chain of protocol 1 do not change",
            "Upgrade the chain with `cairn federation upgrade`, then propose the change again";
        ElectionKey = "ELECTION_KEY", 400,
            "The public key that an election proposes is not 32 bytes in the encoding that it names",
            "Correct the key or its `type`";
        ElectionOutputs = "ELECTION_OUTPUTS", 400,
            "The outputs of an election do not match the validators",
            "Add one output for each validator, with its member key and its voting power";
        ElectionPower = "ELECTION_POWER", 400,
            "An election proposes a third of the total voting power or more",
            "Propose less";
        ElectionProposer = "ELECTION_PROPOSER", 400,
            "An election is not signed by exactly one validator",
            "Sign it with the member key of one validator";
        ElectionRate = "ELECTION_RATE", 409,
            "A member has proposed too many elections since the last one concluded",
            "Let another member propose the change, or wait for the block that `detail` names";
        ErasureGround = "ERASURE_GROUND", 400,
            "The class of a target does not allow an erasure on this ground, or not yet",
            "Take a ground of the class, or an election";
        ErasureQuorum = "ERASURE_QUORUM", 409,
            "An erasure lacks the votes of more than two thirds of the power",
            "Let further members vote";
        ErasureSigner = "ERASURE_SIGNER", 400,
            "The signers of an erasure are not those that its ground needs",
            "Sign with the keys that the message names";
        ErasureTarget = "ERASURE_TARGET", 400,
            "An erasure names a transaction that it cannot erase",
            "Leave out the transaction that the message names";
        ErasureVoter = "ERASURE_VOTER", 400,
            "The signer of a vote for an erasure is no member, or has voted for it",
            "Sign once, with the member key of a validator";
        EscrowExpired = "ESCROW_EXPIRED", 409,
            "The receiver spends an output in escrow after its deadline",
            "Ask the sender, who can spend it now";
        EscrowLocked = "ESCROW_LOCKED", 409,
            "The sender spends an output in escrow before its deadline",
            "Wait for the deadline, or sign together with the receiver";
        Expired = "EXPIRED", 409,
            "A block has reached the deadline of the transaction, which was not committed before",
            "Sign a new one; `?certify=true` gives a receipt of the expiry";
        FieldMissing = "FIELD_MISSING", 400,
            "A required field is missing",
            "Add the field that `detail` names";
        FieldType = "FIELD_TYPE", 400,
            "A field has a value of the wrong type",
            "Use the type that `detail` names";
        FieldUnknown = "FIELD_UNKNOWN", 400,
            "A field is not part of the transaction format",
            "Remove it; your own data belongs in `asset.data` or `metadata`";
        FieldValue = "FIELD_VALUE", 400,
            "A field has a value that is not allowed",
            "Use a value that `detail` allows";
        Frozen = "FROZEN", 409,
            "The authority of the class has frozen the asset, one of its owners, or the receiver of new shares",
            "Ask the authority to end the freeze; the transaction that `detail` names has its reason";
        FulfillmentFormat = "FULFILLMENT_FORMAT", 400,
            "A fulfillment cannot be decoded",
            "Sign the transaction again; a driver or `cairn` writes the correct encoding";
        GroupConflict = "GROUP_CONFLICT", 400,
            "Two members of a group have the same input, unique value or idempotency key",
            "Build the group anew";
        GroupIncomplete = "GROUP_INCOMPLETE", 400,
            "A member of a group came without the others, or the hash is not that of all members",
            "Send all members in one batch, in their order; the group can be committed until its deadline";
        GroupRefused = "GROUP_REFUSED", 409,
            "Another member of the group is refused",
            "See the refusal of the member that the message names";
        IdempotencyKeyUsed = "IDEMPOTENCY_KEY_USED", 409,
            "A transaction with the same payer and idempotency key is committed",
            "Send no further one: `GET /api/v2/idempotency-keys/{payer}/{key}` returns it";
        InputDuplicate = "INPUT_DUPLICATE", 400,
            "Two inputs spend the same output",
            "Name each output once";
        InputNotFound = "INPUT_NOT_FOUND", 400,
            "An input names a transaction or an output that is not in the ledger",
            "Check the id and the index; send the transaction after the one that it spends is committed";
        JsonDuplicateKey = "JSON_DUPLICATE_KEY", 400,
            "A JSON object has the same key twice",
            "Write each key once";
        JsonEmpty = "JSON_EMPTY", 400,
            "The body is empty",
            "Send the transaction or receipt as JSON";
        JsonSyntax = "JSON_SYNTAX", 400,
            "The body is not valid JSON, or not the kind of JSON value that is expected",
            "Correct it as `detail` describes";
        KeyFormat = "KEY_FORMAT", 400,
            "A public key is not the base58 encoding of an ed25519 key",
            "Use a key that `cairn key new` or a driver generated";
        KeyName = "KEY_NAME", 400,
            "A name in data or metadata begins with `$cairn`. Before protocol 6: it begins with `$`, or contains `.` or a null character",
            "Rename the member, or upgrade the protocol";
        KeyNotSuccessor = "KEY_NOT_SUCCESSOR", 409,
            "A key has signed in the place of an address, and is not its last successor",
            "Sign with the present signer of the address, or wait until this shard has the replacement";
        KeyOfValidator = "KEY_OF_VALIDATOR", 400,
            "A key of a validator cannot be replaced, and no successor signs for a member key",
            "Change a member key by an election, and a consensus key by a registration";
        KeyReplaced = "KEY_REPLACED", 409,
            "A key that has signed is replaced, and signs nothing more",
            "Sign with its last successor, for the same address";
        KeyWeak = "KEY_WEAK", 400,
            "A public key is of small order: anyone can forge its signatures",
            "Generate another key";
        Language = "LANGUAGE", 400,
            "The value of a field `language` is not a language of MongoDB's text search, in a chain of protocol 1",
            "Rename the field, for example to `lang`";
        LinkBalance = "LINK_BALANCE", 409,
            "More shares would come home than are on the other ledger",
            "Settle the moves to that ledger first";
        LinkCap = "LINK_CAP", 409,
            "More shares would be away from their home than the cap of the link allows",
            "Move fewer shares, or let the members raise the cap";
        LinkMismatch = "LINK_MISMATCH", 400,
            "The link has a name or a role that it cannot have",
            "Correct what the message names";
        LinkNotOpen = "LINK_NOT_OPEN", 409,
            "The link is frozen or closed",
            "Wait until the members have opened a frozen link";
        LinkNumber = "LINK_NUMBER", 409,
            "The transaction is for another version of the link",
            "Read the link again";
        LinkProof = "LINK_PROOF", 409,
            "A proof is not by the validators that the link has now",
            "Advance the link, or have the notices stated again";
        LinkQuorum = "LINK_QUORUM", 409,
            "A link lacks the votes of more than two thirds of the power",
            "Let further members vote";
        LinkUnknown = "LINK_UNKNOWN", 400,
            "This ledger has no link to the other chain",
            "Let the members elect a link";
        LinkVoter = "LINK_VOTER", 400,
            "The signer of a vote for a link is no member, or has voted for it",
            "Sign with a member key that has not voted";
        MoveAsset = "MOVE_ASSET", 400,
            "The asset cannot pass this link, or has another class",
            "Move a voucher to its home first; move an asset with rules on metadata only between shards";
        MoveDeadline = "MOVE_DEADLINE", 400,
            "The deadline of a move has passed, is too far ahead, or has not come for a refund",
            "Lock with a deadline within 24 hours, or wait for the refund";
        MoveDone = "MOVE_DONE", 409,
            "The move has arrived, or was settled or refunded",
            "Nothing: the message names the transaction";
        MoveTally = "MOVE_TALLY", 409,
            "A tally is missing, or another transaction has taken its number",
            "Read the tallies again, and sign anew";
        MoveUnproven = "MOVE_UNPROVEN", 409,
            "This ledger has no proof of the lock or the expiry",
            "Send the delivery first";
        NoticeFalse = "NOTICE_FALSE", 409,
            "A notice is not true on this ledger",
            "Read the state of the move again";
        NotTransferable = "NOT_TRANSFERABLE", 400,
            "The asset is a statement or a declaration",
            "Revoke the statement, or declare the next version";
        NumberTaken = "NUMBER_TAKEN", 409,
            "A freeze, a handover or the claim of a unique value does not have the next number",
            "Read the present number, and build the transaction again";
        ObserverExists = "OBSERVER_EXISTS", 409,
            "The member has an observer of this name or key, or the key is a validator's",
            "Revoke that observer, or take another name or key";
        ObserverLimit = "OBSERVER_LIMIT", 409,
            "The member has no place for another observer, or admits them too fast",
            "Revoke one, or let another member admit it";
        ObserverMember = "OBSERVER_MEMBER", 400,
            "The signer of a change of observers is no member",
            "Sign with the member key of a validator";
        ObserverStale = "OBSERVER_STALE", 409,
            "A change of observers does not name its member's last one",
            "Read `/api/v2/observers`, and sign anew";
        ObserverUnknown = "OBSERVER_UNKNOWN", 409,
            "The key has no admission that this member may revoke",
            "Ask the member that admitted it";
        OperationUnsupported = "OPERATION_UNSUPPORTED", 400,
            "The block that refused the transaction was decided by validators without support for elections",
            "Send the election again";
        OutputRetired = "OUTPUT_RETIRED", 409,
            "An input refers to shares that were retired, or moved to another ledger",
            "Spend another output";
        OwnerMismatch = "OWNER_MISMATCH", 400,
            "`owners_before` or `public_keys` are not the keys of the condition",
            "List each key of the condition once";
        ParentNotRetired = "PARENT_NOT_RETIRED", 400,
            "No member of the group retires shares of a parent",
            "Add a TRANSFER that retires them";
        PartExpiry = "PART_EXPIRY", 400,
            "A part would expire later than one of its parents, or never",
            "Give the part a class with `expires_field`, and the earliest expiry of its parents or an earlier one";
        PolicyNumber = "POLICY_NUMBER", 409,
            "The number is not that of the next policy",
            "Read the policy in force, and vote anew";
        PolicyQuorum = "POLICY_QUORUM", 409,
            "A policy is declared, or a class is closed, without the votes of more than two thirds of the power",
            "Wait for the votes of the other members";
        PolicyVoter = "POLICY_VOTER", 400,
            "The signer of a vote for a policy or for closing a class is no member, or has voted for it",
            "Vote once, with the member key of a validator";
        RecallLot = "RECALL_LOT", 409,
            "A freeze belongs to the recall of a lot that is not frozen",
            "If the recall has not been ended on purpose, repeat it";
        RecordEditor = "RECORD_EDITOR", 400,
            "A record has editors and none of them has signed, or an editor does more than revise a record that has editors",
            "Sign with the key of a current editor, after the owner has accepted a version of the class with editors";
        RefundPayment = "REFUND_PAYMENT", 409,
            "A refund does not go from a receiver of its payment to the payer, or the validator lacks that payment",
            "Name the transfer or the capture that has paid, and send the refund to a validator that has its block";
        RefundStale = "REFUND_STALE", 409,
            "Another refund of the payment came first, or the number or the total is wrong",
            "Read the refunds of the payment again, and continue them";
        RefundTooLarge = "REFUND_TOO_LARGE", 409,
            "The refunds of a payment would be more than the payment",
            "Pay back at most what is left: `detail` says how much";
        ReversalDone = "REVERSAL_DONE", 409,
            "The receiver or the authority has already paid this payment back",
            "Send no further one: `detail` names the reversal";
        RevisionConflict = "REVISION_CONFLICT", 409,
            "A record has changed since it was read",
            "Read it again, and make the change to its present revision";
        SigInvalid = "SIG_INVALID", 400,
            "A signature is invalid, or belongs to another condition than that of the output",
            "Sign the unchanged transaction with the key of the output's owner";
        SubjectUnknown = "SUBJECT_UNKNOWN", 400,
            "A statement is about an asset that is not committed",
            "Check the id, or wait until the asset is committed";
        SupplyFixed = "SUPPLY_FIXED", 400,
            "The class does not allow a further issue of the asset",
            "Create a new asset";
        TxDuplicate = "TX_DUPLICATE", 409,
            "The transaction is already in the ledger",
            "No action is needed; query it by its id";
        TxIdMismatch = "TX_ID_MISMATCH", 400,
            "`id` is not the SHA3-256 hash of the transaction",
            "Compute the id after the last change; `detail` has the expected one";
        TxLimit = "TX_LIMIT", 400,
            "The transaction has more than 256 inputs or 256 outputs",
            "Split it into several transactions";
        TxTooLarge = "TX_TOO_LARGE", 413,
            "The transaction is larger than 65,536 bytes",
            "Store large data elsewhere, and its hash in the transaction";
        UnknownRefusal = "UNKNOWN", 400,
            "A later version of Cairn refused the transaction, for a reason that this version cannot name",
            "Update this validator; the recorded text has the reason";
    }
}

/// All codes, in alphabetical order.
pub fn all() -> Vec<&'static Code> {
    let mut codes: Vec<_> = OF_REQUESTS.iter().chain(OF_REFUSALS).collect();
    codes.sort_unstable_by_key(|code| code.name);
    codes
}

impl ErrorCode {
    /// Whether this refusal settles the fate of the transaction's body: it was committed before, or never
    /// will be.
    pub fn is_final(&self) -> bool {
        matches!(self, Self::TxDuplicate | Self::BodyDuplicate | Self::Expired)
    }

    /// Its status, cause and remedy; `None` for a code of a later version.
    pub fn description(&self) -> Option<&'static Code> {
        OF_REQUESTS.iter().chain(OF_REFUSALS).find(|code| code.name == self.as_str())
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl Serialize for ErrorCode {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for ErrorCode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::named(&String::deserialize(deserializer)?))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use cairn_ledger::refusal;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_codes_of_refusals_are_those_of_the_ledger() {
        let mut refusals: BTreeSet<_> = refusal::codes().collect();
        refusals.insert(refusal::RecordedRefusal { number: u16::MAX, text: String::new() }.code());
        assert_eq!(OF_REFUSALS.iter().map(|code| code.name).collect::<BTreeSet<_>>(), refusals);
    }

    #[test]
    fn every_name_is_read_and_responses_keep_their_spelling() {
        let table = [
            ("DOUBLE_SPEND", ErrorCode::DoubleSpend, "DOUBLE_SPEND"),
            ("TROUBLE", ErrorCode::InternalError, "TROUBLE"),
            ("INTERNAL_ERROR", ErrorCode::InternalError, "TROUBLE"),
            ("SWAP_EXPIRED", ErrorCode::Other("SWAP_EXPIRED".to_owned()), "SWAP_EXPIRED"),
        ];
        for (read, code, written) in table {
            assert_eq!(serde_json::from_value::<ErrorCode>(json!(read)).unwrap(), code);
            assert_eq!(json!(code), written);
        }
    }

    #[test]
    fn each_code_is_listed_once_with_a_cause_and_a_remedy() {
        let all = all();
        assert!(all.windows(2).all(|pair| pair[0].name < pair[1].name));
        for code in all {
            for text in [code.cause, code.remedy] {
                let sentence = text.starts_with(|c: char| c.is_uppercase() || c == '`');
                assert!(sentence && !text.ends_with('.') && !text.contains('|'), "{}", code.name);
            }
        }
    }
}
