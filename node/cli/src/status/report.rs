//! The text of `nexus status`, computed from the cluster's view.

use nexus_contract::http::{ClusterView, MemberState, MemberView, OutageView, Role};
use nexus_contract::inbox::RepositoryAlert;
use nexus_node_format::health::{self, HealthLevel};
use nexus_node_format::time::{local_times, stale_notice};
use nexus_node_format::{join_names, links, offline};

use crate::out::{Out, date_cell};

const COLUMNS: [&str; 9] =
    ["ID", "NAME", "ROLE", "STATE", "NOTICED", "LAG", "DELAY", "VERSION", "ADDRESSES"];
const THIRD_MACHINE_HINT: &str =
    "with three machines, any two can write: add one with `nexus invite --voter`";
const NEW_MACHINES_HINT: &str =
    "any two of three machines can write once the new ones have been online for ten minutes";
const LAST_MACHINE_RULE: &str = "After both were off, the one that was on last must start first.";

/// The parts of the output, in the order in which they are printed.
#[derive(Debug)]
pub(super) struct Report {
    pub(super) level: HealthLevel,
    headline: String,
    /// The Raft details, under `--verbose`.
    details: Option<String>,
    header: Vec<&'static str>,
    rows: Vec<Vec<String>>,
    /// What follows if a machine goes offline, line by line.
    forecasts: Vec<String>,
    /// The pauses of writes, under `--verbose`.
    pauses: Vec<String>,
    /// The effects of blocked writes, line by line.
    outage: Vec<String>,
    warnings: Vec<String>,
    hint: Option<&'static str>,
}

impl Report {
    /// Describes a cluster.
    pub(super) fn new(view: &ClusterView, verbose: bool) -> Self {
        if health::is_removed(view) || view.seems_removed {
            return Self::of_removed_machine(view, verbose);
        }

        let (level, headline) = headline(view);
        let pauses = if verbose { view.pauses.as_slice() } else { &[] };
        let has_lag = view.members.iter().any(|member| member.lag > Some(0));
        let is_shown = |column: &str| match column {
            "ID" | "ROLE" | "DELAY" => verbose,
            "LAG" => verbose || has_lag,
            _ => true,
        };
        let row = |member: &MemberView| -> Vec<String> {
            let cells = COLUMNS.into_iter().zip(cells(member, view));
            cells.filter(|(column, _)| is_shown(column)).map(|(_, cell)| cell).collect()
        };
        let stale = (view.stale == Some(true)).then(|| stale_notice(view.as_of.as_deref()));
        let stale = stale.map(|notice| format!("the cluster does not answer: {notice}"));
        let others = health::other_warnings(view).into_iter().map(local_times);
        let can_vote = |it: &&MemberView| it.state == MemberState::Up && !it.never_votes;
        let hint = if view.members.len() == 2 {
            Some(THIRD_MACHINE_HINT)
        } else if view.quorum == 1
            && view.away.is_none()
            && view.members.iter().filter(can_vote).count() > 2
        {
            Some(NEW_MACHINES_HINT)
        } else {
            None
        };
        Self {
            level,
            headline,
            details: verbose.then(|| details(view)),
            header: COLUMNS.into_iter().filter(|column| is_shown(column)).collect(),
            rows: view.members.iter().map(row).collect(),
            forecasts: forecast_lines(view, verbose),
            pauses: pauses.iter().map(links::describe_pause).collect(),
            outage: view.outage.as_ref().map(outage_lines).unwrap_or_default(),
            warnings: stale.into_iter().chain(others).collect(),
            hint: if level == HealthLevel::Good { hint } else { None },
        }
    }

    /// Describes a removal. The other machines refuse this one, so their health is unknown.
    fn of_removed_machine(view: &ClusterView, verbose: bool) -> Self {
        let (level, headline) = health::summary(view);
        Self {
            level,
            headline,
            details: verbose.then(|| details(view)),
            header: Vec::new(),
            rows: Vec::new(),
            forecasts: Vec::new(),
            pauses: Vec::new(),
            outage: Vec::new(),
            warnings: health::other_warnings(view).into_iter().map(local_times).collect(),
            hint: None,
        }
    }

