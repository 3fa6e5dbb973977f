//! The trust and the places in lists of approvers that follow a person to their new name.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;

use nexus_ids::NodeId;

use super::trust::{GUESTS, change_people};
use crate::kernel::context::Context;
use crate::kernel::store::{Fault, Store};
use crate::work::repos;

/// Follows the rename of a person, whose only machine `node` has its new owner already.
pub(crate) fn rename_person(
    context: &mut Context<'_>,
    node: NodeId,
    old: &str,
    new: &str,
) -> Result<(), Fault> {
    rename_in_trust(context.state, old, new)?;

    for mut repo in repos::all(context.state)? {
        let mut has_changed = false;
        let in_force = repo.target.as_mut().map(|target| &mut target.settings);
        let proposed = repo.proposed.as_mut().map(|proposed| &mut proposed.wanted.settings);
        for settings in in_force.into_iter().chain(proposed) {
            for approver in settings.approvers.iter_mut().flatten() {
                if approver.person == old && approver.node.is_none_or(|it| it == node) {
                    approver.person = new.into();
                    has_changed = true;
                }
            }
        }
        if has_changed {
            repos::save(context, &repo)?;
        }
    }
    Ok(())
}

/// Moves the person's own "always", and that of others for the person and their guests.
fn rename_in_trust(state: &mut dyn Store, old: &str, new: &str) -> Result<(), Fault> {
    change_people(state, |all| {
        let own: BTreeSet<String> = all.remove(old).unwrap_or_default();
        all.insert(new.into(), own);

        for trusted in all.values_mut() {
            for suffix in ["", GUESTS] {
                if trusted.remove(&format!("{old}{suffix}")) {
                    trusted.insert(format!("{new}{suffix}"));
                }
            }
        }
    })
}
