//! The cluster as `nexus status` shows it.

use std::time::Duration;

use nexus_contract::http::{
    ClusterView, ConflictView, DifferenceView, DigestPoint, DigestView, LinkView, MemberState,
    MemberView, PauseView, Role, WorkView,
};
use nexus_contract::{ApiError, CallerId as _, CatchingUp};
use nexus_domain::{NodeId, cluster};
use nexus_node_config::rejoins;
use nexus_node_core::{Context, errors, problems};
use nexus_node_format::{health, join_names, time, versions};
use nexus_raft::{CatchUp, CertificateStatus, Cluster, DigestAt, MemberRole, MemberStatus, Status};
use nexus_rt::boxed;

use crate::{damaged_files, forecasts, local_network, machine_work, newest_writes};

/// The remaining days at which a failed certificate renewal causes a warning: a quarter of the
/// lifetime. Renewal starts at half.
const CERTIFICATE_WARNING_DAYS: u64 = 90;
/// The time in which a machine that was invited as a voter gets the key that lets machines join.
const KEY_TRANSFER_TICKS: u64 = 60_000;

/// Returns the cluster as its leader sees it, or as this node sees it if no leader answers.
#[boxed]
pub async fn view(context: &Context) -> ClusterView {
    let handle = &context.cluster;
    let outbox = &context.outbox;
    let status = handle.status().await;
    let mut view = cluster_view(&status, handle.node());
    if !status.stale
        && let Some(progress) = handle.catch_up_to(status.applied).await
    {
        show_catch_up(&mut view, status.node, progress);
    }
    // A forecast combines the leader's answer with this machine's tasks, which must be as recent.
    let is_current =
        view.catching_up.is_none() && handle.wait_applied(status.applied, Duration::ZERO).await;
    view.as_of = status.stale.then(|| nexus_node_core::as_of(handle, status.as_of));
    if status.stale && handle.is_electing() {
        view.electing = Some(true);
        // If a leader is heard but never answers, only failing reads show that it is an outage.
        handle.probe_leader();
    }
    view.time_ahead_millis = handle.time_ahead_millis();
    let rows = handle.read_local(|view| cluster::members(view)).unwrap_or_default();
    for member in &mut view.members {
        let row = rows.iter().find(|row| row.id.0 == member.id);
        member.never_votes = row.is_some_and(|row| row.role == nexus_raft::Role::Learner);
        member.temporary = row.is_some_and(|row| row.temporary.is_some());
        member.owner = row.and_then(|row| Some(row.owner.as_ref()?.caller_kind().person()?.into()));
    }
    for (member, shown) in status.members.iter().zip(&mut view.members) {
        if !is_current || forecasts::counts_on_silent_member(&status, member) {
            continue;
        }
        let forecast = handle.read_local(|view| forecasts::of(view, &status, member));
        shown.if_offline = forecast.ok().flatten();
    }
    // A leader that has restarted does not know whether an offline machine is portable.
    let is_certain = |id: &NodeId| {
        let is_up = |it: &MemberStatus| it.id == *id && it.state == nexus_raft::MemberState::Up;
        status.members.iter().any(is_up) || rows.iter().any(|row| row.is_always_on)
    };
    view.always_on = status.always_on.filter(is_certain).map(|id| status.name_of(id));
    let traveller = rows.iter().find(|row| row.trip_until.is_some());
    view.away = traveller.map(|row| row.name.clone());
    view.away_until = traveller.and_then(|row| row.trip_until).map(time::text);
    view.pauses = handle.pauses().iter().map(|pause| pause_view(pause, &status)).collect();
    view.warnings = warnings(&status, &view);
    if !view.conflicts.is_empty() {
        view.newest_writes =
            handle.read_local(|view| newest_writes::list(view)).unwrap_or_default();
    }
    let founder = handle.read_local(|view| cluster::founder(view)).ok().flatten();
    view.founder = founder.map(|founder| founder.name);
    let signers = handle.read_local(|view| cluster::signers(view)).ok().unwrap_or_default();
    view.signers = signers.holders.iter().map(|id| status.name_of(*id)).collect();
    let awaits_key = |row: &cluster::Member| {
        row.role == nexus_raft::Role::Voter
            && row.invited_by.is_some()
            && handle.tick().saturating_sub(row.joined_tick) < KEY_TRANSFER_TICKS
    };
    let is_sharing_key = view.signers.len() == 1 && rows.iter().any(awaits_key);
    if status.members.iter().any(|member| member.id == status.node) && !is_sharing_key {
        view.warnings.extend(key_warning(&view.signers, &status));
    }
    let is_refused = nexus_rt::platform::is_local_network_refused;
    view.warnings.extend(local_network::warning(&view.members, handle.node().0, is_refused));
    view.warnings.extend(certificate_warning(&handle.certificate(), &view.node));
    if let Some((count, since)) = outbox.waiting_since() {
        view.queued = u32::try_from(count).unwrap_or(u32::MAX);
        view.warnings.push(queued_warning(count, since, status.stale));
    }
    if let (count @ 1.., _) = context.actions.counts() {
        view.warnings.push(format!(
            "changes that are queued on this machine: {count}. `nexus inbox` lists them"
        ));
    }
    if let Err(error) = nexus_rt::disk::check_space(&context.data, 0) {
        view.disk_full = Some(true);
        view.warnings.push(format!(
            "backups and repositories do not work on {}, and its node stops once it cannot write \
             to {}, because {error}",
            view.node,
            context.data.display()
        ));
    }
    let awaited = rejoins::awaited(&context.data, &view, context.clock.wall_millis());
    view.warnings.extend(awaited.iter().map(|machine| {
        format!(
            "{} has not joined again since the recovery, and may have writes that the cluster \
             lacks. `nexus recover` prints the command for that machine",
            machine.name
        )
    }));
    view.outage = health::outage(&view, outbox.is_on());
    view.warnings.extend(nexus_node_core::keys::warning(context));
    view.warnings.extend(damaged_files::warnings(&context.data));
    view
}

