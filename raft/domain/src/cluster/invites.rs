//! Invites with an expiry, for one machine or reusable. A used invite is kept until it expires, so
//! that a machine that missed the reply gets the same one again. It is kept for another day, so
//! that people can see its outcome.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::{signers, temporary};
use crate::cluster::{events, tables};
use crate::kernel::clock::Clock;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::{DueKind, Reuse, Role};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;

/// The state of an invite.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum InviteState {
    /// The invite can be used.
    #[n(0)]
    Open,
    /// As many machines as it admits have joined with it.
    #[n(1)]
    Used,
    /// The invite was withdrawn.
    #[n(2)]
    Withdrawn,
    /// Too many wrong secrets were tried.
    #[n(3)]
    Burned,
}

/// An invite.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Invite {
    /// The public part of its code.
    #[n(0)]
    pub id: String,
    /// SHA-256 of its secret.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub secret_hash: Vec<u8>,
    /// The role for the machine.
    #[n(2)]
    pub role: Role,
    /// The creation time, in milliseconds since 1970.
    #[n(3)]
    pub created_at: u64,
    /// The tick at which it expires.
    #[n(4)]
    pub expires_tick: u64,
    /// The time at which it expires; whichever comes first counts.
    #[n(5)]
    pub expires_at: u64,
    /// The node that created the invite.
    #[n(6)]
    pub by: NodeId,
    /// Its state.
    #[n(7)]
    pub state: InviteState,
    /// The node whose join used it up.
    #[n(8)]
    pub used_by: Option<NodeId>,
    /// Set if several machines may join with it.
    #[n(9)]
    pub reusable: Option<Reusable>,
    /// True if its machine gets the owner of the inviting one.
    #[cbor(n(10), with = "crate::protocol::omitted", has_nil)]
    pub shares_owner: bool,
    /// The generation of the cluster's authority at its creation. Releases up to 0.28 recorded
    /// none, so their invites count as being from the first.
    #[cbor(n(11), with = "crate::protocol::omitted", has_nil)]
    pub generation: u32,
}

/// The limits of a reusable invite, and its use so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Reusable {
    /// The limits that its creator chose.
    #[n(0)]
    pub limits: Reuse,
    /// The number of machines that have joined with it.
    #[n(1)]
    pub uses: u32,
}

impl Invite {
    /// Records a node's join, and closes the invite if it admits no further machine.
    pub(super) fn mark_used(&mut self, node: NodeId) {
        if let Some(Reusable { limits, uses }) = &mut self.reusable {
            *uses = uses.saturating_add(1);
            if limits.uses_max.is_none_or(|uses_max| *uses < uses_max) {
                return;
            }
        }
        self.state = InviteState::Used;
        self.used_by = Some(node);
    }

    /// Returns whether it has expired, by either clock.
    fn is_expired(&self, now: Clock) -> bool {
        now.tick >= self.expires_tick || now.at >= self.expires_at
    }

    /// Returns the timer of its expiry. The timer also moves the clock of an idle cluster, so that
    /// lists show that the invite has expired.
    fn expiry_timer(&self) -> Due {
        Due { due: self.expires_tick, kind: DueKind::Invite, id: self.id.clone(), generation: 1 }
    }

    /// Returns the timer that deletes the invite, a day after its expiry.
    fn deletion_timer(&self) -> Due {
        let due = self.expires_tick.saturating_add(limits::INVITE_KEPT_TICKS);
        Due { due, kind: DueKind::Invite, id: self.id.clone(), generation: 2 }
    }
}

/// Returns the two timers of an invite, one of which is set; for the invariants.
pub(crate) fn timers(invite: &Invite) -> [Due; 2] {
    [invite.expiry_timer(), invite.deletion_timer()]
}

/// Returns all invites in the order of their ids, including used ones and those that expired within
/// the last day.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn invites(state: &dyn Read) -> Result<Vec<Invite>, Fault> {
    let rows = tables::INVITES.rows(state, tables::INVITES.all(), Direction::Forward);
    rows.map(|row| Ok(row?.1)).collect()
}

