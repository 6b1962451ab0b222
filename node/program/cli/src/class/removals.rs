//! Checks what `cairn class update` removes from a list. A mistyped key must not look like a dismissal, and a repeated
//! command must succeed.

use cairn_base::exit::Failure;
use cairn_client::{Client, PublicKey};

use super::{Definition, Update};
use crate::{
    console::print::harmless,
    context::{client::failure, names},
};

/// Fails for a key or a sealed field that no version of the class has had.
pub(super) fn check(
    arguments: &Update,
    current: &Definition,
    client: &Client,
) -> Result<(), Failure> {
    let Update { remove_issuer, remove_editor, version, .. } = arguments;
    let name = &current.class.name;
    let never = |what: String| {
        Failure::general(format!(
            "{what}: cairn class show {name} prints the class; nothing was changed"
        ))
    };
    for (keys, role) in [(remove_issuer, "issuer"), (remove_editor, "editor")] {
        for key in keys {
            // One command may remove a key from both lists without knowing which has it.
            let has = |it: &Definition| {
                remove_issuer.contains(key) && it.class.issuers.contains(key)
                    || remove_editor.contains(key) && is_editor(it, key)
            };
            let shown = names::shown(key);
            if has(current) {
                continue;
            }
            if has_had(client, current, has)? {
                note!(
                    "{shown} is no {role} of version {}: it was removed before",
                    current.class.version
                );
                continue;
            }
            let issuers_edit = current.rules.editors.as_ref().is_some_and(|it| it.issuers);
            return Err(never(if issuers_edit && current.class.issuers.contains(key) {
                format!("{shown} edits because it is an issuer, until --remove-issuer names it")
            } else {
                format!("{shown} is no {role}, and never was one")
            }));
        }
    }
    for field in &version.privacy.no_seal {
        let has = |it: &Definition| {
            let mut without = it.class.clone();
            without.unseal(field);
            without.sealed.len() < it.class.sealed.len()
        };
        if !has(current) && !has_had(client, current, has)? {
            return Err(never(format!("`{}` is not sealed, and never was", harmless(field))));
        }
    }
    Ok(())
}

/// Whether the list of editors has a key.
pub(super) fn is_editor(definition: &Definition, key: &PublicKey) -> bool {
    definition.rules.editors.as_ref().is_some_and(|it| it.keys.contains(key))
}

/// Whether an earlier version passes a test.
fn has_had(
    client: &Client,
    current: &Definition,
    has: impl Fn(&Definition) -> bool,
) -> Result<bool, Failure> {
    let name = &current.class.name;
    for version in (1..current.class.version).rev() {
        let (class, _) = client.registered_class(name, Some(version)).map_err(failure)?;
        let rules = client.register_rules(name, version).map_err(failure)?;
        if has(&Definition { class, rules }) {
            return Ok(true);
        }
    }
    Ok(false)
}
