//! The rules of a register in flags and in words.

use std::collections::BTreeSet;

use cairn_base::exit::{ExitCode, Failure};
use cairn_client::{Authority, Comparison, Decimals, Power, PublicKey, Receivers, RegisterRules};
use cairn_tables::json::Json;
use clap::{ArgGroup, Args};

use super::Definition;
use crate::context::{known_keys::TypedKey, names};

/// The rules that only a first version can set.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("unique_fields").multiple(true))]
pub(super) struct FixedFlags {
    /// A field in which no two assets may have the same value; repeat it for each. It can be a
    /// path such as bike.serial, or a combination such as plant+month
    #[arg(long, value_name = "FIELD", value_parser = field, group = "unique_fields")]
    unique: Vec<String>,
    /// Like --unique, for a field that an asset may lack
    #[arg(long, value_name = "FIELD", value_parser = field, group = "unique_fields")]
    unique_optional: Vec<String>,
    /// How unique values are compared: `exact` compares every character, `looks` counts values that look alike as
    /// equal, and `compact` also ignores all spaces. Without this flag, upper and lower case count as equal
    #[arg(long, value_name = "HOW", ignore_case = true, value_parser = ["exact", "looks", "compact"], requires = "unique_fields")]
    compare: Option<String>,
    /// Number of decimal places of amounts; it can never change
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(..=i64::from(Decimals::MAX.0)))]
    decimals: Option<u8>,
    /// Make the assets records, whose data their owners or editors change with cairn record update
    #[arg(long)]
    records: bool,
    /// A numeric field, such as carat, whose total a split cannot increase
    #[arg(long, value_name = "PATH")]
    conserved_field: Option<String>,
    /// Refuse a split whose new assets together have more shares than it retires
    #[arg(long)]
    conserved_amounts: bool,
    /// Let other classes name this class in `--receivers attested:CLASS`, so that its attestations about keys decide
    /// who may receive their assets
    #[arg(long)]
    admits: bool,
}

/// The rules that any version can set.
#[derive(Debug, Args)]
pub(super) struct RegisterFlags {
    /// A key of the authority, which can freeze, reassign or withdraw assets without their owners; repeat it to
    /// name all of them
    #[arg(long, value_name = "KEY", value_parser = TypedKey::parse, value_delimiter = ',')]
    pub(super) authority: Vec<TypedKey>,
    /// How many keys of the authority must sign [default for a new authority: all]
    #[arg(long, value_name = "N")]
    authority_threshold: Option<usize>,
    /// The powers of the authority; list all of them. A power that you remove can never be granted again [default for
    /// a new authority: all three]
    #[arg(long, value_name = "POWER", value_delimiter = ',', ignore_case = true, value_parser = ["freeze", "reassign", "withdraw", "nothing"])]
    authority_may: Vec<String>,
    /// Make each issuer an editor: only editors update and delete the records, whoever owns them
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    issuers_edit: Option<bool>,
    /// The field of the data with the day or the time at which an asset expires
    #[arg(long, value_name = "PATH")]
    expires_field: Option<String>,
    /// Remove the expiry field, so that new assets do not expire
    #[arg(long, conflicts_with = "expires_field")]
    no_expiry: bool,
    /// Give each asset exactly one share
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    one_share: Option<bool>,
    /// Let each asset have a custodian besides its owner; see cairn custody
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    custody: Option<bool>,
    /// Who may receive shares of new assets. `anybody` allows every key, and `signing` requires the receiver's
    /// signature. `attested:CLASS` requires an attestation in force about the receiver, in a class that was declared
    /// with --admits
    #[arg(long, value_name = "WHO", value_parser = receivers)]
    receivers: Option<Receivers>,
}

fn receivers(text: &str) -> Result<Receivers, &'static str> {
    let text = text.to_ascii_lowercase();
    match text.split_once([':', '=']) {
        None if text == "anybody" => Ok(Receivers::Anybody),
        None if text == "signing" => Ok(Receivers::Signing),
        Some(("attested", class)) => Ok(Receivers::Attested(class.to_owned())),
        _ => Err("must be anybody, signing, or attested:CLASS"),
    }
}