/// Returns an invite.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn invite(state: &dyn Read, id: &str) -> Result<Option<Invite>, Fault> {
    tables::INVITES.get(state, id)
}

/// Returns the lowest generation of an authority under which an unexpired invite was created.
///
/// Closed invites count too, so that the holder of such a code is told the reason.
pub(super) fn oldest_generation(context: &Context<'_>) -> Result<Option<u32>, Fault> {
    let all = invites(context.state)?;
    let unexpired = all.iter().filter(|invite| !invite.is_expired(context.now));
    Ok(unexpired.map(|invite| invite.generation).min())
}

/// The fields of a new invite.
pub(crate) struct NewInvite<'a> {
    pub(crate) id: &'a str,
    pub(crate) secret_hash: &'a [u8],
    pub(crate) role: Role,
    pub(crate) ttl: u64,
}

pub(crate) fn open(
    context: &mut Context<'_>,
    wanted: &NewInvite<'_>,
    reuse: Option<Reuse>,
) -> Result<Reply, CommandError> {
    let NewInvite { id, secret_hash, role, ttl } = *wanted;
    let short = (1..=limits::INVITE_ID_BYTES_MAX).contains(&id.len());
    if !short || !id.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        let rule = "must have 1 to 32 characters of A-Z a-z 0-9";
        return Err(Rejection::invalid("invite", rule).into());
    }
    if secret_hash.len() != 32 {
        return Err(Rejection::invalid("secretHash", "must have 32 bytes").into());
    }
    if !(1..=limits::INVITE_TICKS_MAX).contains(&ttl) {
        let rule = "must be from one millisecond to 30 days";
        return Err(Rejection::invalid("ttl", rule).into());
    }
    if let Some(reuse) = reuse {
        temporary::check_limits(reuse)?;
    }
    temporary::check_may_invite(context)?;
    let others = invites(context.state)?;
    if others.iter().any(|other| other.id == id) {
        return Err(Rejection::conflict(format!(
            "invite {id}: already exists; create another invite code"
        ))
        .into());
    }
    if others.len() >= limits::INVITES_MAX {
        // Expired invites are only kept for people to see, so they make room for new ones.
        let ended = others.iter().filter(|other| other.is_expired(context.now));
        let Some(oldest) = ended.min_by_key(|other| other.expires_tick) else {
            let what = "invites: 64 exist, which is the limit; wait until old ones expire";
            return Err(Rejection::full(what).into());
        };
        forget(context.state, oldest)?;
    }
    let invite = Invite {
        id: id.into(),
        secret_hash: secret_hash.into(),
        role,
        created_at: context.now.at,
        expires_tick: context.now.tick.saturating_add(ttl),
        expires_at: context.now.at.saturating_add(ttl),
        by: context.node,
        state: InviteState::Open,
        used_by: None,
        reusable: reuse.map(|limits| Reusable { limits, uses: 0 }),
        shares_owner: false,
        generation: signers(context.state)?.generation,
    };
    tables::INVITES.put(context.state, id, &invite)?;
    context.arm(&invite.expiry_timer())?;
    events::record(context, "invite.open", Some(id.into()), None)?;
    context.events.push(Event::Members { node: NodeId(0) });
    Ok(Reply::Done)
}

pub(crate) fn withdraw(context: &mut Context<'_>, id: &str) -> Result<Reply, CommandError> {
    close(context, id, InviteState::Withdrawn)
}

pub(crate) fn burn(context: &mut Context<'_>, id: &str) -> Result<Reply, CommandError> {
    close(context, id, InviteState::Burned)
}

