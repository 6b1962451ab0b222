//! Records on protocol 5: later versions of their class, editors, acceptances, and retention.

use super::{registers::*, *};

const OWNER: u8 = 2;
const CLERK: u8 = 3;
const COLLEAGUE: u8 = 4;

/// The two keys of the first validator.
const CONSENSUS_KEY: u8 = 1;
const MEMBER: u8 = 129;

fn version(number: u32, more: Value) -> Version {
    Version::new(number, merged(json!({"records": true}), more))
}

fn with_editors(number: u32, editors: &[u8]) -> Version {
    let keys = Vec::from_iter(editors.iter().copied().map(public));
    version(number, merged(authority(&["freeze", "withdraw"]), json!({"editors": {"keys": keys}})))
}

/// A record, with the transaction that has it now and the number of its next revision.
#[derive(Clone, Copy)]
struct At<'a> {
    record: &'a [u8],
    last: &'a [u8],
    next: u32,
}

impl<'a> At<'a> {
    fn new(record: &'a [u8]) -> Self {
        Self { record, last: record, next: 2 }
    }

    fn revised_by(self, last: &'a [u8]) -> Self {
        Self { last, next: self.next + 1, ..self }
    }

    fn input(self) -> (&'a [u8], &'a [u8], u32) {
        (self.record, self.last, 0)
    }

    /// Without a document it is a deletion.
    fn metadata(self, class: &Version, document: Value, more: Value) -> Value {
        let of_class = class.terms();
        let revision = json!({"number": self.next, "class": of_class["class"]});
        let own = json!({"revision": revision, "register": of_class["register"], "salt": chain()});
        if document.is_null() {
            terms(merged(merged(own, json!({"retire": 0})), more))
        } else {
            merged(terms(merged(own, more)), json!({"document": document}))
        }
    }

    fn by_owner(self, owner: u8, class: &Version, document: Value) -> Vec<u8> {
        let metadata = self.metadata(class, document, json!({}));
        signed(pay(owner, self.input(), metadata, &[to(owner, 1)]), &[owner])
    }

    fn draft_of_edit(self, editor: u8, class: &Version, document: Value, more: Value) -> Prepared {
        let own = merged(json!({"edit": {"from": [public(CLERK)]}}), more);
        pay(editor, self.input(), self.metadata(class, document, own), &[to(CLERK, 1)])
    }

    /// An edit of a record that the clerk owns.
    fn by_editor(self, editor: u8, class: &Version, document: Value) -> Vec<u8> {
        signed(self.draft_of_edit(editor, class, document, json!({})), &[editor])
    }

    fn accept(self, owner: u8, version: u32, number: u32) -> Vec<u8> {
        let accept = json!({"accept": {"class": "a", "version": version, "number": number}});
        send(owner, self.input(), accept, &[to(owner, 1)])
    }
}

/// It has the shape that validators check, and nobody can open it.
fn envelope(reader: u8) -> Value {
    let digits = "0".repeat(160);
    let slot = json!({"reader": public(reader), "key": chain(), "wrapped": digits});
    json!({"sealed": "cairn/1", "key_hash": chain(), "ciphertext": digits, "readers": [slot]})
}

#[test]
fn a_revision_takes_the_current_schema_or_keeps_its_own_and_never_publishes_a_sealed_field() {
    let schema = |fields: Value| json!({"data_schema": {"properties": fields, "additionalProperties": false}});
    let text = json!({"type": "string"});
    let first = version(1, schema(json!({"iban": text, "old": true})));
    let seals = json!({"sealed": [{"field": "data.iban", "readers": [public(ISSUER)]}]});
    let later = |number| {
        version(number, merged(schema(json!({"iban": text, "colour": text})), seals.clone()))
    };
    let record = first.asset(json!({}), &[to(OWNER, 1)]);
    let at = At::new(&record);
    let coloured =
        at.by_owner(OWNER, &later(3), json!({"colour": "red", "iban": envelope(ISSUER)}));
    let before = [
        (&first.declared(), "ok"),
        (&record, "ok"),
        (&later(2).declared(), "ok"),
        (&later(3).declared(), "ok"),
    ];
    let in_clear = at.by_owner(OWNER, &first, json!({"iban": "DE1"}));
    expect_each(&[&before[..], &[(&coloured, "CLASS_MISMATCH"), (&in_clear, "ok")]].concat());
    let kept = json!({"old": 1, "iban": envelope(OWNER)});
    let story = [
        (&in_clear, "CLASS_SEALED"),
        (&at.by_owner(OWNER, &later(3), json!({"iban": "DE1"})), "CLASS_SEALED"),
        (&at.by_owner(OWNER, &later(3), json!({"iban": envelope(OWNER)})), "CLASS_SEALED"),
        (&at.by_owner(OWNER, &first, json!({"colour": "red"})), "CLASS_SCHEMA"),
        (&at.by_owner(OWNER, &later(3), json!({"old": 1})), "CLASS_SCHEMA"),
        (&at.by_owner(OWNER, &later(2), json!({})), "CLASS_VERSION"),
        (&at.by_owner(OWNER, &later(4), json!({})), "CLASS_VERSION"),
        (&coloured, "ok"),
        (&at.revised_by(&coloured).by_owner(OWNER, &first, kept), "ok"),
    ];
    expect_upgraded(&[&before[..], &story].concat());
}