impl FixedFlags {
    /// The member `unique` of the class.
    pub(super) fn unique(&self) -> Vec<String> {
        let optional =
            self.unique_optional.iter().map(|it| format!("{}?", it.trim_end_matches('?')));
        self.unique.iter().cloned().chain(optional).collect()
    }

    /// `is_name` says whether a unique field with `+`, `.` or `?` is only the name of a member.
    pub(super) fn rules(&self, is_name: impl Fn(&str) -> bool) -> RegisterRules {
        let has_syntax = |field: &String| {
            (field.contains(['+', '.']) || field.ends_with('?')) && !is_name(field)
        };
        let needs_comparison = !self.unique_optional.is_empty()
            || self.unique.iter().any(|it| self.records || has_syntax(it));
        let mut rules = RegisterRules::default();
        rules.compare = match &self.compare {
            Some(how) if how.eq_ignore_ascii_case("exact") => Some(Comparison::Exact),
            Some(how) if how.eq_ignore_ascii_case("compact") => Some(Comparison::Compact),
            Some(_) => Some(Comparison::Looks),
            None => needs_comparison.then_some(Comparison::Looks),
        };
        rules.decimals = Decimals(self.decimals.unwrap_or(0));
        rules.records = self.records;
        rules.conserved_field.clone_from(&self.conserved_field);
        rules.conserved_amounts = self.conserved_amounts;
        rules.admits = self.admits;
        rules
    }
}

impl RegisterFlags {
    pub(super) fn applied_to(&self, mut rules: RegisterRules) -> Result<RegisterRules, Failure> {
        rules.authority = self.authority_after(rules.authority.as_ref())?;
        rules.expires_field =
            self.expires_field.clone().or(rules.expires_field).filter(|_| !self.no_expiry);
        rules.one_share = self.one_share.unwrap_or(rules.one_share);
        rules.custody = self.custody.unwrap_or(rules.custody);
        rules.receivers = self.receivers.clone().unwrap_or(rules.receivers);
        if let Some(issuers) = self.issuers_edit.filter(|it| *it || rules.editors.is_some()) {
            rules.editors.get_or_insert_default().issuers = issuers;
        }
        Ok(rules)
    }

    /// Whether the flags say which keys sign for the authority.
    pub(super) fn names_authority(&self) -> bool {
        !self.authority.is_empty() || self.authority_threshold.is_some()
    }

    fn authority_after(&self, former: Option<&Authority>) -> Result<Option<Authority>, Failure> {
        let usage = |why| Err(Failure::new(ExitCode::Usage, why));
        let is_named =
            |name: &str| self.authority_may.iter().any(|it| it.eq_ignore_ascii_case(name));
        let may = Vec::from_iter(Power::ALL.into_iter().filter(|it| is_named(it.name())));
        if is_named("nothing") && !may.is_empty() {
            return usage("--authority-may: `nothing` excludes the others");
        }
        if former.is_none() && self.authority.is_empty() {
            return if may.is_empty() && self.authority_threshold.is_none() {
                Ok(None)
            } else {
                usage("the class has no authority: --authority KEY names one")
            };
        }
        let mut next = former.cloned().unwrap_or_else(|| Authority::of([]));
        if !self.authority.is_empty() {
            next.keys = self.authority.iter().map(|it| it.key).collect();
        }
        if !self.authority_may.is_empty() {
            next.may = may;
        }
        next.threshold = self.authority_threshold.or(next.threshold);
        if let Some(power) = next.may.iter().find(|it| next.dropped.contains(it)) {
            return Err(Failure::general(format!(
                "the power to {power} was dropped, and never returns"
            )));
        }
        if let Some(former) = former.filter(|it| it.may != next.may) {
            next.follow(former);
        }
        Ok(Some(next))
    }
}

/// `a,b` can mean two fields, or their combination.
fn field(text: &str) -> Result<String, &'static str> {
    let why = "give one --unique for each field; each is unique on its own. Fields that are unique together are joined by +";
    if text.contains(',') { Err(why) } else { Ok(text.trim().to_owned()) }
}