    /// Adds the problems of repositories. A cluster with a stuck one is not called healthy.
    pub(super) fn add_alerts(&mut self, alerts: &[RepositoryAlert]) {
        self.warnings.extend(alerts.iter().map(|it| format!("{}: {}", it.repository, it.text)));
        let stuck = alerts.iter().filter(|alert| alert.is_stuck);
        let mut names: Vec<_> = stuck.map(|alert| alert.repository.as_str()).collect();
        names.dedup();
        let subject = match names.as_slice() {
            [] => return,
            [name] => format!("repository {name} is"),
            names => format!("repositories {} are", join_names(names, "and")),
        };
        let machines = self.headline.trim_start_matches("Healthy: ");
        self.headline = format!("Needs attention: {subject} stuck. {machines}");
        self.level = HealthLevel::Fair;
    }

    /// Prints the report.
    pub(super) fn print(self, out: &mut Out) {
        out.health(self.level, &self.headline);
        if let Some(details) = &self.details {
            out.line(details);
        }
        if !self.rows.is_empty() {
            out.line("");
            out.table(&self.header, self.rows);
        }
        if !self.forecasts.is_empty() {
            out.line("");
        }
        for line in &self.forecasts {
            let text = line.trim_start();
            out.paragraph(text, line.len() - text.len());
        }
        if !self.pauses.is_empty() {
            out.line("");
        }
        self.pauses.iter().for_each(|line| out.paragraph(line, 2));
        self.outage.iter().for_each(|line| out.line(line));
        for warning in &self.warnings {
            out.warning(warning);
        }
        if let Some(hint) = self.hint {
            out.hint(hint);
        }
    }
}

/// Returns the cluster's health, with the machines that can go offline.
fn headline(view: &ClusterView) -> (HealthLevel, String) {
    let (level, summary) = health::summary(view);
    match offline::describe_tolerance(view) {
        Some(tolerance) => (level, format!("{summary} {tolerance}")),
        None => (level, summary),
    }
}

fn forecast_lines(view: &ClusterView, verbose: bool) -> Vec<String> {
    let countdown = |member: &MemberView| {
        let seconds = member.offline_in_seconds()?;
        Some(format!("In {seconds} s, {} counts as offline, and its tasks can move.", member.name))
    };
    let counting = view.members.iter().filter(|member| member.state == MemberState::Up);
    let mut lines: Vec<_> = counting.filter_map(countdown).collect();
    if verbose {
        lines.extend(agent_lines(view));
    }
    lines.extend(offline::describe_machines(view, verbose));
    if view.away.is_some() || view.stale == Some(true) {
        return lines;
    }
    lines.extend(view.always_on.as_deref().map(offline::describe_always_on));
    if view.members.iter().filter(|member| !member.never_votes).count() == 2 {
        lines.push(LAST_MACHINE_RULE.to_owned());
    }
    lines
}

fn outage_lines(outage: &OutageView) -> Vec<String> {
    let OutageView { works, waits, fails, advice } = outage;
    let mut lines = vec![String::new()];
    for (title, items) in
        [("Still works", works), ("Waits", waits), ("Fails", fails), ("What to do", advice)]
    {
        lines.push(format!("{title}:"));
        lines.extend(items.iter().map(|item| format!("  - {item}")));
    }
    lines
}

fn details(view: &ClusterView) -> String {
    // In a stale view, the last known leader may be gone.
    let leader = match view.leader.as_deref() {
        Some(leader) if view.stale != Some(true) => leader,
        Some(_) | None => "none",
    };
    // A removed node has no name.
    let own = view.node.strip_prefix("node ").unwrap_or(&view.node);
    let ClusterView { cluster, term, applied, .. } = view;
    format!("cluster {cluster}, node {own}, leader {leader}, term {term}, applied {applied}")
}