/// Shows this machine's progress. The leader knows only how much it has stored.
fn show_catch_up(view: &mut ClusterView, own: NodeId, CatchUp { applied, target }: CatchUp) {
    view.catching_up = Some(CatchingUp { applied, target });
    view.applied = applied;
    if let Some(member) = view.members.iter_mut().find(|member| member.id == own.0) {
        member.lag = Some(target.saturating_sub(applied));
    }
}

/// Like [`view`], with the agents and tasks of each machine.
#[boxed]
pub async fn view_with_work(context: &Context) -> ClusterView {
    let mut view = view(context).await;
    let mut all = context.cluster.read_local(|state| machine_work::load(state)).unwrap_or_default();
    for member in &mut view.members {
        member.work = all.remove(&NodeId(member.id)).map(|work| WorkView {
            is_worker: work.is_worker,
            tasks: work.tasks.iter().map(|task| task.id.to_string()).collect(),
            agents: work.agents.into_iter().map(|agent| agent.name).collect(),
        });
    }
    view
}

/// Returns a warning about this machine's queued messages. `since` is the time of the oldest.
fn queued_warning(count: usize, since: u64, is_cut_off: bool) -> String {
    let messages = if count == 1 { "1 message".to_owned() } else { format!("{count} messages") };
    let queued = format!("{messages} queued on this machine since {}", time::text(since));
    if !is_cut_off {
        return format!("sending {queued}");
    }
    format!(
        "{queued} will be sent once a majority of the machines is reachable. `nexus receipts \
         NAME` lists an agent's direct messages"
    )
}

/// Returns a warning if the certificate could not be renewed and soon expires. No machine could
/// then join through this one.
fn certificate_warning(life: &CertificateStatus, node: &str) -> Option<String> {
    let error = life.renewal_error.as_ref()?;
    if life.days_left > CERTIFICATE_WARNING_DAYS {
        return None;
    }
    Some(format!(
        "the certificate of {node} expires in {} days and could not be renewed ({error}). Start a \
         machine that has authority.key, or copy your backup of authority.key and authority.crt \
         into the data folder of any machine and restart its node",
        life.days_left
    ))
}