/// A class that has had editors keeps the rule, also without any key.
pub(super) fn change_editors(
    rules: &mut RegisterRules,
    added: &[PublicKey],
    removed: &[PublicKey],
) {
    if !added.is_empty() {
        rules.editors.get_or_insert_default().keys.extend(added);
    }
    if let Some(editors) = &mut rules.editors {
        editors.keys.retain(|key| !removed.contains(key));
        editors.keys.sort_unstable();
        editors.keys.dedup();
    }
}

/// Warns about each removed key that can still change records, and says what becomes of those that it owns.
/// `always_had_editors` tells whether version 1 has editors, and so every record.
pub(super) fn note_remaining_editors(
    Definition { class, rules }: &Definition,
    removed: BTreeSet<&PublicKey>,
    always_had_editors: impl Fn() -> bool,
) {
    for key in removed.into_iter().filter(|_| rules.records) {
        let why = match &rules.editors {
            None => "the records that it owns, because the class has no editors",
            Some(it) if it.keys.contains(key) => "records, until --remove-editor names it",
            Some(it) if it.issuers && class.issuers.contains(key) => {
                "records, until --remove-issuer names it"
            }
            Some(it) => {
                let has_editor = !it.keys.is_empty() || it.issuers && !class.issuers.is_empty();
                if !has_editor {
                    note!(
                        "warning: no editor is left, so nobody updates the records with editors until --add-editor names one"
                    );
                }
                if !class.issuers.contains(key) {
                    let rest = if has_editor { "; editors still update them" } else { "" };
                    note!(
                        "{} can no longer transfer the records with editors that it owns, or accept new rules for them{rest}",
                        names::shown(key)
                    );
                }
                if always_had_editors() {
                    continue;
                }
                "its records from before the class had editors, unless it has run cairn record accept for them"
            }
        };
        note!("warning: {} can still update and delete {why}", names::shown(key));
    }
}

/// What a next version loses for ever, or fails to protect.
pub(super) fn dangers(former: &Definition, next: &Definition) -> Vec<String> {
    let period = |it: &Definition| it.class.erasure.as_ref()?.retention_seconds;
    let mut dangers = Vec::new();
    if period(former) != period(next) {
        let remedy = if next.rules.records {
            ". A record gets the new one once its owner has run cairn record accept, but never a shorter one than it was created with"
        } else {
            ""
        };
        dangers.push(format!(
            "existing assets keep their period of retention, or their lack of one, and validators erase their data accordingly{remedy}"
        ));
    }
    let dropped =
        Power::ALL.into_iter().filter(|it| former.rules.grants(*it) && !next.rules.grants(*it));
    dangers.extend(dropped.map(|power| match power {
        Power::Freeze => "the power to freeze is dropped for ever, and all freezes end".to_owned(),
        _ => format!("the power to {power} is dropped for ever, also over existing assets"),
    }));
    dangers
}

/// Says to which assets the changes of a next version apply.
pub(super) fn note_changes(current: &Definition, next: &Definition) {
    let can_accept = next.rules.records;
    let erasers = |it: &Definition| it.class.erasure.clone().unwrap_or_default().by;
    let has_new_eraser = erasers(next).iter().any(|it| !erasers(current).contains(it));
    let current = &current.rules;
    let next = &next.rules;
    let has_new_power = Power::ALL.into_iter().any(|it| next.grants(it) && !current.grants(it));
    let has_first_editors = next.editors.is_some() && current.editors.is_none();
    if can_accept && (has_new_eraser || has_new_power || has_first_editors) {
        note!(
            "the new powers apply to an existing record once its owner has run cairn record accept"
        );
    }
    for power in Power::ALL {
        if next.grants(power) && !current.grants(power) && !can_accept {
            note!(
                "the power to {power} applies only to new assets: no existing asset ever gets one"
            );
        }
    }
    if (&current.expires_field, current.one_share, current.custody)
        != (&next.expires_field, next.one_share, next.custody)
    {
        note!("existing assets keep the rules of their version for expiry, shares and custody");
    }
}

