//! What a credential may do. One grant must permit a whole request, so two grants never add up to a third.

mod visibility;

use cairn_api::{
    access::{Access, is_key_name},
    guard::Credential,
};
use cairn_client::ErrorCode;
use serde::Deserialize;

use crate::{LOG_TARGET, accounts::check_name, call::Call, rejection::Rejection};

/// What a grant can permit. Each route needs one, and some fields another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Read,
    Ledger,
    Unseal,
    Class,
    Create,
    Issue,
    Transfer,
    Retire,
    Hold,
    Attest,
    Record,
    Authority,
    Names,
    Keys,
    Allow,
    External,
    /// No grant names it. Each that has an action which signs has it too.
    AnyWrite,
}

/// What a request does with the account or the key in a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// It signs.
    Signer,
    /// The request reads, freezes or takes its shares.
    Holder,
    /// The request concerns every account: it freezes an asset, or changes the secret.
    AllHolders,
    /// Its reader key opens sealed fields.
    Reader,
    /// It is paid, or named as an issuer, a reader or a subject.
    Recipient,
}

/// A field of a request that names an account or a key.
#[derive(Clone, Debug)]
pub(crate) struct Mention<'a> {
    pub(crate) field: String,
    pub(crate) role: Role,
    /// `None` for an address or an asset.
    pub(crate) name: Option<&'a str>,
}

/// Actions on accounts, for one credential.
#[derive(Debug)]
pub(crate) struct Grant {
    credential: Credential,
    accounts: Vec<String>,
    recipients: Vec<String>,
    actions: Vec<Action>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WrittenGrant {
    key: Option<String>,
    subject: Option<String>,
    accounts: Vec<String>,
    #[serde(default)]
    recipients: Vec<String>,
    actions: Vec<String>,
}

impl Action {
    const NAMED: [(&str, Self); 16] = [
        ("read", Self::Read),
        ("ledger", Self::Ledger),
        ("unseal", Self::Unseal),
        ("class", Self::Class),
        ("create", Self::Create),
        ("issue", Self::Issue),
        ("transfer", Self::Transfer),
        ("retire", Self::Retire),
        ("hold", Self::Hold),
        ("attest", Self::Attest),
        ("record", Self::Record),
        ("authority", Self::Authority),
        ("names", Self::Names),
        ("keys", Self::Keys),
        ("allow", Self::Allow),
        ("external", Self::External),
    ];

    pub(crate) fn name(self) -> &'static str {
        Self::NAMED.iter().find(|(_, it)| *it == self).map_or("any write", |(name, _)| name)
    }

    /// What a grant must have, as part of a sentence.
    pub(crate) fn phrase(self) -> String {
        match self {
            Self::AnyWrite => "any action that writes".to_owned(),
            _ => format!("the action `{}`", self.name()),
        }
    }
}

impl WrittenGrant {
    pub(crate) fn checked(self) -> Result<Grant, String> {
        let Self { key, subject, accounts, recipients, actions: names } = self;
        let credential = match (key, subject) {
            (Some(name), None) => Credential::Key(checked_key_name(name)?),
            (None, Some(subject)) if !subject.is_empty() => Credential::Subject(subject),
            _ => {
                return Err(
                    "grants: each needs either `key`, the name of an API key, or `subject`"
                        .to_owned(),
                );
            }
        };
        for pattern in accounts.iter().chain(&recipients).filter(|it| *it != "*") {
            check_name(pattern.strip_suffix(':').unwrap_or(pattern)).map_err(|_| {
                format!(
                    "grants: {pattern:?} must be a name, a prefix such as \"customers:\", or \"*\""
                )
            })?;
        }
        let mut actions = Vec::new();
        for name in names {
            let meant = Action::NAMED.iter().filter(|(known, _)| name == "*" || name == *known);
            let meant = Vec::from_iter(meant.map(|(_, action)| *action));
            if meant.is_empty() {
                let known = Action::NAMED.map(|(name, _)| name).join(", ");
                return Err(format!("grants: {name:?} is no action: use \"*\", or {known}"));
            }
            actions.extend(meant);
        }
        Ok(Grant { credential, accounts, recipients, actions })
    }
}

