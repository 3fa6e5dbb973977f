//! The open requests for consent, and their answers.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{NodeId, TaskId};

use super::backlog::UNKNOWN;
use super::ledger::{machine_of, untrusted_editors};
use super::{
    Answer, Backlog, Block, SharedSettings, Subject, TaskSources, Trust, heads, settings,
    sources_of, trust,
};
use crate::cluster;
use crate::conversation::{people, profiles, tokens};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, KeyRange, Read};
use crate::protocol::limits::consent::LISTED_MAX;
use crate::protocol::limits::team::SCAN_MAX;
use crate::protocol::rejection::Rejection;
use crate::work::audit;
use crate::work::repos::{self, Repository};
use crate::work::tasks::tables::TASK_SOURCES;
use crate::work::tasks::{self, CodeChange, Routing, Task, Workflow};

/// A question to a machine's owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The subject.
    pub subject: Subject,
    /// The revision, which an answer has to name.
    pub revision: u64,
    /// The machines whose consent is asked for.
    pub machines: Vec<NodeId>,
    /// The sources that lack consent.
    pub from: Vec<NodeId>,
    /// Their names.
    pub from_names: Vec<String>,
    /// The names of the people to whom they belong. A machine without one stands for itself.
    pub people: Vec<String>,
    /// The time of the revision, in milliseconds since 1970.
    pub at: u64,
    /// The task's title, or the repository's name.
    pub title: String,
    /// The lines that show the change.
    pub change: String,
}

impl Request {
    fn new(subject: Subject, title: &str, (revision, at): (u64, u64)) -> Self {
        Self {
            subject,
            revision,
            machines: Vec::new(),
            from: Vec::new(),
            from_names: Vec::new(),
            people: Vec::new(),
            at,
            title: title.into(),
            change: String::new(),
        }
    }

    /// Adds a machine that is asked about these sources.
    fn ask(&mut self, asked: &Asked<'_>, machine: NodeId, from: &[NodeId]) -> Result<(), Fault> {
        self.machines.push(machine);
        for source in from {
            if !self.from.contains(source) {
                self.from.push(*source);
                let name = cluster::display_name(asked.state, *source)?;
                let person = asked.trust.person_name(*source).unwrap_or_else(|| name.clone());
                if !self.people.contains(&person) {
                    self.people.push(person);
                }
                self.from_names.push(name);
            }
        }
        Ok(())
    }
}

/// Returns the open requests to the machines of this one's owner, oldest first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn requests(state: &dyn Read, machine: NodeId) -> Result<Vec<Request>, Fault> {
    let trust = Trust::load(state)?;
    let asked = Asked { state, trust: &trust, machines: &trust.represented_by(machine) };
    let mut found = Vec::new();
    for repo in repos::all(state)? {
        found.extend(asked.about_repo(&repo)?);
    }
    let groups = asked.untrusted_groups()?;
    if !groups.is_empty() {
        let routing = Routing::load(state)?;
        for range in groups {
            let keys = TASK_SOURCES.keys(state, range, Direction::Forward).take(SCAN_MAX);
            let open = keys.filter_map(|key| {
                key.and_then(|(_, id)| asked.about_task(&routing, id)).transpose()
            });
            for request in open.take(LISTED_MAX) {
                found.push(request?);
            }
        }
    }
    asked.add_profile_tasks(&mut found)?;
    found.sort_by_key(|request| request.revision);
    Ok(found)
}

/// The machines for which one person answers.
struct Asked<'a> {
    state: &'a dyn Read,
    trust: &'a Trust,
    machines: &'a [NodeId],
}