#[test]
fn a_revision_obeys_the_metadata_schema_of_the_version_that_it_names() {
    let first = version(1, json!({}));
    let second = version(2, json!({"metadata_schema": {"required": ["why"]}}));
    let record = first.asset(json!({}), &[to(OWNER, 1)]);
    let at = At::new(&record);
    expect_upgraded(&[
        (&first.declared(), "ok"),
        (&record, "ok"),
        (&second.declared(), "ok"),
        (&at.by_owner(OWNER, &second, json!({})), "CLASS_SCHEMA"),
        (&at.by_owner(OWNER, &first, json!({})), "ok"),
    ]);
}

#[test]
fn editors_come_and_go_and_a_dismissed_clerk_keeps_no_power_over_its_records() {
    let first = with_editors(1, &[CLERK]);
    let second = with_editors(2, &[COLLEAGUE]);
    let record = first.asset(json!({"n": 1}), &[to(CLERK, 1)]);
    let new = At::new(&record);
    let own = new.by_owner(CLERK, &first, json!({"n": 2}));
    let at = new.revised_by(&own);
    let edit = at.by_editor(COLLEAGUE, &second, json!({"n": 3}));
    let edited = at.revised_by(&edit);
    let taking = at.metadata(&second, json!({}), json!({"edit": {"from": [public(CLERK)]}}));
    let taking = signed(pay(COLLEAGUE, at.input(), taking, &[to(COLLEAGUE, 1)]), &[COLLEAGUE]);
    let misnamed =
        at.draft_of_edit(COLLEAGUE, &second, json!({}), json!({"edit": {"from": [public(OWNER)]}}));
    let both = [Share { amount: 1, condition: Condition::all_of(&[public(OWNER), public(CLERK)]) }];
    let escrow = json!({"escrow": [{"output": 0, "receiver": public(OWNER), "until": 9}]});
    let colleague = json!({"key": public(COLLEAGUE)});
    let asset = json!({"asset": id(&record)});
    expect_upgraded(&[
        (&first.declared(), "ok"),
        (&record, "ok"),
        (&new.by_editor(COLLEAGUE, &first, json!({})), "RECORD_EDITOR"),
        (&own, "ok"),
        (&send(CLERK, at.input(), escrow, &both), "RECORD_EDITOR"),
        (&version(2, authority(&["freeze", "withdraw"])).declared(), "CLASS_MISMATCH"),
        (&second.declared(), "ok"),
        (&at.by_owner(CLERK, &first, json!({})), "RECORD_EDITOR"),
        (&at.by_owner(CLERK, &second, Value::Null), "RECORD_EDITOR"),
        (&at.by_editor(CLERK, &second, json!({})), "RECORD_EDITOR"),
        (&send(CLERK, at.input(), json!({}), &[to(OWNER, 1)]), "RECORD_EDITOR"),
        (&at.by_editor(COLLEAGUE, &first, json!({})), "CLASS_VERSION"),
        (&taking, "RECORD_EDITOR"),
        (&signed(misnamed, &[COLLEAGUE]), "RECORD_EDITOR"),
        (&freeze(AUTHORITY, &json!({"key": public(CLERK)}), 1), "ok"),
        (&freeze(AUTHORITY, &colleague, 1), "ok"),
        (&edit, "FROZEN"),
        (&freeze(AUTHORITY, &colleague, 2), "ok"),
        (&freeze(AUTHORITY, &asset, 1), "ok"),
        (&edit, "FROZEN"),
        (&freeze(AUTHORITY, &asset, 2), "ok"),
        (&edit, "ok"),
        (&at.by_editor(COLLEAGUE, &second, json!({"n": 4})), "REVISION_CONFLICT"),
        (&edited.by_editor(COLLEAGUE, &second, Value::Null), "ok"),
    ]);
}

