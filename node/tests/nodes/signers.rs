//! Replaced keys and an allowance in the register. They must hold through every fault, also after their blocks are
//! pruned.

use cairn_client::{Client, Error, ErrorCode, Sent, SigningKey, TransactionId, Wait};
use cairn_ledger::{
    condition::Condition,
    ids::ChainId,
    signers::{Allowance, AllowanceUse, Replacement},
    terms::Terms,
    transaction::{
        Operation,
        build::{self, Share},
    },
};

use crate::{
    clients::{key, until_known},
    register::{BUYER, EDITOR, OWNER},
    story::until,
};

const SPENDER: u8 = 9;

/// The shares that the spender may transfer.
const ALLOWED: u64 = 3;

/// The key that has replaced that of a person, and signs for it.
pub(crate) fn successor_of(person: u8) -> SigningKey {
    key(person + 100).signing_for(key(person).public())
}

#[derive(Clone, Copy)]
pub(crate) struct Signers {
    chain: ChainId,
    asset: TransactionId,
    allowance: TransactionId,
}

impl Signers {
    /// Replaces the keys of the owner and the editor. The spender gets an allowance for `asset`, and uses a part.
    pub(crate) fn open(client: &Client, chain: ChainId, asset: TransactionId) -> Self {
        for person in [OWNER, EDITOR] {
            let keys = [key(person), key(person + 100)];
            let replacement = Replacement::new(keys[0].public(), keys[1].public());
            state(client, &replacement.terms(chain), &keys);
        }
        let allowed = Allowance::new(asset, ALLOWED, 1 << 45, None);
        let terms = allowed.terms(chain, key(SPENDER).public());
        let signers =
            Self { chain, asset, allowance: state(client, &terms, &[successor_of(OWNER)]) };
        signers.spend(client, 0).expect("the spender transfers");
        signers
    }

    /// A node refuses the old key, and a spender who exceeds the allowance.
    pub(crate) fn check(self, client: &Client, name: &str) {
        let code = |outcome: Result<Sent, Error>| outcome.err().and_then(|it| it.code().cloned());
        let stolen = code(self.transfer(client, None, &key(OWNER)));
        assert_eq!(stolen, Some(ErrorCode::KeyReplaced), "a replaced key signs at {name}");
        let overspent = code(self.spend(client, 1));
        assert_eq!(
            overspent,
            Some(ErrorCode::AllowanceLimit),
            "an allowance is exceeded at {name}"
        );
    }

    /// The spender transfers two shares, after so many earlier uses.
    fn spend(self, client: &Client, uses: u32) -> Result<Sent, Error> {
        let total = 2 * u64::from(uses + 1);
        let used = AllowanceUse::after(self.allowance, key(SPENDER).public(), uses, total);
        self.transfer(client, Some(used), &key(SPENDER).signing_for(key(OWNER).public()))
    }

    /// Transfers two of the owner's shares to the buyer.
    fn transfer(
        self,
        client: &Client,
        used: Option<AllowanceUse>,
        signer: &SigningKey,
    ) -> Result<Sent, Error> {
        let owner = key(OWNER).public();
        let held = until(30, "the owner has shares", || {
            let all = client.unspent(&owner, Some(&self.asset)).collect::<Result<Vec<_>, _>>();
            all.map_err(|error| error.to_string())
        });
        let held =
            held.into_iter().max_by_key(|it| it.amount).expect("the owner keeps most shares");
        let terms =
            Terms { chain: Some(self.chain), allowance: used.map(Box::new), ..Terms::default() };
        let outputs = [Share::to(key(BUYER).public(), 2), Share::to(owner, held.amount - 2)];
        let metadata = terms.add_to("null").unwrap();
        let transfer =
            build::transfer(self.asset, &metadata, &[held.spend], &outputs, &[signer]).unwrap();
        until_known("a transfer is decided", || client.send(&transfer, Wait::Committed))
    }
}

fn state(client: &Client, terms: &Terms, keys: &[SigningKey]) -> TransactionId {
    let addresses = Vec::from_iter(keys.iter().map(SigningKey::public));
    let outputs = [Share { amount: 1, condition: Condition::all_of(&addresses) }];
    let metadata = terms.add_to("null").unwrap();
    let keys = Vec::from_iter(keys);
    let statement =
        build::create_asset(Operation::Create, "null", &metadata, &outputs, &keys).unwrap();
    until_known("a statement is made", || client.send(&statement, Wait::Committed)).unwrap().id
}