impl Asked<'_> {
    /// Returns the ranges of the index that have an untrusted source. This reads one key for each
    /// combination of sources, however many tasks there are.
    fn untrusted_groups(&self) -> Result<Vec<KeyRange>, Fault> {
        let is_trusted = |node: NodeId| self.machines.iter().all(|it| self.trust.trusts(*it, node));
        let mut found = Vec::new();
        let mut start = TASK_SOURCES.all().start;
        for _ in 0..SCAN_MAX {
            let rest = KeyRange { start, ..TASK_SOURCES.all() };
            let first =
                TASK_SOURCES.keys(self.state, rest, Direction::Forward).next().transpose()?;
            let Some((sources, _)) = first else { break };
            if !sources.split_terminator(',').all(|it| it.parse().is_ok_and(is_trusted)) {
                found.push(TASK_SOURCES.prefix_range::<String>(&sources));
            }
            start = TASK_SOURCES.key((sources.as_str(), TaskId(u64::MAX)));
        }
        Ok(found)
    }

    /// Adds the requests of tasks whose profile has an untrusted editor. The index of sources omits
    /// editors, so that changing a profile writes no tasks.
    fn add_profile_tasks(&self, found: &mut Vec<Request>) -> Result<(), Fault> {
        for profile in profiles::all(self.state)? {
            let accepts = |it: &NodeId| untrusted_editors(self.trust, &profile, *it).is_empty();
            if self.machines.iter().all(accepts) {
                continue;
            }
            let routing = Routing::load(self.state)?;
            let ids = tasks::with_profile(self.state, &profile.name, SCAN_MAX)?;
            let open = ids.into_iter().filter_map(|id| self.about_task(&routing, id).transpose());
            for request in open.take(LISTED_MAX) {
                let request = request?;
                if found.iter().all(|known| known.subject != request.subject) {
                    found.push(request);
                }
            }
        }
        Ok(())
    }

    /// Returns a task's request. One for a push also covers running the task's check.
    fn about_task(&self, routing: &Routing, id: TaskId) -> Result<Option<Request>, Fault> {
        let Some(task) = tasks::task(self.state, id)? else { return Ok(None) };
        let Some(work) = &task.workflow else { return Ok(None) };
        let mut awaited = routing.awaited(self.state, &task, work)?;
        awaited.retain(|it| it.is_asked() && self.machines.contains(&it.node));
        if awaited.is_empty() {
            return Ok(None);
        }
        let is_push = awaited.iter().any(|it| it.lacks_push);
        let subject = if is_push { Subject::Push(id) } else { Subject::Task(id) };
        let revision = TaskSources::load(self.state, work)?.revision();
        let mut request =
            Request::new(subject, task.title.as_deref().unwrap_or_default(), revision);
        for candidate in &awaited {
            request.ask(self, candidate.node, &candidate.missing)?;
        }
        request.change = describe_task(self.state, &task, work, is_push)?;
        Ok(Some(request))
    }

    fn about_repo(&self, repo: &Repository) -> Result<Vec<Request>, Fault> {
        let state = self.state;
        let current = SharedSettings::of(repo);
        let new = |subject, revision| Request::new(subject, &repo.name, revision);
        let mut found = Vec::new();
        if let Some(proposed) = &repo.proposed {
            let subject = Subject::Settings(repo.id.clone());
            let mut request = new(subject, (proposed.revision, proposed.at));
            let waiting = settings::waiting_for(state, self.trust, repo)?;
            for machine in waiting.into_iter().filter(|it| self.machines.contains(it)) {
                request.ask(self, machine, &[proposed.from])?;
            }
            request.change = current.describe_change(state, &proposed.wanted)?;
            found.push(request);
        }
        let mut request = new(Subject::Settings(repo.id.clone()), (0, 0));
        for machine in self.machines {
            let Some(open) = settings::backlog(repo, *machine) else { continue };
            let change = open.accepted.describe_change(state, &current)?;
            self.add_backlog(&mut request, *machine, open, &change)?;
        }
        found.push(request);
        let others = repo.branches.iter().map(|it| Some(it.branch.as_str()));
        for branch in [None].into_iter().chain(others) {
            let mut request = new(Subject::Head(repo.id.clone(), branch.map(String::from)), (0, 0));
            for machine in self.machines {
                if let Some(open) = heads::backlog(repo, branch, *machine)
                    && let Some(text) = &open.text
                {
                    self.add_backlog(&mut request, *machine, open, text)?;
                }
            }
            found.push(request);
        }
        found.retain(|request| !request.machines.is_empty());
        Ok(found)
    }

    /// Adds a machine's backlog to a request, if it needs an answer.
    fn add_backlog<T>(
        &self,
        request: &mut Request,
        machine: NodeId,
        open: &Backlog<T>,
        change: &str,
    ) -> Result<(), Fault> {
        if open.block(self.trust, machine) != Some(Block::Unanswered) {
            return Ok(());
        }
        request.revision = request.revision.max(open.revision);
        request.at = request.at.max(open.at);
        if request.change.is_empty() {
            request.change = change.into();
        } else if !request.change.contains(change) {
            let name = cluster::display_name(self.state, machine)?;
            request.change.push_str(&format!("\n\nOn {name}:\n{change}"));
        }
        request.ask(self, machine, &open.missing(self.trust, machine))
    }
}