#[test]
fn a_frozen_editor_revises_no_record_from_before_the_authority() {
    let first = version(1, json!({"editors": {"keys": [public(CLERK), public(COLLEAGUE)]}}));
    let second = with_editors(2, &[CLERK, COLLEAGUE]);
    let record = first.asset(json!({}), &[to(CLERK, 1)]);
    let new = At::new(&record);
    let edit = new.by_editor(COLLEAGUE, &second, json!({"n": 1}));
    let colleague = json!({"key": public(COLLEAGUE)});
    expect_upgraded(&[
        (&first.declared(), "ok"),
        (&record, "ok"),
        (&second.declared(), "ok"),
        (&freeze(AUTHORITY, &json!({"key": public(CLERK)}), 1), "ok"),
        (&new.by_owner(CLERK, &second, Value::Null), "FROZEN"),
        (&freeze(AUTHORITY, &colleague, 1), "ok"),
        (&edit, "FROZEN"),
        (&freeze(AUTHORITY, &colleague, 2), "ok"),
        (&edit, "ok"),
    ]);
}

#[test]
fn where_issuers_edit_the_owner_only_sells_and_the_authority_still_withdraws() {
    let class = version(1, merged(authority(&["withdraw"]), json!({"editors": {"issuers": true}})));
    let record = class.asset(json!({"km": 180_000}), &[to(OWNER, 1)]);
    let new = At::new(&record);
    let sale = send(OWNER, new.input(), json!({}), &[to(CLERK, 1)]);
    let sold = At { last: &sale, ..new };
    let edit = sold.by_editor(ISSUER, &class, json!({"km": 190_000}));
    let at = sold.revised_by(&edit);
    let act = json!({"authority": {"act": "withdraw", "from": [public(CLERK)]}});
    let act = merged(at.metadata(&class, Value::Null, act), json!({"reason": "forged"}));
    let erasing = json!({"editors": {}, "erasure": {"by": ["owner"]}});
    expect_upgraded(&[
        (&Version::new(1, json!({"editors": {}})).declared(), "FIELD_VALUE"),
        (&version(1, erasing).declared(), "FIELD_VALUE"),
        (&class.declared(), "ok"),
        (&record, "ok"),
        (&new.by_owner(OWNER, &class, json!({"km": 18_000})), "RECORD_EDITOR"),
        (&sale, "ok"),
        (&edit, "ok"),
        (&signed(pay(AUTHORITY, at.input(), act, &[to(CLERK, 1)]), &[AUTHORITY]), "ok"),
    ]);
}

#[test]
fn a_record_comes_under_new_powers_only_when_its_owner_accepts_them() {
    let first = version(1, json!({}));
    let second =
        Version(merged(with_editors(2, &[COLLEAGUE]).0, json!({"erasure": {"by": ["issuer"]}})));
    let record = first.asset(json!({"n": 1}), &[to(CLERK, 1)]);
    let revised = At::new(&record).by_owner(CLERK, &second, json!({"n": 2}));
    let at = At::new(&record).revised_by(&revised);
    let acceptance = at.accept(CLERK, 2, 1);
    let accepted = At { last: &acceptance, ..at };
    let frozen = freeze(AUTHORITY, &json!({"asset": id(&record)}), 1);
    let erasure = json!({"ground": "issuer", "targets": [{"transaction": id(&record)}]});
    let erasure = state(ISSUER, erasure, json!({"declares": "erasure"}));
    let plain = state(CLERK, json!(null), json!({}));
    expect_upgraded(&[
        (&first.declared(), "ok"),
        (&record, "ok"),
        (&second.declared(), "ok"),
        (&revised, "ok"),
        (&at.by_editor(COLLEAGUE, &second, json!({})), "RECORD_EDITOR"),
        (&frozen, "AUTHORITY_POWER"),
        (&erasure, "ERASURE_GROUND"),
        (&plain, "ok"),
        (&At::new(&plain).accept(CLERK, 2, 1), "CLASS_MISMATCH"),
        (&at.accept(COLLEAGUE, 2, 1), "SIG_INVALID"),
        (&at.accept(CLERK, 1, 1), "CLASS_VERSION"),
        (&at.accept(CLERK, 2, 2), "NUMBER_TAKEN"),
        (&acceptance, "ok"),
        (&accepted.accept(CLERK, 2, 2), "CLASS_VERSION"),
        (&accepted.by_owner(CLERK, &first, json!({})), "RECORD_EDITOR"),
        (&accepted.by_editor(COLLEAGUE, &second, json!({})), "ok"),
        (&frozen, "ok"),
        (&erasure, "ok"),
    ]);
}

#[test]
fn a_revision_that_names_the_first_version_obeys_the_accepted_one() {
    let first = version(1, json!({}));
    let second = version(2, json!({"data_schema": {"required": ["n"]}}));
    let record = first.asset(json!({}), &[to(OWNER, 1)]);
    let acceptance = At::new(&record).accept(OWNER, 2, 1);
    let at = At { last: &acceptance, ..At::new(&record) };
    expect_upgraded(&[
        (&first.declared(), "ok"),
        (&record, "ok"),
        (&second.declared(), "ok"),
        (&acceptance, "ok"),
        (&at.by_owner(OWNER, &first, json!({})), "CLASS_SCHEMA"),
        (&at.by_owner(OWNER, &first, json!({"n": 1})), "ok"),
    ]);
}