/// Returns a line for each machine on which agents are online.
fn agent_lines(view: &ClusterView) -> Vec<String> {
    let mut lines = Vec::new();
    for member in &view.members {
        if let Some(work) = &member.work
            && !work.agents.is_empty()
        {
            lines.push(format!("Agents on {}: {}", member.name, work.agents.join(", ")));
        }
    }
    lines
}

pub(crate) fn role_cell(member: &MemberView) -> &'static str {
    match member.role {
        Role::Voter => "voter",
        Role::Learner => "learner",
    }
}

pub(crate) fn state_cell(member: &MemberView) -> &'static str {
    match member.state {
        MemberState::Up if member.is_silent() => "not responding",
        MemberState::Up => "online",
        MemberState::Asleep => "asleep",
        MemberState::Down => "offline",
        MemberState::Joining => "joining",
    }
}

/// Returns a machine's cell for each of the [`COLUMNS`].
fn cells(member: &MemberView, view: &ClusterView) -> [String; 9] {
    let mark = match (member.name == view.node, member.temporary) {
        (true, true) => " (this machine, temporary)",
        (true, false) => " (this machine)",
        (false, true) => " (temporary)",
        (false, false) => "",
    };
    [
        member.id.to_string(),
        format!("{}{mark}", member.name),
        role_cell(member).to_owned(),
        state_cell(member).to_owned(),
        member.since.as_deref().map_or("-".to_owned(), date_cell),
        member.lag.map_or("-".to_owned(), |lag| lag.to_string()),
        links::round_trip(member).unwrap_or_else(|| "-".to_owned()),
        member.version.clone(),
        member.addresses.join(" "),
    ]
}

#[cfg(test)]
mod tests {
    use MemberState::{Down, Up};
    use Role::{Learner, Voter};
    use nexus_contract::board::{Wait, WorkerWait};
    use nexus_contract::http::{IfOffline, OfflineOutcome, TaskFate, TaskOutcome};

    use super::*;

    /// Returns the view of `desk`, with the availability warning that its node would add.
    fn cluster(machines: &[(&str, Role, MemberState)]) -> ClusterView {
        let member = |(&(name, role, state), id): (&(&str, Role, MemberState), u64)| MemberView {
            id,
            name: name.to_owned(),
            role,
            state,
            addresses: vec![format!("10.0.0.{id}:5689")],
            version: "1.0.0".to_owned(),
            lag: (state == Up).then_some(0),
            since: None,
            clock_ahead_millis: None,
            never_votes: false,
            temporary: false,
            owner: None,
            if_offline: None,
            link: None,
            work: None,
        };
        let voters = || machines.iter().filter(|(_, role, _)| *role == Voter);
        let quorum = voters().count() / 2 + 1;
        let up = voters().filter(|(_, _, state)| *state == Up).count();
        let mut view = ClusterView {
            away: None,
            away_until: None,
            always_on: (machines.len() == 2).then(|| "desk".to_owned()),
            newest_writes: Vec::new(),
            pauses: Vec::new(),
            cluster: "c1".to_owned(),
            node: "desk".to_owned(),
            leader: Some("desk".to_owned()),
            term: 2,
            applied: 40,
            quorum: u32::try_from(quorum).unwrap(),
            tolerance: u32::try_from(up.saturating_sub(quorum)).unwrap(),
            members: machines.iter().zip(1..).map(member).collect(),
            founder: None,
            signers: Vec::new(),
            moved_on: Vec::new(),
            seems_removed: false,
            outdated: Vec::new(),
            is_waiting: false,
            catching_up: None,
            stale: (up < quorum).then_some(true),
            electing: None,
            single_copy: None,
            as_of: None,
            time_ahead_millis: 0,
            differs: None,
            queued: 0,
            disk_full: None,
            problems: Vec::new(),
            conflicts: Vec::new(),
            outage: None,
            warnings: Vec::new(),
        };
        let outcome = |writes_continue| OfflineOutcome { writes_continue, tasks: Vec::new() };
        for member in view.members.iter_mut().filter(|it| it.state == Up && up >= quorum) {
            let vanishes = outcome(member.role == Learner || up > quorum);
            member.if_offline = Some(IfOffline { sleeps: outcome(machines.len() > 1), vanishes });
        }
        view.outage = health::outage(&view, true);
        view.warnings = health::availability_warning(&view).into_iter().collect();
        view
    }

