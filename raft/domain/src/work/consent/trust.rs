//! Trust: a lasting consent to everything that another person, or one machine, chooses.
//!
//! The machines of one person trust each other, and share their choices. A denial names a machine,
//! which may have been stolen. A temporary machine follows its inviter's choices, and its results
//! count as the inviter's. Anybody with the code can start one, so unless it shares the inviter's
//! owner, it is a *guest*, whose instructions need consent.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{CallerId as _, NodeId};

use super::{reroute, settings};
use crate::cluster::tables::MEMBERS;
use crate::cluster::{self, Member};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read, Store};
use crate::protocol::command::AgentCommand;
use crate::protocol::command::agents::Grantee;
use crate::protocol::limits::consent::DEPARTURES_MAX;
use crate::protocol::rejection::Rejection;
use crate::work::consent::tables::{TRUST, TRUSTED_PEOPLE};
use crate::work::{agents, audit};

/// The suffix of a person's id that names all their guests among the trusted people.
pub(super) const GUESTS: &str = "/temporary";

/// The stored choices of one machine's owner.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Choices {
    /// True if all permanent machines are trusted, unless they are denied.
    #[n(0)]
    trusts_all: bool,
    /// The machines that are always trusted. These can include former members.
    #[n(1)]
    pub(crate) trusted: BTreeSet<NodeId>,
    /// The denied machines. A denial overrides any trust in their owners.
    #[n(2)]
    pub(crate) denied: BTreeSet<NodeId>,
    /// The log index of each machine's last denial, which ended all earlier consents.
    #[n(3)]
    pub(crate) withdrawn: BTreeMap<NodeId, u64>,
    /// Set instead of the fields above once a temporary machine has expired or left.
    #[n(4)]
    pub(crate) departure: Option<Departure>,
    /// The machines that are denied again when their temporary grant expires.
    #[cbor(n(5), with = "crate::protocol::omitted", has_nil)]
    suspended_denials: BTreeSet<NodeId>,
}

/// The trust in a temporary machine when it expired or left. It stays in force for that machine's
/// unfinished work, because no owner has withdrawn it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Departure {
    /// The log index of the departure.
    #[n(0)]
    index: u64,
    #[n(1)]
    invited_by: Option<NodeId>,
    #[n(2)]
    trusted_by: BTreeSet<NodeId>,
    /// The machines that had denied it at some time, and did not trust it.
    #[n(3)]
    denied_by: BTreeSet<NodeId>,
    /// True if it had the owner of its inviter.
    #[cbor(n(4), with = "crate::protocol::omitted", has_nil)]
    shares_owner: bool,
}

/// The trust between all machines, read once for many decisions.
#[derive(Default)]
pub(crate) struct Trust {
    members: BTreeMap<NodeId, Member>,
    choices: BTreeMap<NodeId, Choices>,
    people: BTreeMap<String, BTreeSet<String>>,
    /// The grantees that have `steer` on each machine.
    steering: BTreeMap<NodeId, Vec<Grantee>>,
}

impl Trust {
    pub(crate) fn load(state: &dyn Read) -> Result<Self, Fault> {
        let choices = TRUST.get(state, ())?.unwrap_or_default();
        let people = TRUSTED_PEOPLE.get(state, ())?.unwrap_or_default();
        let mut trust = Self { choices, people, ..Self::default() };
        for member in cluster::members(state)? {
            trust.steering.insert(member.id, agents::steering_grantees(state, member.id)?);
            trust.members.insert(member.id, member);
        }
        Ok(trust)
    }

    pub(crate) fn trusts(&self, machine: NodeId, other: NodeId) -> bool {
        if machine == other {
            return true;
        }
        if self.has_denied(machine, other) {
            return false;
        }
        self.has_chosen(machine, other)
            || self.principal(machine).is_some_and(|own| self.has_chosen(own, other))
            || self.trusts_owner(machine, other)
    }

