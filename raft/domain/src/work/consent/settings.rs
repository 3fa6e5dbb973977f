//! Consent to a repository's shared settings.
//!
//! A change is pending until one machine that does the repository's work agrees. The other holders
//! do not delay it: the change goes to their backlog, and they do no work until they consent. A
//! change of the approvers waits for all that are up.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{NodeId, RepoId};

use super::backlog::{UNKNOWN, follow_inviters};
use super::{Backlog, SharedSettings, Trust, reroute};
use crate::cluster;
use crate::conversation::conversations::node_state;
use crate::conversation::{mail, ownership};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::presence::NodeState;
use crate::protocol::command::repos::{AddRepo, ContainerChoice, RepoSettings};
use crate::protocol::limits::consent::{INFORMED_MAX, SETTLED_MAX};
use crate::protocol::reply::Reply;
use crate::work::repos::{self, Repository};
use crate::work::timers::Timer;
use crate::work::{audit, senders};

/// A change of the shared settings that is not in force yet. A newer one replaces it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ProposedSettings {
    #[n(0)]
    pub(super) wanted: SharedSettings,
    /// The machine that has proposed it.
    #[n(1)]
    pub(crate) from: NodeId,
    /// The log index of the proposal.
    #[n(2)]
    pub(super) revision: u64,
    /// The time of the proposal.
    #[n(3)]
    pub(super) at: u64,
    /// The holders that have consented.
    #[n(4)]
    consents: BTreeSet<NodeId>,
    /// True if it undoes the change of a denied or removed machine, and so waits for no holder.
    #[n(5)]
    is_restore: bool,
    /// The caller of `repo add`, who is told if the change is dropped.
    #[n(6)]
    by: Option<String>,
}

impl ProposedSettings {
    fn new(context: &Context<'_>, from: NodeId, wanted: SharedSettings) -> Self {
        let revision = context.index;
        let at = context.now.at;
        Self { wanted, from, revision, at, consents: BTreeSet::new(), is_restore: false, by: None }
    }

    /// Returns a holder's proposal of the settings that it last accepted, unless they are in force.
    /// The approvers stay, because only a listed machine may change them.
    fn undo(context: &Context<'_>, repo: &Repository, holder: NodeId) -> Option<Self> {
        let current = SharedSettings::of(repo);
        let mut wanted = backlog(repo, holder)?.accepted.clone();
        wanted.settings.approvers.clone_from(&current.settings.approvers);
        (wanted != current).then(|| Self::new(context, holder, wanted))
    }

    /// Tells the proposer that the change was dropped, and what the sending machine did to it.
    fn report_dropped(
        &self,
        context: &mut Context<'_>,
        repo: &Repository,
        cause: &str,
    ) -> Result<(), Fault> {
        let Some(by) = &self.by else { return Ok(()) };
        let machine = cluster::display_name(context.state, context.node)?;
        let change = SharedSettings::of(repo).describe_change(context.state, &self.wanted)?;
        let text = format!(
            "Your change to the settings of {} was not applied, because {machine} {cause}. To \
             propose it again, repeat `nexus repo add`.\n{change}",
            repo.name
        );
        mail::inform(context, by, &text)
    }

    fn is_accepted_by(&self, trust: &Trust, holder: NodeId) -> bool {
        self.consents.contains(&holder) || trust.trusts(holder, self.from)
    }
}

/// A pending change of settings, for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pending {
    /// The machine that has proposed it.
    pub from: NodeId,
    /// The machines whose consent is missing. If there are none, it waits for the merge queue.
    pub waiting_for: Vec<NodeId>,
    /// One line for each changed setting.
    pub change: String,
    /// The proposed settings.
    pub settings: RepoSettings,
}

/// Returns the change of a repository's settings that is not in force yet.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn pending_settings(state: &dyn Read, repo: &RepoId) -> Result<Option<Pending>, Fault> {
    let repo = repos::repository(state, repo)?.unwrap_or_default();
    let Some(proposed) = &repo.proposed else { return Ok(None) };
    Ok(Some(Pending {
        from: proposed.from,
        settings: proposed.wanted.settings.clone(),
        waiting_for: waiting_for(state, &Trust::load(state)?, &repo)?,
        change: SharedSettings::of(&repo).describe_change(state, &proposed.wanted)?,
    }))
}