    fn text(title: &str, view: &ClusterView, verbose: bool) -> String {
        let report = Report::new(view, verbose);
        let mut lines = vec![format!("# {title}: {:?}", report.level), report.headline];
        lines.extend(report.details);
        lines.push(report.header.join(" | "));
        lines.extend(report.rows.iter().map(|row| row.join(" | ")));
        lines.extend(report.forecasts);
        lines.extend(report.outage);
        lines.extend(report.warnings.iter().map(|warning| format!("warning: {warning}")));
        lines.extend(report.hint.map(|hint| format!("hint: {hint}")));
        lines.join("\n")
    }

    /// Gives the last machine a task that another one can take, and a task that none can.
    fn with_tasks(mut view: ClusterView) -> ClusterView {
        let wait = Wait::Worker(WorkerWait::Offline { machines: vec!["box".to_owned()] });
        let task = |id: &str, fate| TaskOutcome { id: id.to_owned(), fate };
        let tasks = vec![
            task("3", TaskFate::Resumes { on: "desk".to_owned() }),
            task("4", TaskFate::Waits { waiting_for: Some(wait) }),
        ];
        let outcome = OfflineOutcome { writes_continue: true, tasks };
        view.members[2].if_offline = Some(IfOffline { sleeps: outcome.clone(), vanishes: outcome });
        view
    }

    #[test]
    fn status_text_matches_its_snapshot() {
        let desk = ("desk", Voter, Up);
        let lap = ("lap", Voter, Up);
        let server = ("box", Voter, Up);
        let offline = |name| (name, Voter, Down);
        let mut three = cluster(&[desk, lap, server]);
        let mut all = vec![
            text("one machine", &cluster(&[desk]), false),
            text("two machines", &cluster(&[desk, ("lap", Learner, Up)]), false),
            text("three machines", &three, false),
            text("one offline", &cluster(&[desk, lap, offline("box")]), false),
            text("no majority", &cluster(&[desk, offline("lap"), offline("box")]), false),
        ];
        all.push(text("with tasks", &with_tasks(three.clone()), false));
        three.warnings.push("lap runs an older nexus".to_owned());
        all.push(text("verbose, with a warning", &three, true));
        insta::with_settings!({snapshot_path => "snapshots"}, {
            insta::assert_snapshot!("status", all.join("\n\n"));
        });
    }

    #[test]
    fn removed_machine_says_nothing_about_the_other_machines() {
        let advice = "to rejoin, run `nexus invite` on another machine";
        let unlisted = cluster(&[("lap", Voter, Up), ("box", Voter, Down)]);
        let mut refused = cluster(&[("desk", Voter, Up), ("lap", Voter, Down)]);
        refused.seems_removed = true;

        for mut view in [unlisted, refused] {
            view.warnings.push(advice.to_owned());
            let report = Report::new(&view, false);
            assert!(report.headline.contains("removed from the cluster"), "{report:?}");
            assert!(report.rows.is_empty() && report.forecasts.is_empty(), "{report:?}");
            assert_eq!(report.warnings, [advice]);
        }
    }

    #[test]
    fn cluster_with_a_stuck_repository_is_not_healthy() {
        let headline = |is_stuck| {
            let repository = "shop".to_owned();
            let text = "origin is unreachable".to_owned();
            let alert = RepositoryAlert { repository, text, is_stuck, ..Default::default() };
            let mut report = Report::new(&cluster(&[("desk", Voter, Up)]), false);
            report.add_alerts(&[alert]);
            assert_eq!(report.warnings, ["shop: origin is unreachable"]);
            report.headline
        };
        assert_eq!(headline(true), "Needs attention: repository shop is stuck. 1 machine online.");
        assert_eq!(headline(false), "Healthy: 1 machine online.");
    }
}