    /// Returns whether a machine accepts the checkpoints, results and merges of another one.
    pub(super) fn accepts_results(&self, machine: NodeId, other: NodeId) -> bool {
        let is_denied = self.has_denied(machine, other)
            || self.principal(machine).is_some_and(|own| self.is_denied_by_owner(own, other));
        self.trusts(machine, other)
            || (!is_denied && self.principal(other).is_some_and(|it| self.trusts(machine, it)))
    }

    /// Returns whether a machine trusts another one by name, by `--all`, or by granting `steer`.
    fn has_chosen(&self, machine: NodeId, other: NodeId) -> bool {
        let is_named = self.choices.get(&machine).is_some_and(|it| {
            it.trusted.contains(&other) || (it.trusts_all && self.is_permanent(other))
        });
        let mut grantees = self.steering.get(&machine).into_iter().flatten();
        let has_steer = self.is_member(other) && grantees.any(|who| who.includes(other, None));
        let was_trusted = self.departure(other).is_some_and(|it| it.trusted_by.contains(&machine));
        (is_named || has_steer || was_trusted) && !self.has_denied(machine, other)
    }

    /// Returns whether `other` belongs to a machine's owner, or to a person whom that owner trusts.
    fn trusts_owner(&self, machine: NodeId, other: NodeId) -> bool {
        let Some((own, theirs)) = self.principal(machine).zip(self.principal(other)) else {
            return false;
        };
        let trusted = self.person(own).and_then(|person| self.people.get(person));
        let is_trusted = trusted.zip(self.party(other)).is_some_and(|(all, it)| all.contains(&it));
        let is_peer = !self.is_guest(other) || self.is_guest(machine);
        (is_trusted || (is_peer && self.is_same_person(own, theirs)))
            && !self.is_denied_by_owner(own, other)
            && !self.is_denied_by_owner(own, theirs)
    }

    /// Returns the permanent member that is responsible for a machine: itself, or its inviter.
    pub(crate) fn principal(&self, node: NodeId) -> Option<NodeId> {
        Some(self.inviter_of_temporary(node).unwrap_or(node)).filter(|it| self.is_permanent(*it))
    }

    /// Returns the id of the person to whom a machine belongs.
    pub(crate) fn person(&self, node: NodeId) -> Option<&str> {
        self.members.get(&self.principal(node)?)?.owner.as_deref()
    }

    fn is_guest(&self, node: NodeId) -> bool {
        let Some(member) = self.members.get(&node) else {
            return self.departure(node).is_some_and(|it| !it.shares_owner);
        };
        let shares_owner = member.owner.as_deref().is_some_and(|it| self.person(node) == Some(it));
        member.temporary.is_some() && !shares_owner
    }

    /// Returns the id that "always" trusts for a machine: its person, or that person's guests.
    fn party(&self, node: NodeId) -> Option<String> {
        let suffix = if self.is_guest(node) { GUESTS } else { "" };
        self.person(node).map(|person| format!("{person}{suffix}"))
    }

    /// Returns the name of a machine's person, such as `anna`, or `anna/temporary` for a guest.
    pub(crate) fn person_name(&self, node: NodeId) -> Option<String> {
        self.party(node)?.caller_kind().person().map(String::from)
    }

    pub(crate) fn is_same_person(&self, one: NodeId, other: NodeId) -> bool {
        let is_same = self.principal(one).is_some_and(|it| self.principal(other) == Some(it));
        is_same || self.person(one).is_some_and(|it| self.person(other) == Some(it))
    }

    fn machines_of(&self, person: &str) -> Vec<NodeId> {
        self.members.keys().copied().filter(|it| self.person(*it) == Some(person)).collect()
    }

    /// Returns whether the owner of `own` has denied a machine, so that the owner's later machines
    /// do not trust it either. The choices of a machine that `own` has denied do not count.
    fn is_denied_by_owner(&self, own: NodeId, other: NodeId) -> bool {
        self.has_denied(own, other)
            || self.choices.iter().any(|(&denier, choices)| {
                choices.denied.contains(&other)
                    && self.is_permanent(denier)
                    && self.is_same_person(denier, own)
                    && !self.has_denied(own, denier)
            })
    }