/// Closes an open invite before it expires. It is kept until expiry, so that the holder of the code
/// is told the reason.
fn close(context: &mut Context<'_>, id: &str, to: InviteState) -> Result<Reply, CommandError> {
    let mut invite = existing(context.state, id)?;
    if invite.state != InviteState::Open {
        return Err(state_refusal(&invite));
    }
    if invite.is_expired(context.now) {
        return Err(expired_refusal(&invite));
    }
    invite.state = to;
    tables::INVITES.put(context.state, id, &invite)?;
    let action = if to == InviteState::Burned { "invite.burn" } else { "invite.withdraw" };
    events::record(context, action, Some(id.into()), None)?;
    context.events.push(Event::Members { node: NodeId(0) });
    Ok(Reply::Done)
}

/// Withdraws the open invites of a node that is removed, so that it cannot invite itself back.
pub(crate) fn withdraw_all(state: &mut dyn Store, node: NodeId) -> Result<(), Fault> {
    for mut invite in invites(state)? {
        if invite.by == node && invite.state == InviteState::Open {
            invite.state = InviteState::Withdrawn;
            tables::INVITES.put(state, &invite.id, &invite)?;
        }
    }
    Ok(())
}

/// Returns an invite that a machine may use: open, or used but not expired.
pub(super) fn usable(context: &Context<'_>, id: &str) -> Result<Invite, CommandError> {
    let invite = existing(context.state, id)?;
    if invite.is_expired(context.now) {
        return Err(expired_refusal(&invite));
    }
    match invite.state {
        InviteState::Open | InviteState::Used => Ok(invite),
        InviteState::Withdrawn | InviteState::Burned => Err(state_refusal(&invite)),
    }
}

/// Marks an invite as one for a machine of the same person.
pub(crate) fn share_owner(context: &mut Context<'_>, id: &str) -> Result<Reply, CommandError> {
    let invite = existing(context.state, id)?;
    if invite.by != context.node {
        return Err(Rejection::forbidden("invite: was created on another machine").into());
    }
    tables::INVITES.put(context.state, id, &Invite { shares_owner: true, ..invite })?;
    Ok(Reply::Done)
}

fn existing(state: &dyn Read, id: &str) -> Result<Invite, CommandError> {
    match invite(state, id)? {
        Some(invite) => Ok(invite),
        None => Err(Rejection::not_found(EntityKind::Invite, id).into()),
    }
}

/// Returns the refusal of a used invite.
pub(super) fn used(invite: &Invite) -> CommandError {
    state_refusal(invite)
}

fn expired_refusal(invite: &Invite) -> CommandError {
    Rejection::conflict(format!("invite {}: has expired; ask for a new one", invite.id)).into()
}

fn state_refusal(invite: &Invite) -> CommandError {
    if invite.state == InviteState::Used
        && let Some(limit) = invite.reusable.and_then(|it| it.limits.uses_max)
    {
        let id = &invite.id;
        let text =
            format!("invite {id}: has reached its limit (--uses {limit}); ask for a new one");
        return Rejection::conflict(text).into();
    }
    let why = match invite.state {
        InviteState::Open => "is open",
        InviteState::Used => "was used",
        InviteState::Withdrawn => "was revoked",
        InviteState::Burned => "was disabled after too many wrong codes",
    };
    Rejection::conflict(format!("invite {}: {why}; ask for a new one", invite.id)).into()
}

/// Deletes an invite, whichever of its timers is set.
fn forget(state: &mut dyn Store, invite: &Invite) -> Result<(), Fault> {
    for timer in timers(invite) {
        due::disarm(state, &timer)?;
    }
    tables::INVITES.delete(state, &invite.id)
}

/// Handles the expiry of an invite, and its deletion a day later.
pub(crate) fn expire_invite(context: &mut Context<'_>, fired: &Due) -> Result<Reply, CommandError> {
    let Some(invite) = invite(context.state, &fired.id)? else {
        return Ok(Reply::Fired { changed: 0 });
    };
    if *fired == invite.expiry_timer() {
        context.arm(&invite.deletion_timer())?;
    } else {
        forget(context.state, &invite)?;
    }
    context.events.push(Event::Members { node: NodeId(0) });
    Ok(Reply::Fired { changed: 1 })
}