pub(super) fn backlog(repo: &Repository, machine: NodeId) -> Option<&Backlog<SharedSettings>> {
    repo.holder(machine)?.unaccepted_settings.as_deref()
}

/// Returns the holders for which the pending settings wait.
pub(super) fn waiting_for(
    state: &dyn Read,
    trust: &Trust,
    repo: &Repository,
) -> Result<Vec<NodeId>, Fault> {
    let mut found = Vec::new();
    let Some(proposed) = repo.proposed.as_ref().filter(|it| !it.is_restore) else {
        return Ok(found);
    };
    // An unlisted machine may have removed the approvers' machines. Declining later would not
    // restore the list, so offline holders have to consent too.
    let listed = repo.target.as_ref().map(|it| it.settings.listed_approvers()).unwrap_or_default();
    let needs_all = !listed.is_empty()
        && listed != proposed.wanted.settings.listed_approvers()
        && !senders::includes_machine(state, listed, proposed.from)?;
    for node in owners(trust, repo) {
        if !proposed.is_accepted_by(trust, node)
            && (needs_all || node_state(state, node)? == NodeState::Up)
        {
            found.push(node);
        }
    }
    if listed == proposed.wanted.settings.listed_approvers() {
        let working = working_owners(state, trust, repo)?;
        let can_work_continue = working.iter().any(|it| proposed.is_accepted_by(trust, *it));
        // A denied machine must not stop a worker by changing the settings.
        found.retain(|node| {
            working.contains(node) && (!can_work_continue || trust.has_denied(*node, proposed.from))
        });
    }
    Ok(found)
}

/// Returns the owners that are workers or have invited a temporary one. Without any, returns all.
fn working_owners(
    state: &dyn Read,
    trust: &Trust,
    repo: &Repository,
) -> Result<Vec<NodeId>, Fault> {
    let workers = repos::workers(state, &repo.id)?.into_iter();
    let workers: Vec<_> = workers.map(|it| trust.inviter_of_temporary(it).unwrap_or(it)).collect();
    let all = owners(trust, repo);
    let working: Vec<_> = all.iter().copied().filter(|it| workers.contains(it)).collect();
    Ok(if working.is_empty() { all } else { working })
}

/// Returns the permanent machines that have added a repository.
fn owners(trust: &Trust, repo: &Repository) -> Vec<NodeId> {
    let added = repo.holders.iter().filter(|holder| holder.is_added);
    added.map(|holder| holder.node).filter(|node| trust.is_permanent(*node)).collect()
}

/// Turns the change that `repo add` has made to the shared settings into a proposal, and asks again
/// about the settings and heads that this machine has declined.
pub(crate) fn on_add(
    context: &mut Context<'_>,
    repo: &mut Repository,
    before: &Repository,
    add: &AddRepo,
) -> Result<(), Fault> {
    if let Some(holder) = repo.holders.iter_mut().find(|it| it.node == context.node) {
        if let Some(open) = holder.unaccepted_settings.as_mut().filter(|it| it.is_declined) {
            open.revise(context);
        }
        let heads = holder.unaccepted_heads.values_mut();
        for open in heads.filter(|open| open.is_declined) {
            open.revise(context);
        }
    }
    follow_inviters(&Trust::load(context.state)?, repo);
    let old = SharedSettings::of(before);
    let mut wanted = SharedSettings::of(repo);
    let own =
        repo.proposed.as_ref().filter(|it| it.from == context.node).map(|it| it.wanted.clone());
    if let Some(own) = &own {
        // The parts that the command leaves out stay as this machine has proposed them.
        if add.settings.is_none() {
            wanted.settings.clone_from(&own.settings);
        }
        if matches!(add.container, None | Some(ContainerChoice::Keep)) {
            wanted.container.clone_from(&own.container);
        }
    }
    if old == wanted {
        if own.is_some() {
            repo.proposed = None;
        }
        return Ok(());
    }
    let mut detail = old.describe_change(context.state, &wanted)?.replace('\n', "; ");
    if before.target.is_some() {
        old.write_to(repo);
        if own.as_ref() == Some(&wanted) {
            return Ok(());
        }
        if let Some(other) = repo.proposed.take_if(|it| own.is_none() && it.wanted != wanted) {
            other.report_dropped(context, repo, "replaced it with another change")?;
        }
        let by = context.caller.map(|caller| caller.id.clone());
        let new = ProposedSettings { by, ..ProposedSettings::new(context, context.node, wanted) };
        repo.proposed = Some(Box::new(new));
        if settle(context, repo)?.is_none() {
            detail.insert_str(0, "proposed ");
        }
    }
    audit::record(context, "settings", &repo.name, &detail)
}

