//! Opens the connections of an epoch.

use std::{path::Path, sync::Arc};

use cairn_base::{clock, exit::Failure};
use cairn_chain::{role::Role, runtime::guest_contacts};
use cairn_history::History;
use cairn_keys as keys;
use cairn_keys::member::MemberKey;
use cairn_ledger::{federation::Member, genesis::Genesis, planted, validator_set::ValidatorSet};
use cairn_mesh::{ConsensusKeys, Contact, Mesh, MeshConfig, Peer};
use tokio::{net::TcpListener, task::block_in_place};

use super::Node;
use crate::{
    config::Config,
    start::{
        founding::may_have_changed,
        listeners::{clone_listener, missing_address},
    },
};

/// The members that this one connects to.
pub(crate) struct Peers {
    contacts: Vec<Contact>,
    /// The address of this member among them.
    pub(super) me: Peer,
    /// Its role before the signing state is opened.
    pub(crate) role: Role,
}

impl Peers {
    /// A peer's elected address is tried first, then its configured address. The configured address is needed after
    /// a restore on other machines, when there is no quorum to elect new addresses.
    ///
    /// # Errors
    /// When a validator's address is not known, and no block can set it.
    pub(crate) fn of(
        config: &Config,
        genesis: &Genesis,
        history: &History,
        own: &MemberKey,
    ) -> Result<Self, Failure> {
        let tip = history.tip();
        let record = tip.record();
        let is_elected = |it: Member| it.validator.name == config.name && !it.address.is_empty();
        let contact = |Member { validator, address }| {
            let configured = config.peers.get(&validator.name).cloned().unwrap_or_default();
            if planted!(ElectedAddressOnly)
                && (!address.is_empty() || record.members().any(is_elected))
            {
                return Contact::new(validator, address);
            }
            Contact::new(validator, address).with_address(configured)
        };
        let mut contacts: Vec<_> = record.members().map(contact).collect();
        for missing in contacts.iter().filter(|it| it.addresses.is_empty()) {
            if !may_have_changed(config, genesis) && missing.member_key != own.public() {
                return Err(missing_address(&missing.name));
            }
        }
        contacts.extend(record.left().cloned().map(contact));
        let me = contacts.iter().position(|it| it.member_key == own.public());
        if me.is_none() {
            let name = config.name.clone();
            let member_key = own.public();
            contacts.push(Contact { name, member_key, addresses: Vec::new() });
        }
        let index = me.unwrap_or(contacts.len() - 1);
        let index = Peer::try_from(index).expect("a chain has at most 128 validators");
        Ok(Self { contacts, me: index, role: Role::for_member(record, &own.public()) })
    }
}

/// The part of the mesh that outlives an epoch.
pub(super) struct MeshOpener {
    listener: TcpListener,
    /// Random for each start of the process.
    incarnation: u64,
}

impl MeshOpener {
    pub(super) fn new(listener: TcpListener) -> Self {
        Self { listener, incarnation: u64::from_be_bytes(clock::random()) }
    }

    /// Connects nothing before it is started.
    pub(super) fn open(&self, node: &Node, peers: Peers, history: &History) -> Arc<Mesh> {
        let is_guest = match peers.role {
            Role::Voter(..) | Role::WithoutJournal(_) | Role::WithoutKey(_) | Role::Removed => {
                false
            }
            Role::Guest => true,
        };
        let mesh = Mesh::new(MeshConfig {
            chain: node.genesis.chain(),
            peers: peers.contacts,
            me: peers.me,
            is_guest,
            has_fixed_indexes: !history.rules().changes_validators() && !is_guest,
            excludes_released: node.genesis.without_later_protocol().is_some(),
            member_key: node.credential.clone(),
            incarnation: self.incarnation,
        });
        mesh.set_guests(guest_contacts(&history.tip()));
        // Each of them may be on a branch that the recovery has abandoned.
        let recovered = history.recoveries().iter().flat_map(|at| history.at(*at).validators());
        mesh.allow_inquiries(recovered.map(|it| it.member_key).collect());
        mesh
    }

    /// Lets a mesh dial its peers and accept connections.
    pub(super) fn start(&self, mesh: &Arc<Mesh>) -> Result<(), Failure> {
        mesh.start(clone_listener(&self.listener)?);
        Ok(())
    }
}

/// Lets a mesh prove the consensus key on the volume, and check those of the validators.
pub(super) fn set_consensus_keys(
    mesh: &Mesh,
    data: &Path,
    set: &ValidatorSet,
) -> Result<(), Failure> {
    let own = block_in_place(|| keys::read(&data.join("consensus.key")))?;
    let registered = set.validators().iter().map(|it| it.consensus_key).collect();
    mesh.set_consensus_keys(ConsensusKeys { own, registered });
    Ok(())
}