fn cluster_view(status: &Status, own: NodeId) -> ClusterView {
    let conflict_view = |conflict: &nexus_raft::Conflict| ConflictView {
        machine: status.name_of(conflict.member),
        other: status.name_of(conflict.other),
        is_fork: conflict.is_fork,
        kept: status.kept_side(conflict).map(|id| status.name_of(id)),
    };
    ClusterView {
        cluster: status.cluster.clone(),
        node: status.name_of(own),
        leader: status.leader.map(|leader| status.name_of(leader)),
        term: status.term,
        applied: status.applied,
        quorum: u32::try_from(status.quorum).unwrap_or(u32::MAX),
        tolerance: u32::try_from(status.tolerance).unwrap_or(u32::MAX),
        members: status.members.iter().map(|member| member_view(member, status.applied)).collect(),
        founder: None,
        signers: Vec::new(),
        moved_on: moved_on(status).map(str::to_owned).collect(),
        seems_removed: problems::seems_removed(status),
        outdated: status.outdated.iter().map(|id| status.name_of(*id)).collect(),
        is_waiting: status.is_waiting,
        catching_up: None,
        stale: status.stale.then_some(true),
        electing: None,
        single_copy: has_single_copy(status).then_some(true),
        as_of: None,
        time_ahead_millis: 0,
        queued: 0,
        disk_full: None,
        outage: None,
        away: None,
        away_until: None,
        always_on: None,
        newest_writes: Vec::new(),
        differs: status.differs.as_ref().map(|difference| DifferenceView {
            index: difference.index,
            majority: difference.majority,
            members: difference.members.iter().map(|id| status.name_of(*id)).collect(),
        }),
        problems: problems::describe(status),
        conflicts: status.conflicts.iter().map(conflict_view).collect(),
        pauses: Vec::new(),
        warnings: Vec::new(),
    }
}

/// Returns whether a working cluster of several machines stores new writes on only one.
fn has_single_copy(status: &Status) -> bool {
    let online = status.members.iter().filter(|it| it.state == nexus_raft::MemberState::Up);
    let is_alone = status.single_copy == Some(true) || online.count() < 2;
    is_alone && !status.stale && status.members.len() > 1
}

fn pause_view(pause: &nexus_raft::Pause, status: &Status) -> PauseView {
    PauseView {
        ended_at: time::text(pause.ended_at),
        millis: u64::try_from(pause.duration.as_millis()).unwrap_or(u64::MAX),
        new_leader: pause.new_leader.map(|leader| status.name_of(leader)),
    }
}

/// Converts a member's state for clients.
pub fn member_state(state: nexus_raft::MemberState) -> MemberState {
    match state {
        nexus_raft::MemberState::Up => MemberState::Up,
        nexus_raft::MemberState::Asleep => MemberState::Asleep,
        nexus_raft::MemberState::Down => MemberState::Down,
        nexus_raft::MemberState::Joining => MemberState::Joining,
    }
}

/// Returns the number of entries that a member lacks, if the leader knows its position.
fn known_lag(member: &MemberStatus, applied: u64) -> Option<u64> {
    match member.state {
        nexus_raft::MemberState::Joining => Some(member.lag),
        // A new leader counts the whole log as missing until the member has answered.
        nexus_raft::MemberState::Up => (member.lag < applied.max(1)).then_some(member.lag),
        nexus_raft::MemberState::Asleep | nexus_raft::MemberState::Down => None,
    }
}

fn member_view(member: &MemberStatus, applied: u64) -> MemberView {
    MemberView {
        id: member.id.0,
        name: member.name.clone(),
        role: match member.role {
            MemberRole::Voter => Role::Voter,
            MemberRole::Learner => Role::Learner,
        },
        state: member_state(member.state),
        addresses: member.addresses.clone(),
        version: member.version.clone(),
        lag: known_lag(member, applied),
        since: (member.since > 0).then(|| time::text(member.since)),
        clock_ahead_millis: member.clock_ahead_millis,
        never_votes: false,
        temporary: false,
        owner: None,
        if_offline: None,
        work: None,
        link: member.link.map(|link| LinkView {
            round_trip_micros: link.round_trip_micros,
            is_silent: link.is_silent,
            offline_in_millis: link.down_in_millis,
        }),
    }
}

/// Returns the names of the members that have founded another cluster.
fn moved_on(status: &Status) -> impl Iterator<Item = &str> {
    let gone = status.members.iter().filter(|member| status.moved_on.contains(&member.id));
    gone.map(|member| member.name.as_str())
}

/// Returns warnings about membership, the quorum, diverged state and old versions.
fn warnings(status: &Status, view: &ClusterView) -> Vec<String> {
    if !status.members.is_empty() && status.members.iter().all(|it| it.id != status.node) {
        // The voters and their refusals are irrelevant to a removed node.
        return vec![
            "this machine was removed from the cluster. To rejoin, run `nexus invite` on another \
             machine. Then run the printed command here, with --discard added"
                .to_owned(),
        ];
    }

    let refused = if status.conflicts.is_empty() { status.refused.as_ref() } else { None };
    let mut warnings: Vec<String> = refused
        .map(|text| format!("another machine refuses this one: {text}"))
        .into_iter()
        .collect();
    warnings.extend(health::availability_warning(view));
    warnings.extend(single_copy_warning(view));
    warnings.extend(view.problems.iter().cloned());
    warnings.extend(older_warning(status));
    warnings
}