    fn departure(&self, node: NodeId) -> Option<&Departure> {
        self.choices.get(&node)?.departure.as_ref()
    }

    pub(super) fn inviter_of_temporary(&self, node: NodeId) -> Option<NodeId> {
        match self.members.get(&node) {
            Some(member) => {
                if member.temporary.is_some() {
                    member.invited_by
                } else {
                    None
                }
            }
            None => self.departure(node)?.invited_by,
        }
    }

    /// Returns whether an answer on `other` counts for `machine`. A temporary machine answers only
    /// for itself.
    pub(super) fn answers_for(&self, other: NodeId, machine: NodeId) -> bool {
        other == machine
            || (self.is_permanent(other)
                && self.is_same_person(other, machine)
                && !self.has_denied(machine, other)
                && self.principal(machine).is_some_and(|own| !self.is_denied_by_owner(own, other)))
    }

    /// Returns a machine's owner, if the machine may choose for all of that person's machines.
    fn speaks_for(&self, machine: NodeId) -> Option<&str> {
        let person = self.person(machine)?;
        let mut own = self.machines_of(person);
        own.retain(|it| self.is_permanent(*it));
        let is_denied = own.iter().any(|it| self.has_denied(*it, machine));
        (self.is_permanent(machine) && !is_denied).then_some(person)
    }

    /// Returns the machines for which an answer on `machine` counts, including itself.
    pub(super) fn represented_by(&self, machine: NodeId) -> Vec<NodeId> {
        self.members.keys().copied().filter(|it| self.answers_for(machine, *it)).collect()
    }

    pub(crate) fn has_denied(&self, machine: NodeId, other: NodeId) -> bool {
        self.choices.get(&machine).is_some_and(|it| it.denied.contains(&other))
            || self.departure(other).is_some_and(|it| it.denied_by.contains(&machine))
    }

    /// Returns whether `other` has left in a way that ends the earlier consents of `machine`.
    pub(super) fn is_removed(&self, machine: NodeId, other: NodeId) -> bool {
        !self.is_member(other)
            && (self.departure(other).is_none() || self.has_denied(machine, other))
    }

    /// Returns the log index at which `machine` last denied `other`, or 0.
    pub(super) fn withdrawn_at(&self, machine: NodeId, other: NodeId) -> u64 {
        self.choices.get(&machine).and_then(|it| it.withdrawn.get(&other)).copied().unwrap_or(0)
    }

    pub(super) fn is_member(&self, node: NodeId) -> bool {
        self.members.contains_key(&node)
    }

    pub(crate) fn is_permanent(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.temporary.is_none())
    }
}

/// The trust of one machine in the others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// True if it trusts all permanent machines that it has not denied.
    pub trusts_all: bool,
    /// The other members that it trusts, for any reason.
    pub trusted: Vec<NodeId>,
    /// The members that it has denied.
    pub denied: Vec<NodeId>,
    /// The ids of the people to whom its owner always consents.
    pub people: Vec<String>,
}

/// Returns whether `machine` trusts `other`.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn trusts(state: &dyn Read, machine: NodeId, other: NodeId) -> Result<bool, Fault> {
    Ok(machine == other || Trust::load(state)?.trusts(machine, other))
}

/// Returns whether `other` may administer `machine`. "Always" for a person covers only their work.
pub(crate) fn may_administer(
    state: &dyn Read,
    machine: NodeId,
    other: NodeId,
) -> Result<bool, Fault> {
    Ok(Trust { people: BTreeMap::new(), ..Trust::load(state)? }.trusts(machine, other))
}

/// Returns whether `other` shows and answers the requests of `machine`.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn answers_for(state: &dyn Read, other: NodeId, machine: NodeId) -> Result<bool, Fault> {
    Ok(Trust::load(state)?.answers_for(other, machine))
}