#[test]
fn retention_spares_the_present_revision_and_only_a_validator_erases_a_replaced_one() {
    let class = version(1, json!({"erasure": {"retention_seconds": 1}}));
    let record = class.asset(json!({"n": 1}), &[to(OWNER, 1)]);
    let second = At::new(&record).by_owner(OWNER, &class, json!({"n": 2}));
    let deletion = At::new(&record).revised_by(&second).by_owner(OWNER, &class, Value::Null);
    let erasure_by = |signer, target: &[u8]| {
        let targets = json!([{"transaction": id(target), "asset": id(&record)}]);
        let data = json!({"ground": "retention", "targets": targets, "before_ms": 1});
        state(signer, data, json!({"declares": "erasure"}))
    };
    let erasure = |target: &[u8]| erasure_by(9, target);
    let mut old = ledger(4);
    let mut new = upgraded();
    (old.time_ms, new.time_ms) = (2000, 2000);
    expect(&mut old, &[(&class.declared(), "ok"), (&record, "ok"), (&erasure(&record), "ok")]);
    expect(&mut old, &[(&second, "ok"), (&erasure_by(OWNER, &record), "ok")]);
    let story = [
        (&class.declared(), "ok"),
        (&record, "ok"),
        (&erasure(&record), "ERASURE_GROUND"),
        (&second, "ok"),
        (&erasure(&record), "ERASURE_SIGNER"),
        (&erasure_by(MEMBER, &record), "ok"),
        (&erasure_by(MEMBER, &second), "ERASURE_GROUND"),
        (&deletion, "ok"),
        (&erasure(&second), "ERASURE_SIGNER"),
        (&erasure_by(CONSENSUS_KEY, &second), "ok"),
        (&erasure(&deletion), "ok"),
    ];
    expect(&mut new, &story);
}

/// Blocks record refusals, and released programs execute them again.
#[test]
fn protocol_4_refuses_what_protocol_5_adds_as_it_was_released() {
    let class = version(1, json!({}));
    let record = class.asset(json!({}), &[to(CLERK, 1)]);
    let at = At::new(&record);
    let dashes = version(1, json!({"unique": ["n"], "compare": "looks2"}));
    let expiring = Version::new(1, json!({"expires_field": "until"}));
    let about = json!({"key": public(1)});
    let motion = json!({"replace_authority": "a", "keys": [public(1)], "threshold": 1});
    let short = expiring.asset(json!({"until": "2099-12-31T18:00+01:00"}), &[to(OWNER, 1)]);
    let until = json!({"until": 9});
    let members = [
        class.draft(json!({}), until.clone(), &[to(CLERK, 1)]),
        at.draft_of_edit(CLERK, &class, json!({}), until),
    ];
    let pair = group_of(&members, &[ISSUER, CLERK]);
    let story = [
        (&with_editors(1, &[CLERK]).declared(), "FIELD_UNKNOWN"),
        (&version(1, json!({"editors": 7})).declared(), "FIELD_UNKNOWN"),
        (&dashes.declared(), "FIELD_VALUE"),
        (&dashes.asset(json!({"n": 1}), &[to(CLERK, 1)]), "FIELD_VALUE"),
        (&class.declared(), "ok"),
        (&record, "ok"),
        (&at.by_editor(CLERK, &class, json!({})), "FIELD_UNKNOWN"),
        (&at.accept(CLERK, 1, 1), "FIELD_UNKNOWN"),
        (&send(CLERK, at.input(), json!({"reverses": chain()}), &[to(OWNER, 1)]), "FIELD_UNKNOWN"),
        (&state(1, json!(null), json!({"about": about, "custody_class": 7})), "FIELD_UNKNOWN"),
        (&state(1, json!(null), json!({"about": about, "motion": motion})), "FIELD_UNKNOWN"),
        (&short, "CLASS_SCHEMA"),
        (&pair[0], "GROUP_INCOMPLETE"),
        (&pair[1], "FIELD_UNKNOWN"),
    ];
    expect(&mut ledger(4), &story);
    expect_upgraded(&[(&expiring.declared(), "ok"), (&short, "ok")]);
    let numbered = |text: &str| dashes.asset(json!({"n": text}), &[to(CLERK, 1)]);
    expect_upgraded(&[
        (&dashes.declared(), "ok"),
        (&numbered("R\u{2013}1"), "ok"),
        (&numbered("R-1"), "CLASS_UNIQUE"),
    ]);
}
