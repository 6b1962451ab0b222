//! Makes the transaction of a row, the same one each time.

use std::{collections::BTreeMap, iter::once, sync::Arc};

use cairn_base::exit::Failure;
use cairn_client::{Parsed, Protection, Repeatable, seal::free_form};
use cairn_ledger::{
    class::RegisterRules,
    condition::Condition,
    idempotency::IdempotencyKey,
    register::RegisterTerms,
    signature::SigningKey,
    terms::Terms,
    transaction::{
        build::{self, BuildError, Share},
        claimed_id,
    },
};
use cairn_tables::Asset;
use sha2::{Digest, Sha256};

use super::{Arguments, fingerprint::Fingerprint};
use crate::{
    asset::{
        json_text,
        recipient::Recipient,
        table::{Faults, shares_in},
    },
    context::{client::failure, names},
};

/// Signs the assets of a file.
pub(super) struct Issuer<'a> {
    pub(super) key: SigningKey,
    /// The keys that signed for its address before, and may have imported rows.
    formers: Vec<Arc<SigningKey>>,
    /// The metadata without terms.
    pub(super) metadata: String,
    pub(super) protection: Protection,
    /// The rules of the class, which say how amounts are read.
    rules: RegisterRules,
    /// The outputs of `--to` and `--amount`. An amount in a column replaces theirs.
    outputs: Vec<Share>,
    /// The shares of `--amount`.
    amount: u64,
    arguments: &'a Arguments,
}

/// All members of `metadata.$cairn` in the asset of a row.
#[derive(Clone, Default)]
pub(super) struct RowTerms {
    pub(super) plain: Terms,
    pub(super) register: RegisterTerms,
}

impl RowTerms {
    fn add_to(&self, metadata: &str) -> Result<String, BuildError> {
        self.register.add_to(&self.plain.add_to(metadata)?)
    }
}

/// A row with its outputs.
pub(super) struct Draft<'a> {
    pub(super) asset: &'a Asset,
    shares: Vec<Share>,
    /// How many equal rows are above it. Equal rows become different assets.
    copy: u64,
    /// The row as earlier releases have read it, if that differs.
    pub(super) earlier: Option<Box<Self>>,
}

impl Draft<'_> {
    /// The owner that a column names.
    pub(super) fn owner(&self) -> Option<String> {
        self.asset.owner.as_ref().map(|_| owners(&self.shares[0].condition))
    }
}

impl<'a> Issuer<'a> {
    pub(super) fn new(
        key: SigningKey,
        rules: RegisterRules,
        arguments: &'a Arguments,
    ) -> Result<Self, Failure> {
        if key.is_external() {
            return Err(Failure::general(
                "an import signs each row several times, so it needs a key file and no signer file",
            ));
        }
        let metadata = json_text("--metadata", &arguments.metadata)?;
        let Arguments { to, amount, .. } = arguments;
        let outputs = to.iter().map(|to| to.share_or(amount, rules.decimals));
        let mut outputs = outputs.collect::<Result<Vec<_>, _>>()?;
        let amount = amount.shares(rules.decimals)?;
        outputs.extend(to.is_empty().then(|| Share::to(key.public(), amount)));
        Ok(Self {
            formers: cairn_keys::former_keys(&key),
            key,
            metadata,
            protection: Protection::default(),
            rules,
            outputs,
            amount,
            arguments,
        })
    }

    /// The data and the metadata of a row, in clear.
    pub(super) fn content(&self, asset: &Asset) -> Vec<u8> {
        free_form(&asset.data, &self.metadata)
    }

