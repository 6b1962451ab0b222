//! Reads and updates records. [`Client::create`] makes them, like any asset of a class.

mod transaction;
mod versions;

use std::fmt::Display;

use cairn_api_types::{
    Count,
    registers::{Claims, Record, WantedValues},
};
use cairn_base::clock;
use cairn_ledger::{
    class::UniqueField,
    json::Value,
    protocol::Protocol,
    refusal::Rule,
    register::{DOCUMENT, Edit, RegisterTerms, Revision, Unchanged},
    terms::{ClassReference, Terms, add_salt},
    transaction::build::{self, Spend},
};
use cairn_seal::{SealError, is_envelope};
use serde_json::value::RawValue;

pub use self::transaction::RecordTransaction;
use crate::{
    Client, Condition, Create, Error, ErrorCode, Fault, Height, Pages, PaymentError, Prepared,
    PublicKey, Query, RegisterRules, Result, Seals, Sent, Share, SigningKey, TermsError,
    TransactionId, Transient, Unspent,
    http::BodyKind,
    moves::public_keys,
    output_condition,
    sealing::Versions,
    sending::{checked_metadata, has_members, is_overtaken},
    terms::{text_of, value_of},
    transfer::output_of,
};

/// The next revision of a record, for [`Client::update_record`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Update {
    pub(crate) record: TransactionId,
    pub(crate) replaces: u32,
    /// `None` in a deletion.
    pub(crate) data: Option<String>,
    pub(crate) metadata: String,
    seals: Seals,
    unchanged: Vec<Unchanged>,
    keeps_version: bool,
    removed: Vec<String>,
}

/// The revision that an update replaces.
struct Replaced {
    versions: Versions,
    rules: RegisterRules,
    /// The output of the record.
    held: Unspent,
    /// The key that signs in place of the owner.
    editor: Option<PublicKey>,
    /// Its data, unless that is erased or pruned, or the update is a deletion.
    data: Option<String>,
}

impl Update {
    /// Replaces the revision with this number by the whole new data: a JSON object, as a `serde_json::Value` or as text.
    pub fn new(record: TransactionId, revision: u32, data: impl Display) -> Self {
        Self { data: Some(data.to_string()), ..Self::deletion(record, revision) }
    }

    /// Deletes a record whose last revision has this number. Its history stays, and its unique values are free again.
    pub fn deletion(record: TransactionId, revision: u32) -> Self {
        let metadata = "null".to_owned();
        let seals = Seals::default();
        Self {
            record,
            replaces: revision,
            data: None,
            metadata,
            seals,
            unchanged: Vec::new(),
            keeps_version: false,
            removed: Vec::new(),
        }
    }

    /// The metadata of the transaction: a JSON object without the member `document`.
    pub fn metadata(self, metadata: impl Display) -> Self {
        Self { metadata: metadata.to_string(), ..self }
    }

    /// Lets the new data leave out a sealed field, such as `data.price`. A writer who cannot open such a field easily
    /// forgets it, so the update otherwise fails.
    pub fn remove(mut self, field: impl Into<String>) -> Self {
        self.removed.push(field.into());
        self
    }

    /// Keeps the schemas of the record's own version of its class. A revision otherwise takes those of
    /// the current version. The fields that the current version seals are sealed either way.
    pub fn keep_version(self) -> Self {
        Self { keeps_version: true, ..self }
    }

    /// The ledger commits it only while these other records are at these revisions.
    #[doc(hidden)]
    pub fn if_unchanged(self, records: Vec<Unchanged>) -> Self {
        Self { unchanged: records, ..self }
    }

    /// Seals fields of the data or the metadata: see [`Seals::field`].
    pub fn seals(self, seals: Seals) -> Self {
        Self { seals: self.seals.and(seals), ..self }
    }
}

impl Create {
    /// The same as [`Update::if_unchanged`] for a new record.
    #[doc(hidden)]
    pub fn if_unchanged(mut self, records: Vec<Unchanged>) -> Self {
        self.unchanged = records;
        self
    }
}

