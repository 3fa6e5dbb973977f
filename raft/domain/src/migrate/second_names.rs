//! The people that a person's own machines left behind before version 25.
//!
//! Such a machine first claimed an owner by its login name, and then took the owner of its inviter.
//! The first name stayed as a person whose messages nobody read.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::cluster::{self, Member, owners};
use crate::conversation::conversations::tables::CALLERS;
use crate::conversation::conversations::{self, CallerRow, caller_row};
use crate::conversation::{mail, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::Role;
use crate::work::audit;

/// The person of the image of `compose.yaml`, whose login name is no person's.
const IMAGE_PERSON: &str = "person:nexus";

/// The time after its admission in which a machine that joined with `--mine` changed its owner.
const JOIN_MILLIS: u64 = 10 * 60 * 1000;

/// Makes the names that the acting machine has left behind second names of its owner.
pub(super) fn merge_all(context: &mut Context<'_>) -> Result<(), CommandError> {
    let member = cluster::existing(context.state, context.node)?;
    let Some(inviter) = member.invited_by else { return Ok(()) };
    let Some(owner) = cluster::owner_of(context.state, inviter)? else { return Ok(()) };

    // The nodes of one compose file never changed their owner.
    let own_name = format!("{IMAGE_PERSON}-{}", member.name.to_ascii_lowercase());
    let is_compose_node = owner == IMAGE_PERSON && member.role == Role::Voter;
    if is_compose_node && member.owner.as_ref() == Some(&own_name) {
        owners::assign(context, member, &owner)?;
        return merge(context, &own_name);
    }

    if member.owner == Some(owner) {
        for person in first_names(context.state, &member)? {
            merge(context, &person)?;
        }
    }
    Ok(())
}

/// Returns the people who appeared between a machine's admission and a change of its owner that
/// followed at once.
fn first_names(state: &dyn Read, member: &Member) -> Result<Vec<String>, Fault> {
    let joining = member.joined_at..=member.joined_at.saturating_add(JOIN_MILLIS);
    let change = audit::entries(state)?.into_iter().find(|record| {
        let is_own = record.node == member.id && record.subject == record.machine;
        record.action == "owner" && is_own && joining.contains(&record.at)
    });
    let Some(change) = change else { return Ok(Vec::new()) };

    let mut names = Vec::new();
    for row in CALLERS.rows(state, CALLERS.text_prefix_range(people::PERSON), Direction::Forward) {
        let (id, person) = row?;
        if (member.joined_at..=change.at).contains(&person.registered_at) {
            names.push(id);
        }
    }
    Ok(names)
}

/// Makes a person a second name of the acting machine's owner, who gets its unread messages. A
/// person who owns a machine or belongs to another one stays.
pub(super) fn merge(context: &mut Context<'_>, person: &str) -> Result<(), CommandError> {
    let state: &dyn Read = &*context.state;
    let is_owner = cluster::members(state)?.iter().any(|it| it.owner.as_deref() == Some(person));
    if is_owner || !people::is_person(person) {
        return Ok(());
    }
    if people::own_machine(state, person)? != Some(context.node) {
        return Ok(());
    }

    let alias = caller_row(state, person)?.filter(|row| row.alias_of.is_none());
    let owner = cluster::owner_of(state, context.node)?.unwrap_or_default();
    let Some((alias, owner)) = alias.zip(caller_row(state, &owner)?) else { return Ok(()) };

    let hidden = CallerRow { alias_of: Some(owner.id.clone()), ..alias.clone() };
    conversations::save(context.state, Some(&alias), &hidden)?;
    conversations::set_offline(context, &[hidden])?;
    mail::forward_unread(context, &alias, &owner)?;
    Ok(audit::record(context, "alias", &alias.name, &owner.name)?)
}