    /// The rows with a valid owner and amount. The others are added to `faults`.
    pub(super) fn drafts<'p>(&self, assets: &'p [Asset], faults: &mut Faults) -> Vec<Draft<'p>> {
        let mut copies = BTreeMap::<_, u64>::new();
        let mut earlier_copies = BTreeMap::<_, u64>::new();
        let draft = |asset: &'p Asset| {
            let shares = self.shares(asset).map_err(|why| faults.add(asset.row, why)).ok()?;
            let owner = asset.owner.as_ref().map(|_| owners(&shares[0].condition));
            let next = |copies: &mut BTreeMap<_, u64>, of: &'p Asset| {
                let count = copies.entry((&of.data, owner.clone(), shares[0].amount)).or_default();
                *count += 1;
                Draft { asset: of, shares: shares.clone(), copy: *count - 1, earlier: None }
            };
            let earlier = next(&mut earlier_copies, asset.earlier.as_deref().unwrap_or(asset));
            let earlier = asset.earlier.is_some().then(|| Box::new(earlier));
            Some(Draft { earlier, ..next(&mut copies, asset) })
        };
        assets.iter().filter_map(draft).collect()
    }

    /// Its key, and then the former ones.
    pub(super) fn keys(&self) -> impl Iterator<Item = &SigningKey> {
        once(&self.key).chain(self.formers.iter().map(|key| &**key))
    }

    /// The one of its keys that has signed a transaction, or else the present one.
    pub(super) fn key_of(&self, transaction: &Parsed) -> &SigningKey {
        let has_signed =
            |key: &&SigningKey| transaction.signing_keys().any(|it| it.1 == key.signer());
        self.keys().find(has_signed).unwrap_or(&self.key)
    }

    pub(super) fn sign(&self, draft: &Draft<'_>, terms: &RowTerms) -> Result<Repeatable, Failure> {
        let mut write = self.sign_by(&self.key, draft, terms)?;
        for former in &self.formers {
            write.include(self.sign_by(former, draft, terms)?);
        }
        Ok(write)
    }

    fn sign_by(
        &self,
        key: &SigningKey,
        draft: &Draft<'_>,
        terms: &RowTerms,
    ) -> Result<Repeatable, Failure> {
        let Draft { asset: Asset { row, data, .. }, shares, copy, .. } = draft;
        let failed = |why: String| Failure::general(format!("row {row}: {why}"));
        let clear = terms
            .add_to(&self.metadata)
            .and_then(|metadata| build::prepare_create(data, &metadata, shares, &[key.public()]));
        let clear = clear.map_err(|why| failed(why.to_string()))?;
        let again = Self::key_of_copy(key, *copy);
        let signer = again.as_ref().unwrap_or(key);
        let key_of = |derived| Fingerprint::of(draft.asset).key(derived, key);
        let made = self.protection.repeatable_with_key(&clear, &[signer], *copy, &key_of);
        let mut write = made.map_err(|error| failed(failure(error).message))?;
        if let [own, derived] = write.keys[..] {
            let hashes =
                Fingerprint::of_transaction(draft.asset).map(|it| it.key(derived.hash, key));
            let others = hashes.into_iter().filter(|hash| *hash != own.hash);
            write.keys.extend(others.map(|hash| IdempotencyKey { hash, ..own }));
        }
        // The earlier reading may be no valid transaction, and then no asset has it.
        if let Some(Ok(earlier)) = draft.earlier.as_ref().map(|it| self.sign_by(key, it, terms)) {
            for one in [&write.signed, &earlier.signed] {
                write.ids.extend(claimed_id(one).filter(|_| earlier.ids.is_empty()));
            }
            write.ids.extend(earlier.ids);
            write.keys.extend(earlier.keys);
        }
        Ok(write)
    }

    /// Without salt, only the signature tells equal rows apart.
    fn key_of_copy(key: &SigningKey, copy: u64) -> Option<SigningKey> {
        let entropy =
            Sha256::new().chain_update("cairn asset import").chain_update(copy.to_be_bytes());
        (copy > 0).then(|| key.with_entropy(entropy.finalize().into()))
    }

    /// The transaction of a row in clear, and without salt.
    pub(super) fn unsalted(
        &self,
        key: &SigningKey,
        draft: &Draft<'_>,
        terms: &RowTerms,
    ) -> Result<Vec<u8>, Failure> {
        let Draft { asset: Asset { row, data, .. }, shares, copy, .. } = draft;
        let again = Self::key_of_copy(key, *copy);
        let key = again.as_ref().unwrap_or(key);
        let made = terms.add_to(&self.metadata).and_then(|metadata| {
            let signed = build::create(data, &metadata, shares, key)?;
            if *copy == 0 || terms.plain.class.is_none() {
                return Ok(signed);
            }
            // The ledger commits a body with a class once, whatever its signature is.
            let distinct = IdempotencyKey::of_text(key.public(), &String::from_utf8_lossy(&signed));
            build::create(data, &distinct.add_to(&metadata), shares, key)
        });
        made.map_err(|why| Failure::general(format!("row {row}: {why}")))
    }

    fn shares(&self, asset: &Asset) -> Result<Vec<Share>, String> {
        let table = &self.arguments.table;
        let own = match (&table.amount_column, &asset.amount) {
            (None, _) => None,
            (Some(column), None) => return Err(format!("column {column:?} has no amount")),
            (_, Some(text)) => Some(shares_in(text, self.rules.decimals)?),
        };
        let shares = match (&table.owner_column, &asset.owner) {
            (None, _) => {
                let share = |it: &Share| Share {
                    amount: own.unwrap_or(it.amount),
                    condition: it.condition.clone(),
                };
                self.outputs.iter().map(share).collect()
            }
            (Some(column), None) => return Err(format!("column {column:?} has no owner")),
            (_, Some(text)) => match text.parse::<Recipient>() {
                Ok(Recipient { condition, amount: None, .. }) => {
                    vec![Share { amount: own.unwrap_or(self.amount), condition }]
                }
                Ok(_) => {
                    return Err(
                        "the owner has an amount: --amount-column names a column for it".to_owned()
                    );
                }
                Err(why) => return Err(format!("the owner is invalid: {why}")),
            },
        };
        if self.rules.has_one_share() && !matches!(shares[..], [Share { amount: 1, .. }]) {
            return Err(
                "an asset of this class has one output of the amount 1 (CLASS_SHARES)".to_owned()
            );
        }
        Ok(shares)
    }
}

/// The keys of a condition. Their order does not change the text.
pub(super) fn owners(condition: &Condition) -> String {
    match condition {
        Condition::Ed25519(key) => names::shown(key),
        Condition::Threshold { threshold, subconditions } => {
            let mut all: Vec<_> = subconditions.iter().map(owners).collect();
            all.sort_unstable();
            format!("{threshold} of ({})", all.join(", "))
        }
    }
}