impl Client {
    /// The last revision of a record. That of a deleted record has no data.
    ///
    /// # Errors
    /// [`TermsError::NoRecord`] for another asset, and [`Error::NotFound`].
    pub fn record(&self, id: &TransactionId) -> Result<Record> {
        self.read_record(id, Query::new())
    }

    /// One revision of a record.
    pub fn record_revision(&self, id: &TransactionId, revision: u32) -> Result<Record> {
        self.read_record(id, Query::new().parameter("revision", revision))
    }

    /// The revisions of a record, oldest first. The query can name a period.
    pub fn record_history(&self, id: &TransactionId, query: Query) -> Pages<Record> {
        self.pages(&format!("/api/v2/records/{id}/revisions"), query)
    }

    /// The last revisions of the records that match a query and are not deleted.
    pub fn records(&self, query: Query) -> Pages<Record> {
        self.pages("/api/v2/records", query)
    }

    /// The number of those.
    pub fn count_records(&self, query: Query) -> Result<Count> {
        self.read_count("/api/v2/records/count", query)
    }

    /// The revisions of all records that match a query, oldest first.
    pub fn revisions(&self, query: Query) -> Pages<Record> {
        self.pages("/api/v2/revisions", query)
    }

    fn read_record(&self, id: &TransactionId, query: Query) -> Result<Record> {
        let read = || self.read(&format!("/api/v2/records/{id}"), query.clone(), Height(0));
        if let Some(answer) =
            self.current_if_absent(|| Ok(Some(read()?).filter(|it| it.status != 404)))?
        {
            return answer.json();
        }
        self.require(Protocol::V4)?;
        if self.standing(id)?.rules.records {
            read()?.success()?.json()
        } else {
            Err(TermsError::NoRecord(*id).into())
        }
    }

    /// Signs and sends the next revision of a record, with the keys of its owner, or with that of an editor if it has
    /// any. Each call makes a new transaction, so of two equal updates one fails.
    ///
    /// # Errors
    /// The code `REVISION_CONFLICT` if the revision that it replaces is not the last one.
    pub fn update_record(&self, update: &Update, keys: &[&SigningKey]) -> Result<Sent> {
        let owners = public_keys(keys)?;
        // A validator that lags only gets this attempt refused, so it does not wait for the current height.
        match self.prepare_usual_update(update, &owners) {
            Ok(Some(prepared)) => match self.send_until_decided(prepared, keys) {
                Err(error) if is_outdated(&error) => {}
                outcome => return outcome,
            },
            Err(error) if is_down(&error) => return Err(error),
            Ok(None) | Err(_) => {}
        }
        let attempt = || self.send_until_decided(self.prepare_update(update, &owners)?, keys);
        match attempt() {
            // A rival has spent the output. The next attempt finds its revision, or only another owner.
            Err(error) if is_outdated(&error) => attempt(),
            outcome => outcome,
        }
    }

    /// The same without signatures, for [`Client::bind`] or [`Prepared::sign`].
    pub fn prepare_update(&self, update: &Update, owners: &[PublicKey]) -> Result<Prepared> {
        self.next_revision(update, self.replaced(update, owners)?)
    }

    /// Makes the reads of [`Self::prepare_update`].
    pub(crate) fn read_for_update(&self, update: &Update, owners: &[PublicKey]) -> Result<()> {
        let replaced = self.replaced(update, owners)?;
        // Nothing has checked yet that the seals cover no unique value.
        if update.seals.is_empty() {
            self.claims_of(update, &replaced)?;
        }
        Ok(())
    }