/// Returns whether a repository has pending settings that nothing delays any more.
fn is_due(state: &dyn Read, repo: &Repository) -> Result<bool, Fault> {
    let (Some(proposed), Some(target)) = (&repo.proposed, &repo.target) else { return Ok(false) };
    // Queued tasks were approved under the current mode.
    let fits_queue = proposed.wanted.settings.land == target.settings.land
        || repo.stored_targets().all(|it| it.queue.is_empty());
    Ok(fits_queue && waiting_for(state, &Trust::load(state)?, repo)?.is_empty())
}

/// Puts the pending settings in force if they are due, and returns their source.
fn settle(context: &Context<'_>, repo: &mut Repository) -> Result<Option<NodeId>, Fault> {
    if !is_due(context.state, repo)? {
        return Ok(None);
    }
    let Some(proposed) = repo.proposed.take() else { return Ok(None) };
    let trust = Trust::load(context.state)?;
    let before = repo.clone();
    for holder in repo.holders.iter_mut().filter(|holder| holder.is_added) {
        let node = holder.node;
        let known = holder.unaccepted_settings.take().filter(|it| it.block(&trust, node).is_some());
        let mut open = known.unwrap_or_else(|| {
            Box::new(Backlog { accepted: SharedSettings::of(&before), ..Backlog::default() })
        });
        if !proposed.is_accepted_by(&trust, node) {
            open.add(proposed.from);
        }
        open.revise(context);
        let is_open = !open.sources.is_empty() && open.accepted != proposed.wanted;
        holder.unaccepted_settings = is_open.then_some(open);
    }
    follow_inviters(&trust, repo);
    let ProposedSettings { wanted, from, .. } = *proposed;
    wanted.write_to(repo);
    repos::follow_settings(repo, &before, context.index);
    Ok(Some(from))
}

/// Saves a repository, and returns whether its pending settings came into force.
fn settle_and_save(context: &mut Context<'_>, mut repo: Repository) -> Result<bool, Fault> {
    let source = settle(context, &mut repo)?;
    if let Some(source) = source {
        let detail = format!("proposed on {}", cluster::display_name(context.state, source)?);
        audit::record(context, "settings.apply", &repo.name, &detail)?;
    }
    repos::save(context, &repo)?;
    Ok(source.is_some())
}

/// Sets the timer if a repository's pending settings are due.
pub(crate) fn schedule_settling(context: &mut Context<'_>, repo: &Repository) -> Result<(), Fault> {
    if !is_due(context.state, repo)? {
        return Ok(());
    }
    context.arm(&Timer::Settings.due())
}

/// Handles the timer. Rerouting sets it again if more settings are due.
pub(crate) fn settle_some(context: &mut Context<'_>) -> Result<Reply, CommandError> {
    let mut settled = 0_usize;
    for repo in repos::all(context.state)? {
        if settled < SETTLED_MAX && repo.proposed.is_some() && settle_and_save(context, repo)? {
            settled = settled.saturating_add(1);
        }
    }
    reroute(context)?;
    Ok(Reply::fired(settled))
}