/// Returns a warning if new writes are on one disk. A machine that is catching up needs no help.
fn single_copy_warning(view: &ClusterView) -> Option<String> {
    view.single_copy?;
    let holder = view.leader.as_deref().unwrap_or(&view.node);
    let is_coming = |member: &&MemberView| {
        matches!(member.state, MemberState::Up | MemberState::Joining)
            && !member.is_silent()
            && member.name != holder
    };
    let coming: Vec<_> = view.members.iter().filter(is_coming).map(|it| it.name.as_str()).collect();
    Some(if coming.is_empty() {
        format!(
            "new writes are stored only on {holder}, because no other machine is in sync: wake or \
             reconnect one"
        )
    } else {
        let coming = join_names(&coming, "or");
        format!("new writes are stored only on {holder} until {coming} has caught up")
    })
}

/// Returns a warning about members that run an older version.
fn older_warning(status: &Status) -> Option<String> {
    let known = || status.members.iter().filter(|member| !member.version.is_empty());
    let newest = versions::newest(known().map(|member| member.version.as_str()))?;
    let older = known().filter(|member| versions::is_newer(newest, &member.version));
    let older: Vec<&str> = older.map(|member| member.name.as_str()).collect();
    (!older.is_empty()).then(|| {
        let who = join_names(&older, "and");
        let runs = if older.len() > 1 { "run" } else { "runs" };
        format!(
            "{who} {runs} an older nexus than {newest}: run `nexus upgrade` there, or install \
             {newest} manually if its node does not start"
        )
    })
}

/// Returns a warning if at most one machine holds the authority key that admits new members.
fn key_warning(signers: &[String], status: &Status) -> Option<String> {
    match signers {
        [alone] => (status.members.len() > 1).then(|| {
            format!(
                "only {alone} has the key that lets machines join. Back up authority.key and \
                 authority.crt from its data folder, or share the key by adding a machine with \
                 `nexus invite --voter`"
            )
        }),
        [] => (!status.stale).then(|| {
            "no machine is known to have the key that lets machines join and renews certificates. \
             Copy your backup of authority.key and authority.crt into the data folder of any \
             machine, and restart its node"
                .to_owned()
        }),
        [_, ..] => None,
    }
}