    fn replaced(&self, update: &Update, owners: &[PublicKey]) -> Result<Replaced> {
        let Update { record, replaces, .. } = update;
        self.writable_chain()?;
        self.current_height()?;
        self.announce(|| {
            let data = update.data.as_ref().map(|_| self.record_revision(record, *replaces));
            (data, self.standing(record), self.confirmed_class_of_asset(record))
        });
        let owned = self.owned_share(record, owners)?;
        let standing = self.standing(record)?;
        // The confirmed class says which values are unique, and so are sent in clear for their claims.
        let class = self.confirmed_class_of_asset(record)?.filter(|_| standing.rules.records);
        let class = class.ok_or(TermsError::NoRecord(*record))?;
        if standing.revision != *replaces {
            let why = format_args!(
                "is {replaces}, and the last revision of the record is {}: read it again",
                standing.revision
            );
            return Err(Error::refused(Rule::RevisionConflict.at("revision", why)));
        }
        if standing.deleted {
            return Err(TermsError::Deleted(*record).into());
        }
        let editor = standing.editors.as_ref().map(|it| editor_among(owners, it)).transpose()?;
        let held = match (owned, editor) {
            (Some(owned), _) => Some(owned),
            (None, Some(_)) => self.only_output(record)?,
            (None, None) => None,
        };
        let held = held.ok_or(TermsError::NotOwner(*record))?;
        let versions = self.versions_for(update, class, Some(&standing))?;
        let versions = versions.expect("the standing is given");
        let data = if update.data.is_some() { self.replaced_data(update)? } else { None };
        Ok(Replaced { versions, rules: standing.rules, held, editor, data })
    }

    /// The term `claims` of an update.
    fn claims_of(&self, update: &Update, replaced: &Replaced) -> Result<Vec<u32>> {
        let Some(data) = &update.data else { return Ok(Vec::new()) };
        let class = replaced.versions.named.reference();
        match &replaced.data {
            Some(earlier) if keeps_values((&class, &replaced.rules), earlier, data) => {
                Ok(vec![0; class.unique.len()])
            }
            _ => self.seen_claims((&class, &replaced.rules), Some(update.record), data),
        }
    }

    /// [`Self::prepare_update`] by three reads. `None` unless the owners replace the last revision, and that can be read.
    fn prepare_usual_update(
        &self,
        update: &Update,
        owners: &[PublicKey],
    ) -> Result<Option<Prepared>> {
        let id = &update.record;
        let Some(answer) = self.read_found(&format!("/api/v2/records/{id}"), Height(0))? else {
            return Ok(None);
        };
        let last: Record = answer.json()?;
        let data = last.data.filter(|_| last.revision == update.replaces);
        let Some(data) = data.map(|it| it.get().to_owned()) else { return Ok(None) };
        let Some(held) = self.owned_share(id, owners)? else { return Ok(None) };
        let Some(class) = self.confirmed_class_of_asset(id)? else { return Ok(None) };
        let Some(versions) = self.versions_for(update, class, None)? else { return Ok(None) };
        let rules = self.listed_rules(versions.later.as_ref().unwrap_or(&versions.named))?;
        let replaced = Replaced { versions, rules, held, editor: None, data: Some(data) };
        self.next_revision(update, replaced).map(Some)
    }

    fn next_revision(&self, update: &Update, replaced: Replaced) -> Result<Prepared> {
        let Update { record, replaces, data, seals, unchanged, .. } = update;
        let chain = Some(self.writable_chain()?);
        let given = checked_metadata(&update.metadata)?;
        // A record that was read and edited still has the envelopes of its last revision, which no schema takes.
        if let Some(data) = data
            && let Some(path) = envelope_path(&value_of("data", data)?)
        {
            return Err(SealError::SealedAlready(path.join(".")).into());
        }
        let versions = Some(&replaced.versions);
        let protection =
            self.protection_of((data.as_deref(), given), versions, seals)?.of_revision();
        let mut own = RegisterTerms::default();
        own.claims = self.claims_of(update, &replaced)?;
        let Replaced { versions, rules, held, editor, data: earlier } = replaced;
        let class = versions.named.reference();
        let output = [Share { amount: 1, condition: held.spend.condition.clone() }];
        let spend = match editor {
            Some(editor) => {
                own.edit = Some(Edit::new(held.spend.owners));
                Spend::of(editor, held.spend.output)
            }
            None => held.spend,
        };
        own.revision = Some(Revision { number: replaces + 1, class });
        (own.register, own.unchanged) = (rules.repeated(), unchanged.clone());
        let terms = Terms { chain, retire: data.is_none().then_some(0), ..Terms::default() };
        let metadata =
            own.add_to(&self.with_terms(&with_document(given, data.as_deref())?, &terms)?);
        let metadata = metadata.and_then(|it| add_salt(&it, clock::random()));
        let draft = metadata.and_then(|it| build::prepare(*record, &it, &[spend], &output));
        let prepared = protection.apply(draft.map_err(PaymentError::Build)?, None)?;
        if let Some(earlier) = &earlier {
            check_stays_sealed(earlier, *replaces, &prepared)?;
        }
        if let Some((earlier, data)) = earlier.as_ref().zip(data.as_ref()) {
            let earlier = value_of("data", earlier)?;
            let data = value_of("data", data)?;
            let mut dropped = dropped_paths(&earlier, Some(&data));
            dropped.retain(|path| {
                !update
                    .removed
                    .iter()
                    .any(|it| it == path || it.strip_prefix("data.") == Some(path))
            });
            if let Some(path) = dropped.first() {
                return Err(TermsError::SealedFieldDropped(format!("data.{path}")).into());
            }
        }
        Ok(prepared)
    }