fn describe_task(
    state: &dyn Read,
    task: &Task,
    work: &Workflow,
    is_push: bool,
) -> Result<String, Fault> {
    let id = task.id;
    let code = work.code.as_ref();
    let repo = work.repository(state)?;
    let mut lines = Vec::from_iter(repo.map(|it| format!("Its repository is {}.", it.name)));
    if is_push && let Some(node) = work.consent.as_ref().and_then(|it| it.approver()) {
        let machine = cluster::display_name(state, node)?;
        lines.push(format!(
            "Task {id} was approved on {machine}. It would be pushed to origin with your \
             credentials."
        ));
    }
    if let Some(tip) = work.branch_tip() {
        let commit = &tip.commit;
        lines.push(format!("Its code is commit {commit:.7}: see `nexus task show {id} --diff`."));
    }
    if code.is_some_and(CodeChange::has_changes)
        && let Some(evidence) = tasks::last_submission(state, id)?.and_then(|step| step.evidence)
        && !evidence.files.is_empty()
    {
        lines.push(format!("Submitted files: {}", evidence.files.join(", ")));
    }
    for below in tasks::unlanded_below(state, work)? {
        lines.push(format!("It builds on task {}, which has not landed.", below.id));
    }
    lines.extend(work.branch().map(|branch| format!("Its target branch is {branch}.")));
    for needed in work.needs.iter().chain(work.breakdown.iter().flat_map(|plan| &plan.subtasks)) {
        lines.push(format!("Its agent gets an earlier answer: see `nexus task show {needed}`."));
    }
    if let Some(name) = work.profile()
        && let Some(profile) = profiles::profile(state, name)?
    {
        lines.extend(profile.settings.image.map(|image| format!("It runs in the image {image}.")));
        lines.push(format!("Instructions of profile {name}: {}", profile.settings.instructions));
    }
    lines.push(tasks::brief(state, task, work)?.trim().into());
    if let Some(parent) = work.parent.map(|id| tasks::task(state, id)).transpose()?.flatten() {
        let title = parent.title.unwrap_or_default();
        lines.push(format!("Its agent also gets the goal of task {}: {title}", parent.id));
        lines.extend(tasks::text(state, parent.id)?);
        lines
            .extend(parent.workflow.iter().flat_map(|it| &it.criteria).map(|it| format!("- {it}")));
    }
    Ok(lines.join("\n"))
}

/// Records the consent of a person who assigns a task to an agent on one of their own machines. It
/// covers as much as a yes to the task's request, and so no later change.
pub(crate) fn record_assignment(
    context: &mut Context<'_>,
    id: TaskId,
    work: &mut Workflow,
    by: &str,
) -> Result<(), Fault> {
    // In an old entry, any machine may have used the person's name.
    if context.shares_names || !people::is_person(by) || tokens::token_of(by).is_some() {
        return Ok(());
    }
    let Some(agent) = work.owner.as_deref().filter(|it| !people::is_person(it)) else {
        return Ok(());
    };
    let Some(machine) = machine_of(context.state, agent)? else { return Ok(()) };
    let known = Trust::load(context.state)?;
    if !known.answers_for(context.node, machine) {
        return Ok(());
    }

    let sources = TaskSources::load(context.state, work)?;
    let mut names = Vec::new();
    for source in sources.missing(&known, machine, Some(agent)) {
        names.push(cluster::display_name(context.state, source)?);
    }
    if names.is_empty() {
        return Ok(());
    }

    let machines = known.represented_by(context.node);
    work.consent = Some(Box::new(sources.give(&known, &machines, context.index, false)));
    let detail = format!("from {}", names.join(", "));
    audit::record_by(context, by, "consent.give", &format!("task {id}"), &detail)
}

/// Applies a person's answer for all of their machines.
pub(super) fn answer(
    context: &mut Context<'_>,
    subject: &Subject,
    revision: u64,
    answer: Answer,
    by: &str,
) -> Result<(), CommandError> {
    let known = Trust::load(context.state)?;
    let machines = known.represented_by(context.node);
    let asked = Asked { state: context.state, trust: &known, machines: &machines };
    let open = match subject {
        Subject::Task(id) | Subject::Push(id) => {
            Vec::from_iter(asked.about_task(&Routing::load(asked.state)?, *id)?)
        }
        Subject::Settings(id) | Subject::Head(id, _) => {
            asked.about_repo(&repos::existing(asked.state, id)?)?
        }
    };
    let is_current = |it: &Request| it.subject == *subject && it.revision == revision;
    let Some(Request { mut from, from_names, title, .. }) = open.into_iter().find(is_current)
    else {
        let what =
            "request: has changed or was answered; run `nexus access consent` to see the open ones";
        return Err(Rejection::conflict(what).into());
    };
    if answer == Answer::Always {
        // For a removed machine, one answer covers all the work that it has left behind.
        from.retain(|source| *source != UNKNOWN);
        trust::always(context, &from)?;
    }
    let is_declined = answer == Answer::Decline;
    let what = match subject {
        Subject::Task(id) | Subject::Push(id) => {
            let is_push = matches!(subject, Subject::Push(_));
            let sources = sources_of(context.state, *id)?;
            let ledger = if is_declined {
                sources.decline(&known, &machines, context.index)
            } else {
                sources.give(&known, &machines, context.index, is_push)
            };
            tasks::save_answer(context, *id, ledger)?;
            if is_push { format!("push of task {id}") } else { format!("task {id}") }
        }
        Subject::Settings(id) => {
            settings::answer(context, id, revision, &machines, is_declined)?;
            format!("settings of {title}")
        }
        Subject::Head(id, branch) => {
            heads::answer(context, id, branch.as_deref(), &machines, is_declined)?;
            format!("{} of {title}", branch.as_deref().unwrap_or("head"))
        }
    };
    let action = match answer {
        Answer::Once => "consent.give",
        Answer::Always => "consent.always",
        Answer::Decline => "consent.decline",
    };
    Ok(audit::record_by(context, by, action, &what, &format!("from {}", from_names.join(", ")))?)
}