/// Returns this node's digests.
///
/// # Errors
/// If the local state cannot be read.
pub fn digest(handle: &Cluster) -> Result<DigestView, ApiError> {
    let report = handle.digests().map_err(errors::read_failed)?;
    let own = handle.node();
    let member = handle.read_local(|view| cluster::member(view, own));
    let member = member.map_err(errors::read_failed)?;
    let point = |mark: &DigestAt| DigestPoint {
        index: mark.index,
        content: mark.content.clone(),
        bookkeeping: mark.bookkeeping.clone(),
    };
    Ok(DigestView {
        node: member.map_or_else(|| format!("node {own}"), |member| member.name),
        now: point(&report.now),
        kept: report.history.iter().map(point).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use nexus_contract::http::{IfOffline, OfflineOutcome};
    use nexus_raft::Difference;
    use nexus_raft::MemberState::{self, Down, Up};

    fn member((name, state): (&str, MemberState), id: NodeId) -> MemberStatus {
        MemberStatus {
            id,
            name: name.to_owned(),
            role: MemberRole::Voter,
            state,
            addresses: Vec::new(),
            version: String::new(),
            lag: 0,
            since: 0,
            clock_ahead_millis: None,
            writes_without: None,
            link: None,
        }
    }

    fn status(quorum: u64, tolerance: u64, voters: &[(&str, MemberState)]) -> Status {
        let members =
            voters.iter().zip(1..).map(|(voter, id)| member(*voter, NodeId(id))).collect();
        Status { node: NodeId(1), quorum, tolerance, members, ..Status::default() }
    }

    fn warnings_of(status: &Status) -> Vec<String> {
        view_of(status).warnings
    }

    /// Returns the view, with a forecast that no voter may fail.
    fn view_of(status: &Status) -> ClusterView {
        let mut view = cluster_view(status, status.node);
        let outcome = OfflineOutcome { writes_continue: status.tolerance > 0, tasks: Vec::new() };
        let online = view.members.iter_mut().filter(|it| it.state == super::MemberState::Up);
        for member in online {
            member.if_offline =
                Some(IfOffline { sleeps: outcome.clone(), vanishes: outcome.clone() });
        }
        view.warnings = warnings(status, &view);
        view
    }

    fn differing(differs: Option<Difference>) -> Status {
        let voters = [("alpha", Up), ("beta", Up), ("gamma", Up)];
        let members =
            voters.into_iter().zip([1, 7, 9]).map(|(voter, id)| member(voter, NodeId(id)));
        let members = members.collect();
        Status { node: NodeId(1), quorum: 2, tolerance: 1, members, differs, ..Status::default() }
    }

    #[test]
    fn warnings_use_singular_and_plural() {
        for (status, expected_text) in [
            (
                status(2, 0, &[("desk", Up), ("box", Down), ("lap", Down)]),
                "writes are blocked: no majority of the machines is reachable. Start or wake box \
                 and lap",
            ),
            (
                status(2, 0, &[("desk", Up), ("box", Up), ("lap", Down)]),
                "lap is offline: writes stop if desk or box fails too",
            ),
            (
                status(3, 0, &[("a", Up), ("b", Up), ("c", Up), ("d", Down), ("e", Down)]),
                "d and e are offline: writes stop if a, b or c fails too",
            ),
            (status(2, 0, &[("desk", Up), ("box", Up)]), "writes stop if desk or box fails."),
        ] {
            let found = warnings_of(&status);
            assert!(found.first().is_some_and(|it| it.starts_with(expected_text)), "{found:?}");
        }
    }

    #[test]
    fn single_copy_causes_a_warning() {
        let only = Status { single_copy: Some(true), ..status(1, 0, &[("desk", Up)]) };
        assert_eq!(warnings_of(&only), [""; 0]);

        let machines = [("desk", Up), ("lap", Down)];
        let alone = Status { single_copy: Some(true), ..status(1, 0, &machines) };
        let expected_text = "new writes are stored only on desk,";
        assert!(
            warnings_of(&alone).iter().any(|it| it.starts_with(expected_text)),
            "{:?}",
            warnings_of(&alone)
        );

        let machines = [("desk", Up), ("lap", Up)];
        let joined = Status { single_copy: Some(true), ..status(1, 1, &machines) };
        assert_eq!(
            warnings_of(&joined),
            ["new writes are stored only on desk until lap has caught up"]
        );
        assert_eq!(warnings_of(&status(1, 1, &machines)), [""; 0]);
    }

    #[test]
    fn removed_node_warns_only_of_its_removal() {
        let mut removed = status(2, 0, &[("desk", Down), ("box", Down)]);
        removed.node = NodeId(9);
        let found = warnings_of(&removed);
        let [only] = found.as_slice() else { panic!("{found:?}") };
        assert!(only.starts_with("this machine was removed from the cluster"), "{only}");
    }

    #[test]
    fn diverged_members_are_named() {
        assert_eq!(cluster_view(&differing(None), NodeId(1)).differs, None);
        let minority = Difference { index: 128, majority: true, members: vec![NodeId(7)] };
        let view = view_of(&differing(Some(minority)));
        assert_eq!(health::summary(&view).0, health::HealthLevel::Fair);
        let members = vec!["beta".to_owned()];
        let expected = DifferenceView { index: 128, majority: true, members };
        assert_eq!(view.differs.as_ref(), Some(&expected));
        let json = serde_json::to_value(&view).unwrap();
        assert_eq!(json["differs"]["members"][0], "beta", "{json}");
        let has_warning = |view: &ClusterView, expected_text: &str| {
            view.warnings.iter().any(|warning| warning.contains(expected_text))
        };
        assert!(has_warning(
            &view,
            "the data of beta differs from that of the majority at log entry 128"
        ));
        assert!(has_warning(&view, "nexus machine remove beta"), "{:?}", view.warnings);
        let split = Difference { index: 64, majority: false, members: vec![NodeId(1), NodeId(9)] };
        let view = view_of(&differing(Some(split)));
        assert!(
            has_warning(&view, "the data of alpha and gamma differs at log entry 64"),
            "{view:?}"
        );
        assert!(!has_warning(&view, "node remove"), "no member should be removed: {view:?}");
    }

    #[test]
    fn unrenewed_certificate_warns_near_expiry() {
        let life = |days_left, error: Option<&str>| CertificateStatus {
            days_left,
            renewal_error: error.map(str::to_owned),
        };
        assert_eq!(certificate_warning(&life(3, None), "alpha"), None);
        assert_eq!(certificate_warning(&life(91, Some("no signer")), "alpha"), None);
        let text = certificate_warning(&life(90, Some("no signer is online")), "alpha").unwrap();
        for expected_text in ["alpha", "90 days", "no signer is online", "authority.key"] {
            assert!(text.contains(expected_text), "{expected_text}: {text}");
        }
    }
}