/// Somebody may have pasted an API key in place of its name, so an error shows no text that can have one.
fn checked_key_name(name: String) -> Result<String, String> {
    let is_long = name.len() > 45;
    if is_key_name(&name) && !(is_long && name.starts_with("cairn_")) {
        return Ok(name);
    }
    if is_long && name.contains("cairn_") {
        return Err(
            "grants: `key` must be the name of an API key, and not the key itself".to_owned()
        );
    }
    Err(format!(
        "grants: `key` is {name:?}, but the name of an API key has 1 to 64 letters, digits, `-` and `_`"
    ))
}

/// Logs the grants and API keys that lack each other. They are no errors, because the file of keys can still change.
pub(crate) fn warn_of_unmatched(grants: &[Grant], access: &Access) {
    let keys = Vec::from_iter(access.key_names().into_iter().map(Credential::Key));
    for Grant { credential, .. } in grants {
        match credential {
            Credential::Key(_) if !keys.contains(credential) => tracing::warn!(
                target: LOG_TARGET, credential = credential.to_string(),
                "a grant names an API key that api.keys does not have"
            ),
            Credential::Subject(_) if access.settings().oidc.is_none() => tracing::warn!(
                target: LOG_TARGET, credential = credential.to_string(),
                "a grant names a subject, but without api.oidc no token is accepted"
            ),
            _ => {}
        }
    }
    for key in keys.iter().filter(|key| grants.iter().all(|it| it.credential != **key)) {
        tracing::warn!(
            target: LOG_TARGET, credential = key.to_string(),
            "an API key has no grant, and may do nothing"
        );
    }
}

/// Fails unless one grant of the credential permits the action and every mention.
pub(crate) fn authorize(
    grants: &[Grant],
    credential: Option<&Credential>,
    action: Action,
    mentions: &[Mention<'_>],
) -> Result<(), Rejection> {
    let mut left = Vec::from_iter(grants.iter().filter(|it| Some(&it.credential) == credential));
    left.retain(|grant| grant.has(action));
    if left.is_empty() {
        let who = credential.map_or("this request".to_owned(), ToString::to_string);
        let why = format!("no grant for {who} has {}", action.phrase());
        return Err(Rejection::new(ErrorCode::Forbidden, why));
    }
    for mention in mentions {
        left.retain(|grant| grant.permits(mention));
        if left.is_empty() {
            return Err(Rejection::at(&mention.field, ErrorCode::Forbidden, mention.requirement()));
        }
    }
    Ok(())
}

impl Call<'_> {
    /// Fails unless one grant permits the request together with further accounts or keys, which the ledger has shown.
    pub(crate) fn authorize_also(&self, further: &[Mention<'_>]) -> Result<(), Rejection> {
        let Some(grants) = self.grants else { return Ok(()) };
        let mentions = [&self.mentions[..], further].concat();
        authorize(grants, self.request.credential.as_ref(), self.route.action, &mentions)
    }

    /// The grants of its credential. `None` if the gateway permits everything.
    fn own_grants(&self) -> Option<impl Iterator<Item = &Grant>> {
        let credential = self.request.credential.as_ref();
        Some(self.all_grants?.iter().filter(move |grant| Some(&grant.credential) == credential))
    }

    /// Whether a grant of its credential has this account among its `accounts` or `recipients`.
    pub(crate) fn may_know(&self, name: &str) -> bool {
        let has = |grant: &Grant| {
            covers(&grant.accounts, Some(name)) || covers(&grant.recipients, Some(name))
        };
        self.own_grants().is_none_or(|mut grants| grants.any(has))
    }

    /// The names that it has, and those that the grants of its credential spell out.
    pub(crate) fn spelled_names(&self) -> Vec<&str> {
        let patterns = self
            .own_grants()
            .into_iter()
            .flatten()
            .flat_map(|grant| grant.accounts.iter().chain(&grant.recipients));
        let names = patterns.map(String::as_str).filter(|pattern| check_name(pattern).is_ok());
        names.chain(self.mentions.iter().filter_map(|mention| mention.name)).collect()
    }
}

impl Grant {
    fn has(&self, action: Action) -> bool {
        let writes = |own: &Action| {
            !matches!(own, Action::Read | Action::Ledger | Action::Unseal | Action::External)
        };
        self.actions.contains(&action)
            || action == Action::AnyWrite && self.actions.iter().any(writes)
    }

    fn permits(&self, mention: &Mention<'_>) -> bool {
        // An address can be that of any account, so only a credential for all accounts may act on one.
        let is_own = covers(&self.accounts, mention.name);
        match (mention.role, mention.name) {
            (Role::Recipient, None) => self.has(Action::External),
            (Role::Recipient, name) => is_own || covers(&self.recipients, name),
            (Role::AllHolders, _) => is_own,
            (Role::Reader, _) => is_own && self.has(Action::Unseal),
            (Role::Signer | Role::Holder, name) => {
                is_own && (name.is_some() || self.has(Action::External))
            }
        }
    }
}

impl Mention<'_> {
    fn requirement(&self) -> &'static str {
        match (self.role, self.name) {
            (Role::Recipient, None) => "needs a grant with the action `external`",
            (Role::Recipient, _) => {
                "is not among the `accounts` or `recipients` of this credential's grant"
            }
            (Role::Reader, _) => "needs a grant for this account with the action `unseal`",
            (Role::AllHolders, _) => "stops every owner, and so needs a grant for all accounts",
            (_, None) => "needs a grant for all accounts with the action `external`",
            (_, Some(_)) => "is not among the `accounts` of this credential's grant",
        }
    }
}