    /// The data of the revision that an update replaces, unless it is erased, or each node that answers has pruned it.
    fn replaced_data(&self, update: &Update) -> Result<Option<String>> {
        let read = |node: &Self| {
            node.advance_to(self.seen_height());
            let revision = node.record_revision(&update.record, update.replaces)?;
            Ok(revision.data.map(|it| it.get().to_owned()))
        };
        let mut error = match read(self) {
            Err(error) if Error::needs_blocks(&error) || is_down(&error) => error,
            outcome => return outcome,
        };
        // The error is the last node's. Another may keep the block, and be busy or unable to have it certified.
        for node in self.each_alone() {
            match read(&node) {
                Ok(data) => return Ok(data),
                Err(other) if is_down(&other) || other.is_pruned() && !is_down(&error) => {}
                Err(other) => error = other,
            }
        }
        if error.is_pruned() { Ok(None) } else { Err(error) }
    }

    /// The output of a record. The next revision goes to its condition, so one with other keys is read from its transaction.
    fn owned_share(&self, record: &TransactionId, owners: &[PublicKey]) -> Result<Option<Unspent>> {
        let Some(listed) = self.spendable_outputs(owners, record)?.pop() else { return Ok(None) };
        if matches!((owners, &listed.spend.condition), ([_], Condition::Ed25519(_))) {
            return Ok(Some(listed));
        }
        let at = listed.spend.output;
        output_of(&self.transaction(&at.transaction)?, at.index, *record).map(Some)
    }

    /// The unspent output of an asset with one share, whoever owns it. The ledger compares it with what is signed.
    pub(crate) fn only_output(&self, asset: &TransactionId) -> Result<Option<Unspent>> {
        let query = Query::new().asset(asset).spent(false).page_size(1);
        let Some(listed) = self.outputs(query).items().next().transpose()? else { return Ok(None) };
        let invalid = || Error::invalid(self.url(), Fault::InvalidOutput);
        let condition = output_condition(&listed).ok_or_else(invalid)?;
        let owners = listed.public_keys.iter().map(|it| it.parse().map_err(|_| invalid()));
        let owners = owners.collect::<Result<_>>()?;
        let spend = Spend { output: listed.output.into(), condition, owners };
        Ok(Some(Unspent { asset: *asset, amount: 1, spend }))
    }

    /// The term `claims` for this data. Only its unique fields are sent, because others may have to be sealed.
    #[doc(hidden)]
    pub fn claims(
        &self,
        (class, rules): (&ClassReference, &RegisterRules),
        record: Option<TransactionId>,
        data: &str,
    ) -> Result<Vec<u32>> {
        if !class.unique.is_empty() {
            self.current_height()?;
        }
        self.seen_claims((class, rules), record, data)
    }

    /// The same at the height that the client has seen.
    fn seen_claims(
        &self,
        (class, rules): (&ClassReference, &RegisterRules),
        record: Option<TransactionId>,
        data: &str,
    ) -> Result<Vec<u32>> {
        if class.unique.is_empty() {
            return Ok(Vec::new());
        }
        let fields =
            Vec::from_iter(class.unique.iter().map(|it| UniqueField::new(it, rules.compare)));
        let mut values = value_of("data", data)?;
        fields.iter().try_for_each(|it| it.form(&values).map(drop)).map_err(Error::refused)?;
        keep_only(&mut values, &Vec::from_iter(fields.iter().flat_map(|it| it.paths())));
        let data = RawValue::from_string(text_of(&values)).expect("the text was written as JSON");
        self.post_claims(&WantedValues { class: class.name.clone(), record, data })
    }