/// Returns the machines that a machine trusts or has denied.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn standing(state: &dyn Read, machine: NodeId) -> Result<Standing, Fault> {
    let trust = Trust::load(state)?;
    let others = || trust.members.keys().copied().filter(move |other| *other != machine);
    let people = trust.person(machine).and_then(|person| trust.people.get(person));
    Ok(Standing {
        people: people.into_iter().flatten().cloned().collect(),
        trusts_all: trust.choices.get(&machine).is_some_and(|it| it.trusts_all),
        trusted: others().filter(|other| trust.trusts(machine, *other)).collect(),
        denied: others().filter(|other| trust.has_denied(machine, *other)).collect(),
    })
}

/// Edits the choices of all machines. Writes nothing if they stay the same.
fn change_all(
    state: &mut dyn Store,
    edit: impl FnOnce(&mut BTreeMap<NodeId, Choices>),
) -> Result<(), Fault> {
    let before = TRUST.get(state, ())?.unwrap_or_default();
    let mut after = before.clone();
    edit(&mut after);
    after.retain(|_, choices| *choices != Choices::default());
    if after == before { Ok(()) } else { TRUST.put(state, (), &after) }
}

/// Edits the choices of the proposing machine.
fn change(context: &mut Context<'_>, edit: impl FnOnce(&mut Choices)) -> Result<(), Fault> {
    let machine = context.node;
    change_all(context.state, |all| edit(all.entry(machine).or_default()))
}

/// Edits the people whom each person trusts, and drops the names that own no member any more.
pub(super) fn change_people(
    state: &mut dyn Store,
    edit: impl FnOnce(&mut BTreeMap<String, BTreeSet<String>>),
) -> Result<(), Fault> {
    let members = cluster::members(state)?.into_iter().filter(|it| it.temporary.is_none());
    let owners: BTreeSet<String> = members.filter_map(|it| it.owner).collect();
    let before = TRUSTED_PEOPLE.get(state, ())?.unwrap_or_default();
    let mut after = before.clone();
    edit(&mut after);
    after.retain(|person, trusted| {
        trusted.retain(|it| it != person && owners.contains(it.trim_end_matches(GUESTS)));
        owners.contains(person) && !trusted.is_empty()
    });
    if after == before { Ok(()) } else { TRUSTED_PEOPLE.put(state, (), &after) }
}

/// Makes each of `machines` end its denial of `others`, and trust those that are `named`.
fn extend(
    state: &mut dyn Store,
    machines: &[NodeId],
    others: &[NodeId],
    named: &[NodeId],
) -> Result<(), Fault> {
    change_all(state, |all| {
        for machine in machines {
            let choices = all.entry(*machine).or_default();
            choices.trusted.extend(named.iter().filter(|other| *other != machine));
            choices.denied.retain(|other| !others.contains(other));
            choices.suspended_denials.retain(|other| !others.contains(other));
        }
        for other in others {
            if let Some(departure) = all.get_mut(other).and_then(|it| it.departure.as_mut()) {
                departure.denied_by.retain(|machine| !machines.contains(machine));
            }
        }
    })
}

/// Makes the proposing machine's owner trust the people behind some machines. A machine without an
/// owner, such as a removed one, is trusted by itself.
pub(super) fn always(context: &mut Context<'_>, others: &[NodeId]) -> Result<(), Fault> {
    let trust = Trust::load(context.state)?;
    let mut named = others.to_vec();
    // An old answer trusted machines, which later entries may rely on to purge or remove.
    if !context.shares_names
        && let Some(own) = trust.speaks_for(context.node)
    {
        let people = others.iter().filter_map(|it| trust.party(*it));
        change_people(context.state, |all| all.entry(own.into()).or_default().extend(people))?;
        // The denial of an inviter would still exclude its temporary machine.
        let is_excluded = |it: NodeId| !others.contains(&it) && trust.has_denied(context.node, it);
        named.retain(|it| {
            trust.person(*it).is_none() || trust.principal(*it).is_some_and(is_excluded)
        });
    }
    extend(context.state, &trust.represented_by(context.node), others, &named)
}