fn covers(patterns: &[String], name: Option<&str>) -> bool {
    patterns.iter().any(|pattern| match name {
        _ if pattern == "*" => true,
        Some(name) if pattern.ends_with(':') => name.starts_with(pattern),
        name => name == Some(pattern.as_str()),
    })
}

#[cfg(test)]
mod tests {
    use cairn_base::toml_text::parse_toml;

    use super::*;

    fn grant(text: &str) -> Result<Grant, String> {
        parse_toml::<WrittenGrant>(&text.replace("; ", "\n"))?.checked()
    }

    #[test]
    fn one_grant_must_permit_every_field() {
        use Role::{Holder, Reader, Recipient, Signer};
        let grants = [
            "key = 'shop'; accounts = ['customers:', 'shop']; recipients = ['treasury']; actions = ['transfer']",
            "key = 'shop'; accounts = ['fees']; actions = ['*']",
            "subject = 'shop'; accounts = ['*']; actions = ['*']",
        ]
        .map(|it| grant(it).unwrap());
        type Named = (Role, Option<&'static str>);
        #[rustfmt::skip]
        let table: [(&[Named], bool); 11] = [
            (&[(Signer, Some("customers:1")), (Recipient, Some("treasury"))], true),
            (&[(Signer, Some("fees")), (Recipient, None)],                    true),
            (&[(Reader, Some("fees"))],                                       true),
            (&[(Signer, Some("treasury"))],                                   false),
            (&[(Signer, Some("customers"))],                                  false),
            (&[(Signer, Some("shop:1"))],                                     false),
            (&[(Signer, Some("shopper"))],                                    false),
            (&[(Signer, Some("customers:1")), (Recipient, Some("fees"))],     false),
            (&[(Signer, Some("customers:1")), (Recipient, None)],             false),
            (&[(Signer, Some("fees")), (Holder, None)],                       false),
            (&[(Reader, Some("customers:1"))],                                false),
        ];
        let key = Credential::Key("shop".to_owned());
        let token = Credential::Subject("shop".to_owned());
        for (fields, expected) in table {
            let mention = |&(role, name)| Mention { field: String::new(), role, name };
            let mentions = Vec::from_iter(fields.iter().map(mention));
            let permits = |it| authorize(&grants, it, Action::Transfer, &mentions).is_ok();
            assert_eq!(
                [Some(&key), Some(&token), None].map(permits),
                [expected, true, false],
                "{fields:?}"
            );
        }
    }

    #[test]
    fn an_invalid_key_is_shown_unless_it_may_be_a_secret() {
        let secret = format!("cairn_{}", "a".repeat(43));
        for (key, is_shown) in [("shop.", true), (&secret, false), (&format!(" {secret}"), false)] {
            let error = grant(&format!("key = '{key}'; accounts = []; actions = []")).unwrap_err();
            assert_eq!(error.contains(key.trim()), is_shown, "{error}");
        }
    }

    #[test]
    fn a_mistyped_grant_is_an_error() {
        for text in [
            "accounts = ['a']; actions = ['read']",
            "key = 'a'; subject = 'a'; accounts = ['a']; actions = ['read']",
            "key = 'a'; accounts = ['customers:*']; actions = ['read']",
            "key = 'a'; accounts = ['']; actions = ['read']",
            "key = 'a'; accounts = ['a']; actions = ['write']",
        ] {
            assert!(grant(text).unwrap_err().starts_with("grants: "), "{text}");
        }
    }
}