    pub(crate) fn post_claims(&self, wanted: &WantedValues) -> Result<Vec<u32>> {
        let body = serde_json::to_vec(wanted).expect("all names are texts");
        let path = format!("/api/v2/claims?min_height={}", self.seen_height());
        Ok(self.post(&path, BodyKind::Json, &body)?.success()?.json::<Claims>()?.claims)
    }
}

/// Whether the record or its class has changed since a revision was prepared.
fn is_outdated(error: &Error) -> bool {
    is_overtaken(error) || error.code() == Some(&ErrorCode::ClassVersion)
}

/// The first of the keys that is an editor.
fn editor_among(keys: &[PublicKey], editors: &[PublicKey]) -> Result<PublicKey> {
    let why = "has editors, and none of these keys is one now: only they update or delete it";
    let found = keys.iter().find(|it| editors.contains(it)).copied();
    found.ok_or_else(|| Error::refused(Rule::RecordEditor.at("record", why)))
}

/// Fails if a revision has a field in clear that is sealed in `earlier`, the data of the revision with this number.
fn check_stays_sealed(earlier: &str, revision: u32, prepared: &Prepared) -> Result<()> {
    let text = String::from_utf8_lossy(&prepared.to_json()).into_owned();
    let earlier = value_of("data", earlier)?;
    let transaction = value_of("data", &text)?;
    let document = transaction.get("metadata").and_then(|it| it.get(DOCUMENT));
    let Some(path) = document.and_then(|it| unsealed_path(&earlier, it)) else { return Ok(()) };
    let why = format!(
        "it was sealed in revision {revision}, and this update would publish it: seal it again, or remove \
         the field in one revision before you write it in clear"
    );
    Err(TermsError::ClassField(path.join("."), why).into())
}

/// Whether two revisions have the same unique values. The later one then claims none.
fn keeps_values(
    (class, rules): (&ClassReference, &RegisterRules),
    earlier: &str,
    later: &str,
) -> bool {
    let forms = |data: &str| {
        let values = value_of("data", data).ok()?;
        let form = |name: &String| UniqueField::new(name, rules.compare).form(&values).ok();
        class.unique.iter().map(form).collect::<Option<Vec<_>>>()
    };
    forms(later).is_some_and(|it| Some(it) == forms(earlier))
}

/// Whether no node answered, or only a proxy in front of it.
fn is_down(error: &Error) -> bool {
    match error {
        Error::Transient(Transient::NoAnswer(_)) => true,
        Error::Transient(Transient::Unavailable(answer)) => {
            answer.code.is_none() && matches!(answer.status, 502..=504)
        }
        _ => false,
    }
}

/// The path of the first envelope among the fields of a value.
fn envelope_path<'a>(value: &'a Value<'_>) -> Option<Vec<&'a str>> {
    value.as_object()?.iter().find_map(|(name, member)| {
        let below = if is_envelope(member) { Vec::new() } else { envelope_path(member)? };
        Some([vec![&**name], below].concat())
    })
}

/// The path of a value that is in clear in `later`, and an envelope in `earlier`.
fn unsealed_path<'a>(earlier: &'a Value<'_>, later: &Value<'_>) -> Option<Vec<&'a str>> {
    if matches!(later, Value::Null) || is_envelope(later) {
        return None;
    }
    if is_envelope(earlier) {
        return Some(Vec::new());
    }
    earlier.as_object()?.iter().find_map(|(name, value)| {
        Some([vec![&**name], unsealed_path(value, later.get(name)?)?].concat())
    })
}

/// The paths of the envelopes in `earlier` where `later` has no value.
fn dropped_paths(earlier: &Value<'_>, later: Option<&Value<'_>>) -> Vec<String> {
    let mut paths = Vec::new();
    for (name, value) in earlier.as_object().unwrap_or_default() {
        let name: &str = name;
        let next = later.and_then(|it| it.get(name));
        if !is_envelope(value) {
            paths.extend(dropped_paths(value, next).iter().map(|below| format!("{name}.{below}")));
        } else if next.is_none() {
            paths.push(name.to_owned());
        }
    }
    paths
}

