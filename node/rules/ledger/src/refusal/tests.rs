use super::{codes::CODES, *};

#[test]
fn numbers_and_codes_never_change() {
    // Blocks contain these numbers. New ones may be appended; existing ones must stay as they are.
    let known: Vec<String> = CODES.iter().map(|(n, code)| format!("{n} {code}")).collect();
    let expected = "1 TX_TOO_LARGE,2 JSON_EMPTY,3 JSON_SYNTAX,4 JSON_DUPLICATE_KEY,\
        5 FIELD_MISSING,6 TX_ID_MISMATCH,7 FIELD_MISSING,8 FIELD_UNKNOWN,9 FIELD_TYPE,\
        10 FIELD_VALUE,11 AMOUNT_FORMAT,12 CONDITION_LIMIT,13 KEY_FORMAT,14 KEY_NAME,\
        15 LANGUAGE,16 OPERATION_UNSUPPORTED,17 TX_LIMIT,18 FULFILLMENT_FORMAT,\
        19 KEY_FORMAT,20 KEY_WEAK,21 CONDITION_LIMIT,22 CONDITION_DUP_KEY,\
        23 CONDITION_URI,24 OWNER_MISMATCH,25 OWNER_MISMATCH,26 AMOUNT_FORMAT,\
        27 AMOUNT_RANGE,28 AMOUNT_RANGE,29 TX_DUPLICATE,30 INPUT_NOT_FOUND,\
        31 INPUT_NOT_FOUND,32 DOUBLE_SPEND,33 INPUT_DUPLICATE,34 ASSET_MISMATCH,\
        35 ASSET_MISMATCH,36 AMOUNT_MISMATCH,37 SIG_INVALID,38 SIG_INVALID,\
        39 ELECTION_PROPOSER,40 ELECTION_PROPOSER,41 ELECTION_OUTPUTS,42 ELECTION_POWER,\
        43 ELECTION_KEY,44 ELECTION_KEY,45 ELECTION_CONCLUSION_UNSUPPORTED,46 ELECTION_CHANGE,\
        47 CHAIN_MISMATCH,48 ELECTION_RATE,49 IDEMPOTENCY_KEY_USED,50 BODY_DUPLICATE,\
        51 CHAIN_MISMATCH,52 EXPIRED,53 CLASS_UNKNOWN,54 CLASS_VERSION,\
        55 CLASS_EXISTS,56 CLASS_ISSUER,57 CLASS_ADMINISTRATOR,58 CLASS_SCHEMA,\
        59 CLASS_UNIQUE,60 CLASS_MISMATCH,61 CLASS_REQUIRED,62 CLASS_MAKER,\
        63 SUPPLY_FIXED,64 OUTPUT_RETIRED,65 NOT_TRANSFERABLE,66 SUBJECT_UNKNOWN,\
        67 ESCROW_LOCKED,68 ESCROW_EXPIRED,69 GROUP_INCOMPLETE,70 GROUP_REFUSED,\
        71 GROUP_CONFLICT,72 PARENT_NOT_RETIRED,73 POLICY_NUMBER,74 POLICY_VOTER,\
        75 POLICY_QUORUM,76 OBSERVER_MEMBER,77 OBSERVER_STALE,78 OBSERVER_EXISTS,\
        79 OBSERVER_UNKNOWN,80 OBSERVER_LIMIT,81 CLASS_SALT,82 CLASS_SEALED,83 ERASURE_GROUND,\
        84 ERASURE_SIGNER,85 ERASURE_TARGET,86 ERASURE_VOTER,87 ERASURE_QUORUM,\
        88 LINK_UNKNOWN,89 LINK_NOT_OPEN,90 LINK_NUMBER,91 LINK_MISMATCH,\
        92 LINK_VOTER,93 LINK_QUORUM,94 LINK_PROOF,95 LINK_CAP,\
        96 LINK_BALANCE,97 MOVE_TALLY,98 MOVE_DEADLINE,99 MOVE_ASSET,\
        100 MOVE_UNPROVEN,101 MOVE_DONE,102 NOTICE_FALSE,103 CLASS_SHARD,104 FROZEN,\
        105 ASSET_EXPIRED,106 AUTHORITY_SIGNER,107 AUTHORITY_POWER,108 REVISION_CONFLICT,\
        109 CLASS_SHARES,110 CLASS_CONSERVED,111 CUSTODY_SIGNER,112 NUMBER_TAKEN,113 RECORD_EDITOR,\
        114 REVERSAL_DONE,115 CLASS_RECEIVER,130 KEY_REPLACED,131 KEY_NOT_SUCCESSOR,\
        132 KEY_OF_VALIDATOR,133 ALLOWANCE_UNKNOWN,134 ALLOWANCE_ENDED,135 ALLOWANCE_LIMIT,\
        136 ALLOWANCE_PRICE,\
        140 REFUND_TOO_LARGE,141 REFUND_PAYMENT,142 REFUND_STALE,\
        150 RECALL_LOT,151 PART_EXPIRY";
    assert_eq!(known.join(","), expected);
    assert_eq!(RecordedRefusal { number: 999, text: String::new() }.code(), "UNKNOWN");
}

#[test]
fn a_recorded_text_is_bounded_and_begins_with_the_class() {
    let long = Refusal::Language("é".repeat(1000)).record();
    assert!(long.text.len() <= REFUSAL_BYTES_MAX && long.text.ends_with('é'));
    let spent = Refusal::DoubleSpend { spent: TransactionId([1; 32]), by: TransactionId([2; 32]) };
    let recorded = spent.record();
    assert_eq!((recorded.number, recorded.code()), (32, "DOUBLE_SPEND"));
    let id = "01".repeat(32);
    assert_eq!(recorded.text, format!("DoubleSpend: input `{id}` was already spent"));
    assert!(spent.detail().ends_with(&format!("spent by transaction {}", "02".repeat(32))));
}

#[test]
fn the_text_of_api_v2_names_the_key_of_a_validator() {
    let text = "Public key is not a part of the validator set";
    let addition = ": the member key of a validator, as the genesis has it, would be";
    assert_eq!(Refusal::ProposerUnknown.to_string(), text);
    assert_eq!(Refusal::ProposerUnknown.detail(), format!("{text}{addition}"));
    let outputs = Refusal::ElectionOutputs;
    assert!(outputs.detail().starts_with(&format!("{outputs}: one for each member key")));
}