/// Makes the proposing machine's owner trust a person.
pub(super) fn add_person(
    context: &mut Context<'_>,
    person: &str,
    by: &str,
) -> Result<(), CommandError> {
    let trust = Trust::load(context.state)?;
    let mut machines = trust.machines_of(person);
    machines.retain(|it| !trust.is_guest(*it));
    if machines.is_empty() {
        return Err(Rejection::invalid("person", "must own a permanent machine").into());
    }
    always(context, &machines)?;
    let name = person.caller_kind().person().unwrap_or(person);
    Ok(audit::record_by(context, by, "consent.always", name, "")?)
}

/// Makes the present machines of the proposing one's owner trust a machine, or all permanent ones.
pub(super) fn add(
    context: &mut Context<'_>,
    other: Option<NodeId>,
    by: &str,
) -> Result<(), CommandError> {
    let name = if let Some(other) = other {
        let member = cluster::existing(context.state, other)?;
        let own = Trust::load(context.state)?.represented_by(context.node);
        extend(context.state, &own, &[other], &[other])?;
        member.name
    } else {
        set_trusts_all(context, true)?;
        "all permanent machines".into()
    };
    Ok(audit::record_by(context, by, "consent.always", &name, "")?)
}

fn set_trusts_all(context: &mut Context<'_>, trusts_all: bool) -> Result<(), Fault> {
    let own = Trust::load(context.state)?.represented_by(context.node);
    change_all(context.state, |all| {
        for machine in own {
            all.entry(machine).or_default().trusts_all = trusts_all;
        }
    })
}

/// Applies the effect that a successful grant or denial has on consent.
pub(crate) fn on_grant(context: &mut Context<'_>, command: &AgentCommand) -> Result<(), Fault> {
    let (AgentCommand::Allow { who, .. }
    | AgentCommand::Permit { who, .. }
    | AgentCommand::AllowFor { who, .. }
    | AgentCommand::Deny { who }) = command
    else {
        return Ok(());
    };
    match (who, matches!(command, AgentCommand::Deny { .. })) {
        (Grantee::Member(other), true) => deny(context, *other)?,
        (Grantee::Member(other), false) => lift_denial(context, *other, command)?,
        (Grantee::Everybody, true) => set_trusts_all(context, false)?,
        (Grantee::Everybody, false) => {}
        (Grantee::Person(person), true) => return end_trust_in(context, person),
        (Grantee::Person(_), false) | (Grantee::PersonAt(..), _) => return Ok(()),
    }
    settings::accept_trusted(context)?;
    reroute(context)
}

/// Ends the "always" of the proposing machine's owner for a person, and for their guests.
fn end_trust_in(context: &mut Context<'_>, person: &str) -> Result<(), Fault> {
    let trust = Trust::load(context.state)?;
    let Some(own) = trust.person(context.node) else { return Ok(()) };
    let is_ended = |it: &String| it == person || it.strip_suffix(GUESTS) == Some(person);
    let has_trust = trust.people.get(own).is_some_and(|all| all.iter().any(is_ended));
    if !has_trust || !trust.is_permanent(context.node) {
        return Ok(());
    }
    change_people(context.state, |all| {
        all.entry(own.into()).or_default().retain(|it| !is_ended(it));
    })?;
    reroute(context)
}

/// Lifts the proposing machine's denial of `other` for as long as a new grant lasts.
fn lift_denial(
    context: &mut Context<'_>,
    other: NodeId,
    grant: &AgentCommand,
) -> Result<(), Fault> {
    let is_temporary = matches!(
        grant,
        AgentCommand::AllowFor { afterwards, .. }
            if afterwards.as_ref().is_none_or(|terms| terms.rights.is_empty())
    );
    change(context, |choices| {
        let was_denied = choices.denied.remove(&other);
        if !is_temporary {
            choices.suspended_denials.remove(&other);
        } else if was_denied {
            choices.suspended_denials.insert(other);
        }
    })
}