/// Removes all of a value but what lies at these paths.
fn keep_only(value: &mut Value<'_>, paths: &[&str]) {
    let Value::Object(members) = value else {
        *value = Value::Null;
        return;
    };
    members.retain_mut(|(name, member)| {
        let inner = Vec::from_iter(
            paths.iter().filter_map(|it| it.strip_prefix(&**name)?.strip_prefix('.')),
        );
        if !inner.is_empty() && !paths.contains(&&**name) {
            keep_only(member, &inner);
        }
        paths.contains(&&**name) || !inner.is_empty()
    });
}

fn with_document(metadata: &str, data: Option<&str>) -> Result<String> {
    let mut members = value_of("metadata", metadata)?.as_object().unwrap_or_default().to_vec();
    if members.iter().any(|(name, _)| name == DOCUMENT) {
        return Err(TermsError::ClassField(
            DOCUMENT.to_owned(),
            "the metadata of a revision keeps this name for the data".to_owned(),
        )
        .into());
    }
    let Some(data) = data else { return Ok(metadata.to_owned()) };
    let document = if has_members("data", data)? {
        value_of("data", data)?
    } else {
        Value::Object(Vec::new())
    };
    members.push((DOCUMENT.into(), document));
    Ok(text_of(&Value::Object(members)))
}

#[cfg(test)]
mod tests {
    use cairn_testing::stub::Stub;

    use super::*;

    #[test]
    fn the_replaced_revision_is_skipped_only_if_it_is_pruned() {
        let id = TransactionId([1; 32]);
        let read = |nodes: &[&[(u16, &str)]]| {
            let stubs = Vec::from_iter(nodes.iter().map(|it| Stub::start(it.to_vec())));
            let client = Client::builder(stubs.iter().map(|it| &it.url)).retries(0).build();
            client.unwrap().replaced_data(&Update::new(id, 1, "{}"))
        };
        let revision = serde_json::json!({
            "id": id, "class": null, "revision": 1, "revision_id": id, "data": {"n": 1}, "deleted": false,
            "signers": [], "decided": {"height": 1, "index": 0, "time_ms": 1},
        })
        .to_string();
        let uncertified = (503, r#"{"status":503,"code":"NOT_CERTIFIED"}"#);
        let pruned = [(410, r#"{"status":410,"code":"PRUNED"}"#); 2];
        let kept = [uncertified, (200, &revision)];
        let data = Some(r#"{"n":1}"#.to_owned());
        assert_eq!(read(&[&pruned, &pruned]).unwrap(), None);
        assert_eq!(read(&[&kept]).unwrap(), data);
        assert_eq!(read(&[&kept, &pruned]).unwrap(), data);
        assert_eq!(read(&[&pruned, &kept]).unwrap(), data);
        assert_eq!(read(&[&[], &pruned]).unwrap(), None);
        let proxy = [(502, "Bad Gateway"); 2];
        assert_eq!(read(&[&proxy, &pruned]).unwrap(), None);
        assert_eq!(read(&[&pruned, &proxy]).unwrap(), None);
        assert!(read(&[&proxy]).unwrap_err().is_transient());
        let behind = [(503, r#"{"status":503,"code":"HEIGHT_NOT_REACHED"}"#); 2];
        assert!(read(&[&behind, &pruned]).unwrap_err().is_transient());
        let error = read(&[&[uncertified; 2]]).unwrap_err();
        assert_eq!(error.code(), Some(&ErrorCode::NotCertified));
    }

    #[test]
    fn only_the_unique_values_are_sent_for_their_claims() {
        let mut data = value_of(
            "data",
            r#"{"bike":{"price":9,"serial":"S"},"part":"secret","vin":7,"vinyl":1}"#,
        )
        .unwrap();
        keep_only(&mut data, &["bike.serial", "part.id", "vin"]);
        assert_eq!(text_of(&data), r#"{"bike":{"serial":"S"},"part":null,"vin":7}"#);
    }
}