/// Applies the answer of some holders to the pending settings with this revision, or else to the
/// settings in force.
pub(super) fn answer(
    context: &mut Context<'_>,
    id: &RepoId,
    revision: u64,
    machines: &[NodeId],
    is_declined: bool,
) -> Result<(), CommandError> {
    let mut repo = repos::existing(context.state, id)?;
    let trust = Trust::load(context.state)?;
    if let Some(mut proposed) = repo.proposed.take_if(|it| it.revision == revision) {
        if is_declined {
            proposed.report_dropped(context, &repo, "declined it")?;
        }
        proposed.consents.extend(machines);
        repo.proposed = (!is_declined).then_some(proposed);
    } else {
        for holder in repo.holders.iter_mut().filter(|it| machines.contains(&it.node)) {
            if !is_declined {
                holder.unaccepted_settings = None;
            } else if let Some(open) = &mut holder.unaccepted_settings {
                open.is_declined = true;
            }
        }
        let mut declining = owners(&trust, &repo).into_iter().filter(|it| machines.contains(it));
        let undo = declining.find_map(|owner| ProposedSettings::undo(context, &repo, owner));
        // While another worker accepts the settings, a decline stops only the declining machines.
        let accepts = |node| backlog(&repo, node).is_none_or(|it| it.block(&trust, node).is_none());
        let can_work_continue =
            working_owners(context.state, &trust, &repo)?.into_iter().any(accepts);
        if let Some(undo) = undo
            && trust.is_permanent(context.node)
            && !can_work_continue
            && let Some(other) = repo.proposed.replace(Box::new(undo))
        {
            other.report_dropped(context, &repo, "proposed the earlier settings")?;
        }
    }
    settle_and_save(context, repo)?;
    Ok(())
}

/// Ends the backlogs whose sources have become trusted, so that a later denial restores nothing.
pub(super) fn accept_trusted(context: &mut Context<'_>) -> Result<(), Fault> {
    let trust = Trust::load(context.state)?;
    for mut repo in repos::all(context.state)? {
        for holder in &mut repo.holders {
            let node = holder.node;
            holder.unaccepted_settings.take_if(|open| open.block(&trust, node).is_none());
            holder.unaccepted_heads.retain(|_, open| open.block(&trust, node).is_some());
        }
        follow_inviters(&trust, &mut repo);
        repos::save(context, &repo)?;
    }
    Ok(())
}

/// Drops the pending settings of a machine that `deniers` have denied, or that was removed. If its
/// settings came into force while an owner was away, the timer restores that owner's.
pub(super) fn withdraw(
    context: &mut Context<'_>,
    source: NodeId,
    deniers: Option<&[NodeId]>,
) -> Result<(), Fault> {
    let trust = Trust::load(context.state)?;
    let mut informed = 0_usize;
    for mut repo in repos::all(context.state)? {
        let before = repo.proposed.clone().filter(|it| trust.is_member(it.from));
        let mut owners = owners(&trust, &repo);
        owners.retain(|owner| deniers.is_none_or(|deniers| deniers.contains(owner)));
        repo.proposed.take_if(|it| it.from == source && (deniers.is_none() || !owners.is_empty()));
        let restore = owners.into_iter().find_map(|owner| {
            backlog(&repo, owner).filter(|it| it.sources.contains(&source))?;
            ProposedSettings::undo(context, &repo, owner)
        });
        if let Some(restore) = restore {
            repo.proposed = Some(Box::new(ProposedSettings { is_restore: true, ..restore }));
        }
        if let Some(dropped) = before.filter(|it| repo.proposed.as_ref() != Some(it))
            && informed < INFORMED_MAX
        {
            let is_denied = dropped.from == source;
            let cause = if is_denied { "denied your machine" } else { "restored earlier settings" };
            dropped.report_dropped(context, &repo, cause)?;
            informed = informed.saturating_add(1);
        }
        repos::save(context, &repo)?;
    }
    Ok(())
}

/// Binds the approvers whose name is about to be taken over to a machine that has left. Deleting
/// them could empty a list, and then everybody who has added the repository would approve.
pub(crate) fn retire_approver(context: &mut Context<'_>, person: &str) -> Result<(), Fault> {
    let gone = cluster::owners::removed_machine_of(context.state, person)?.unwrap_or(UNKNOWN);
    for mut repo in repos::all(context.state)? {
        let in_force = repo.target.as_mut().map(|target| &mut target.settings);
        let proposed = repo.proposed.as_mut().map(|proposed| &mut proposed.wanted.settings);
        for settings in in_force.into_iter().chain(proposed) {
            for approver in settings.approvers.iter_mut().flatten() {
                if ownership::passes_with(context.state, &approver.person, person)? {
                    approver.node = Some(gone);
                }
            }
        }
        repos::save(context, &repo)?;
    }
    Ok(())
}