/// The rules in words.
pub(super) fn described(rules: &RegisterRules) -> Vec<(&'static str, String)> {
    let compare = rules.compare.map(|how| match how {
        Comparison::Exact => "character by character",
        Comparison::Compact => "by their looks, without regard to case, invisible characters, kinds of hyphens and quotes, and all spaces",
        Comparison::Looks2 => "by their looks, without regard to case, invisible characters, kinds of hyphens and quotes, and the kind or number of spaces (`A B` and `AB` differ)",
        _ => "by their looks, without regard to case, invisible characters and the kind or number of spaces (`A B` and `AB` differ)",
    });
    let decimals = rules.decimals;
    let text = str::to_owned;
    let writers = if rules.editors.is_some() { "only its editors" } else { "their owners" };
    let single = [
        ("unique values", compare.map(|how| format!("are compared {how}"))),
        (
            "decimals",
            (!decimals.is_zero())
                .then(|| format!("{}: amounts are in steps of {}", decimals.0, decimals.text(1))),
        ),
        ("records", rules.records.then(|| format!("yes: {writers} update the data"))),
        ("shares", rules.has_one_share().then(|| text("exactly one"))),
        ("custody", rules.custody.then(|| text("yes: an asset can have a custodian"))),
        ("expires field", rules.expires_field.clone()),
        ("conserved field", rules.conserved_field.clone()),
        (
            "conserved amounts",
            rules.conserved_amounts.then(|| text("yes: a split cannot raise them")),
        ),
        ("admits", rules.admits.then(|| text("yes: its attestations admit receivers"))),
        (
            "receivers",
            match &rules.receivers {
                Receivers::Signing => Some(text("only keys that sign too")),
                Receivers::Attested(class) => {
                    Some(format!("only keys with an attestation of {class}"))
                }
                _ => None,
            },
        ),
    ];
    let mut fields = Vec::from_iter(single.into_iter().filter_map(|(name, it)| Some((name, it?))));
    if let Some(editors) = &rules.editors {
        fields.extend(editors.issuers.then(|| ("editor", text("each issuer"))));
        fields.extend(editors.keys.iter().map(|key| ("editor", names::shown(key))));
    }
    if let Some(authority @ Authority { keys, may, dropped, .. }) = &rules.authority {
        fields.extend(keys.iter().map(|key| ("authority", names::shown(key))));
        let when = format!(", when {} of its {} keys sign", authority.needed(), keys.len());
        let when = if keys.len() > 1 && !may.is_empty() { &when } else { "" };
        fields.push(("authority may", format!("{}{when}", powers(may))));
        fields.extend((!dropped.is_empty()).then(|| ("dropped powers", powers(dropped))));
    }
    fields
}

/// The rules of a definition in a few words, for a list.
pub(super) fn summary(definition: &Json) -> String {
    let rules: RegisterRules = serde_json::from_str(&definition.to_string()).unwrap_or_default();
    let decimals = format!("{} decimals", rules.decimals.0);
    let all = [
        (Power::ALL.into_iter().any(|it| rules.grants(it)), "authority"),
        (rules.records, "records"),
        (rules.editors.is_some(), "editors"),
        (!rules.decimals.is_zero(), &decimals),
        (rules.one_share, "one share"),
        (rules.custody, "custody"),
        (rules.expires_field.is_some(), "expiry"),
        (rules.conserved_field.is_some(), "conserved field"),
        (rules.conserved_amounts, "conserved amounts"),
        (rules.admits, "admits"),
        (!rules.receivers.is_anybody(), "limited receivers"),
    ];
    let names = Vec::from_iter(all.into_iter().filter_map(|(has, name)| has.then_some(name)));
    if names.is_empty() { "-".to_owned() } else { names.join(", ") }
}

/// Powers as `--authority-may` takes them.
pub(crate) fn powers(all: &[Power]) -> String {
    match all {
        [] => "nothing".to_owned(),
        _ => Vec::from_iter(all.iter().map(|it| it.name())).join(", "),
    }
}