/// Restores the denial that a temporary grant from `machine` to `other` had suspended, if any.
pub(crate) fn restore_denial(
    context: &mut Context<'_>,
    machine: NodeId,
    other: NodeId,
) -> Result<(), Fault> {
    let mut was_suspended = false;
    change_all(context.state, |all| {
        let choices = all.entry(machine).or_default();
        was_suspended = choices.suspended_denials.remove(&other);
        if was_suspended {
            choices.denied.insert(other);
        }
    })?;
    if !was_suspended {
        return Ok(());
    }
    // The leader fires the alarm, but the notices have to name the machine that denies.
    let state = &mut *context.state;
    let events = &mut *context.events;
    let denier = &mut Context { state, events, node: machine, ..*context };
    settings::withdraw(denier, other, Some([machine].as_slice()))
}

/// Withdraws consent on all machines of the proposing one's owner. That includes the "always" for
/// the other's person, which would otherwise return with any grant.
fn deny(context: &mut Context<'_>, other: NodeId) -> Result<(), Fault> {
    let machine = context.node;
    let index = context.index;
    if other == machine || !MEMBERS.has(context.state, other)? {
        return Ok(());
    }
    let trust = Trust::load(context.state)?;
    let mut reached = trust.represented_by(machine);
    reached.retain(|it| *it != other);
    change_all(context.state, |all| {
        for node in &reached {
            let choices = all.entry(*node).or_default();
            choices.trusted.remove(&other);
            choices.withdrawn.insert(other, index);
            choices.denied.insert(other);
            choices.suspended_denials.remove(&other);
        }
    })?;
    if let Some(person) = trust.party(other) {
        end_trust_in(context, &person)?;
    }
    settings::withdraw(context, other, Some(reached.as_slice()))?;
    let name = cluster::display_name(context.state, other)?;
    audit::record(context, "consent.withdraw", &name, "")
}

/// Keeps the trust in a temporary member that is about to expire or leave.
pub(crate) fn record_departure(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    let trust = Trust::load(context.state)?;
    if !trust.is_member(node) || trust.is_permanent(node) {
        return Ok(());
    }
    let others = || trust.members.keys().copied().filter(move |other| *other != node);
    let has_denied = |it: &NodeId| trust.withdrawn_at(*it, node) > 0 && !trust.trusts(*it, node);
    let departure = Some(Departure {
        index: context.index,
        invited_by: trust.inviter_of_temporary(node),
        trusted_by: others().filter(|it| trust.has_chosen(*it, node)).collect(),
        denied_by: others().filter(has_denied).collect(),
        shares_owner: !trust.is_guest(node),
    });
    change_all(context.state, |all| {
        all.insert(node, Choices { departure, ..Choices::default() });
        let by_age: BTreeSet<(u64, NodeId)> =
            all.iter().filter_map(|(id, it)| Some((it.departure.as_ref()?.index, *id))).collect();
        for (_, oldest) in by_age.iter().rev().skip(DEPARTURES_MAX) {
            all.remove(oldest);
        }
    })
}

pub(super) fn forget(state: &mut dyn Store, node: NodeId) -> Result<(), Fault> {
    change_people(state, |_| {})?;
    change_all(state, |all| {
        all.retain(|machine, choices| *machine != node || choices.departure.is_some());
        for choices in all.values_mut() {
            choices.trusted.remove(&node);
            choices.denied.remove(&node);
            choices.suspended_denials.remove(&node);
            choices.withdrawn.remove(&node);
        }
    })
}

/// Returns the members whose tasks need no new consent after a restore on the machine `name`: those
/// that its namesake trusts, or without one, those that all permanent machines trust.
pub(crate) fn inherited_by(state: &dyn Read, name: &str) -> Result<Vec<NodeId>, Fault> {
    let trust = Trust::load(state)?;
    let mut owners: Vec<&Member> =
        trust.members.values().filter(|member| member.temporary.is_none()).collect();
    if owners.iter().any(|member| member.name == name) {
        owners.retain(|member| member.name == name);
    }
    let is_trusted = |other: &NodeId| owners.iter().all(|member| trust.trusts(member.id, *other));
    Ok(trust.members.keys().copied().filter(is_trusted).collect())
}

/// Makes the only member of a restored cluster trust these former members.
pub(crate) fn inherit(context: &mut Context<'_>, former: &[NodeId]) -> Result<(), Fault> {
    extend(context.state, &[context.node], former, former)
}
