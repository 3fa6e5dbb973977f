//! The board and the lists of tasks for the web UI, with filters. Every query reads a bounded
//! number of rows, and says where more may be.

use std::collections::BTreeSet;

use nexus_contract::CallerId as _;
use nexus_contract::board::{Action, Check, Participant, Stage};
use nexus_contract::tasks::{Task, TaskStatus};
use nexus_domain::{
    Fault, Read, TaskId, cluster, conversations, people, profiles, repos, rooms, tasks,
};
use nexus_node_core::caller::participant;

use super::board::{DONE_MAX, LISTED, STAGE_MAX, awaits_pull_request, stage_page};
use super::standing::{self, Standing};
use super::{BoardView, code, finished, into_status, to_task, view};

/// The number of tasks of each stage among which the board looks for those that match a filter.
const STAGE_SCAN_MAX: usize = 250;
/// The number of tasks among which one page of a list looks.
const LIST_SCAN_MAX: usize = 2_000;
/// The number of tasks that a list reads at once.
const BATCH: usize = 200;
/// The maximum number of agents and people that a form suggests.
const NAMES_MAX: usize = 100;
/// The number of schedules below the board.
const SCHEDULES_MAX: usize = 10;

/// A set of tasks that no stage describes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Tasks that cannot continue without a person. Results in review are not among them.
    Blocked,
    /// Schedules.
    Schedule,
}

/// The conditions that a task has to meet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// The status, whose index a list reads.
    pub status: Option<TaskStatus>,
    /// The stages; empty for any.
    pub stages: Vec<Stage>,
    /// The set that it belongs to.
    pub kind: Option<Kind>,
    /// The repository or project.
    pub project: Option<String>,
    /// The id or name of the owner or assignee.
    pub owner: Option<String>,
    /// The task's number, or words that its title contains.
    pub text: Option<String>,
}

impl Filter {
    fn matches(&self, state: &BoardView<'_>, row: &tasks::Task) -> Result<bool, Fault> {
        let project = row.settings().map_or("", |work| &work.project);
        let is_in_project = |wanted: &String| wanted.to_lowercase() == project.to_lowercase();
        let is_match = (self.stages.is_empty() || self.stages.contains(&view::stage(row.stage())))
            && self.project.as_ref().is_none_or(is_in_project)
            && self.text.as_deref().is_none_or(|text| has_text(row, text))
            && match self.kind {
                None => true,
                Some(Kind::Blocked) => Standing::of(state, row)?.is_blocked(),
                Some(Kind::Schedule) => row.live_schedule().is_some(),
            };
        if !is_match {
            return Ok(is_match);
        }
        let Some(wanted) = self.owner.as_ref() else { return Ok(is_match) };
        let Some(owner) = owner(row) else { return Ok(false) };
        if owner == *wanted || row.workflow.is_some() {
            return Ok(owner == *wanted);
        }
        // The assignee of a task without criteria is a name or another address.
        Ok(owner == people::name_of(state, wanted)?
            || conversations::by_address(state, &owner)?.is_some_and(|it| it.id == *wanted))
    }
}

fn has_text(row: &tasks::Task, text: &str) -> bool {
    let title = row.title.as_deref().unwrap_or(&row.target).to_lowercase();
    text.trim().trim_start_matches('#').parse::<TaskId>() == Ok(row.id)
        || text.to_lowercase().split_whitespace().all(|word| title.contains(word))
}

/// Returns the owner, by the same rule as [`Task::owner_name`].
fn owner(row: &tasks::Task) -> Option<String> {
    if let Some(work) = &row.workflow {
        return work.owner.clone();
    }
    if row.stage() == tasks::Stage::Ready {
        return standing::assignee(row);
    }
    matches!(row.stage(), tasks::Stage::InProgress | tasks::Stage::Done)
        .then(|| row.updated_by.clone())
}

/// The tasks on the board.
#[derive(Debug, Default)]
pub struct Board {
    /// The tasks. In each unfinished stage, higher priorities come first.
    pub tasks: Vec<Task>,
    /// The ids of the tasks that are [`Kind::Blocked`].
    pub blocked: BTreeSet<String>,
    /// The first schedules, except those that are blocked.
    pub schedules: Vec<Task>,
    /// True if there are more schedules.
    pub has_more_schedules: bool,
    /// The stages that may have more.
    pub more_in: Vec<Stage>,
}

/// Returns the open tasks and the latest finished ones, with their checks.
///
/// # Errors
/// If the local state cannot be read.
pub fn board(state: &BoardView<'_>, filter: &Filter) -> Result<Board, Fault> {
    let mut board = Board::default();
    for stage in LISTED {
        let limit = if stage == tasks::Stage::Done { DONE_MAX } else { STAGE_MAX };
        let scanned = if *filter == Filter::default() { limit } else { STAGE_SCAN_MAX };
        let page = stage_page(state, stage, scanned)?;
        // Tasks with and without criteria have a limit each, so that neither kind hides the other.
        let mut with_criteria = 0..limit;
        let mut without = 0..limit;
        let mut has_more = page.more;
        for row in &page.tasks {
            if !filter.matches(state, row)? {
                continue;
            }
            let room = if row.workflow.is_some() { &mut with_criteria } else { &mut without };
            if awaits_pull_request(row) || room.next().is_some() {
                board.tasks.push(with_check(state, row)?);
                board
                    .blocked
                    .extend(Standing::of(state, row)?.is_blocked().then(|| row.id.to_string()));
            } else {
                has_more = true;
            }
        }
        board.more_in.extend(has_more.then(|| view::stage(stage)));
    }
    let stalled = tasks::stalled_schedules(state, state.now)?.into_iter().take(STAGE_MAX).map(Ok);
    for row in tasks::failed_schedules(state).take(STAGE_MAX).chain(stalled) {
        let row = row?;
        if filter.matches(state, &row)? {
            board.blocked.insert(row.id.to_string());
            board.tasks.push(to_task(state, &row)?);
        }
    }
    for row in tasks::schedules(state) {
        let row = row?;
        if filter.matches(state, &row)? && !board.blocked.contains(&row.id.to_string()) {
            if board.schedules.len() == SCHEDULES_MAX {
                board.has_more_schedules = true;
                break;
            }
            board.schedules.push(to_task(state, &row)?);
        }
    }
    Ok(board)
}

/// A subtask on its parent's page.
#[derive(Debug)]
pub struct Entry {
    /// The task, with its check.
    pub task: Task,
    /// True if it is [`Kind::Blocked`].
    pub is_blocked: bool,
}

/// Returns the subtasks of a task, in the order of its plan.
///
/// # Errors
/// If the local state cannot be read.
pub fn subtasks(state: &BoardView<'_>, parent: TaskId) -> Result<Vec<Entry>, Fault> {
    let Some(work) = tasks::task(state, parent)?.and_then(|task| task.workflow) else {
        return Ok(Vec::new());
    };
    let entry = |row: &tasks::Task| {
        Ok(Entry {
            task: with_check(state, row)?,
            is_blocked: Standing::of(state, row)?.is_blocked(),
        })
    };
    tasks::subtasks(state, &work)?.iter().map(entry).collect()
}

/// Returns the number of a task's subtasks that are in review or in the merge queue.
///
/// # Errors
/// If the local state cannot be read.
pub fn submitted_subtasks(state: &dyn Read, parent: TaskId) -> Result<u32, Fault> {
    let work = tasks::task(state, parent)?.and_then(|task| task.workflow).unwrap_or_default();
    let is_submitted = |work: &tasks::Workflow| {
        matches!(work.stage, tasks::Stage::Review | tasks::Stage::Merging)
            && matches!(work.outcome(), tasks::Outcome::Result | tasks::Outcome::Answer)
    };
    let all = tasks::subtasks(state, &work)?;
    Ok(all.iter().map(|task| u32::from(task.workflow.as_ref().is_some_and(is_submitted))).sum())
}

/// Returns the name of the machine on which a task was created, if no other one has instructed it.
///
/// # Errors
/// If the local state cannot be read.
pub fn author_machine(state: &dyn Read, task: TaskId) -> Result<Option<String>, Fault> {
    let ledger = tasks::task(state, task)?.and_then(|task| task.settings()?.consent.clone());
    let authors: Vec<_> = ledger.iter().flat_map(|ledger| ledger.authors()).collect();
    let [node] = authors.as_slice() else { return Ok(None) };
    Ok(cluster::member(state, *node)?.map(|member| member.name))
}

/// One page of a list.
#[derive(Debug, Default)]
pub struct Page {
    /// The tasks, newest first. In a list of finished tasks, the latest to finish come first.
    pub tasks: Vec<Task>,
    /// The value of `before` for the next page, if there are further tasks.
    pub next: Option<TaskId>,
}

/// Returns up to `limit` tasks that follow the task `before`, with their checks. A page may be
/// empty and still have a next one.
///
/// # Errors
/// If the local state cannot be read.
pub fn list(
    state: &BoardView<'_>,
    filter: &Filter,
    mut before: Option<TaskId>,
    limit: usize,
) -> Result<Page, Fault> {
    if filter.kind == Some(Kind::Schedule) {
        return list_schedules(state, filter, before, limit);
    }
    let status = filter.status.map(into_status);
    let mut found = Vec::new();
    let finished_status = status.filter(|status| status.is_finished());
    let recent = finished_status.map(|status| finished::recent(state, status)).transpose()?;
    let sorted = recent.as_ref().map_or(&[][..], |recent| &recent.tasks);
    let position = |id: TaskId| sorted.iter().position(|row| row.id == id);
    // The sorted tasks come first, and all older ones follow by number.
    let start = before.map_or(Some(0), |id| Some(position(id)? + 1));
    let mut older_than = before;
    if let Some((recent, start)) = recent.as_ref().zip(start) {
        for row in sorted.iter().skip(start) {
            if filter.matches(state, row)? {
                if found.len() >= limit {
                    return Ok(Page { tasks: found, next: before });
                }
                found.push(with_check(state, row)?);
            }
            before = Some(row.id);
        }
        older_than = recent.rest_before;
        if older_than.is_none() {
            return Ok(Page { tasks: found, next: None });
        }
    }
    for _ in 0..LIST_SCAN_MAX / BATCH {
        let batch = tasks::list(state, status, older_than, BATCH)?;
        older_than = batch.tasks.last().map(|row| row.id);
        for row in batch.tasks.iter().filter(|row| position(row.id).is_none()) {
            if filter.matches(state, row)? {
                if found.len() >= limit {
                    return Ok(Page { tasks: found, next: before });
                }
                found.push(with_check(state, row)?);
            }
            before = Some(row.id);
        }
        if !batch.more {
            return Ok(Page { tasks: found, next: None });
        }
    }
    Ok(Page { tasks: found, next: before })
}

/// Lists schedules, which have their own index and a bounded number.
fn list_schedules(
    state: &BoardView<'_>,
    filter: &Filter,
    before: Option<TaskId>,
    limit: usize,
) -> Result<Page, Fault> {
    let mut rows = Vec::new();
    for row in tasks::schedules(state) {
        let row = row?;
        if before.is_none_or(|before| row.id < before) && filter.matches(state, &row)? {
            rows.push(row);
        }
    }
    rows.sort_by_key(|row| std::cmp::Reverse(row.id));
    let has_more = rows.len() > limit;
    rows.truncate(limit);
    let tasks = super::to_tasks(state, &rows)?;
    Ok(Page { tasks, next: if has_more { rows.last().map(|row| row.id) } else { None } })
}

fn with_check(state: &BoardView<'_>, row: &tasks::Task) -> Result<Task, Fault> {
    let mut task = to_task(state, row)?;
    let commits = task.board.as_mut().and_then(|work| work.code.as_mut());
    if let Some(commits) = commits.filter(|commits| commits.commit.is_some()) {
        commits.check = last_check(state, row.id)?;
    }
    Ok(task)
}

/// Returns the actions that the view's person can take on a task.
///
/// # Errors
/// If the local state cannot be read.
pub fn actions(state: &BoardView<'_>, task: TaskId) -> Result<Vec<Action>, Fault> {
    tasks::task(state, task)?.map_or(Ok(Vec::new()), |row| view::actions(state, &row))
}

/// Returns a task's latest check, which the lists of the tools leave out.
///
/// # Errors
/// If the local state cannot be read.
pub fn last_check(state: &dyn Read, task: TaskId) -> Result<Option<Check>, Fault> {
    code::last_check(state, task)
}

/// The known values of a task's fields.
#[derive(Debug, Default)]
pub struct Choices {
    /// The agents and people that are online.
    pub participants: Vec<Participant>,
    /// The added repositories, and the projects that workers offer.
    pub projects: BTreeSet<String>,
    /// The added repositories alone.
    pub repositories: BTreeSet<String>,
    /// The names of the folders of open agents, which are projects too.
    pub folders: BTreeSet<String>,
    /// The names of the machines.
    pub machines: BTreeSet<String>,
    /// The names of the profiles.
    pub profiles: Vec<String>,
    /// The names of the open rooms.
    pub rooms: Vec<String>,
}

/// Returns the project to preselect: that of the person's latest task, or else the first one.
///
/// # Errors
/// If the local state cannot be read.
pub fn usual_project(state: &dyn Read, choices: &Choices, person: &str) -> Result<String, Fault> {
    let latest = tasks::list(state, None, None, BATCH)?.tasks;
    let own = latest.iter().filter(|task| task.created_by == person);
    let mut used = own.filter_map(tasks::Task::settings).map(|work| &work.project);
    let usual = used.find(|project| choices.projects.contains(*project));
    let first = choices.repositories.first().or(choices.projects.first());
    Ok(usual.or(first).cloned().unwrap_or_default())
}

/// Returns the values that the forms of tasks offer.
///
/// # Errors
/// If the local state cannot be read.
pub fn choices(state: &dyn Read) -> Result<Choices, Fault> {
    let mut peers = conversations::peers(state, None, NAMES_MAX)?;
    peers.retain(|peer| peer.id.caller_kind().is_conversation() && !peer.name.is_empty());
    let participants = peers.iter().map(|peer| participant(state, &peer.id));
    let folders = peers.iter().filter_map(|peer| peer.cwd.rsplit(['/', '\\']).next());
    let added = repos::all(state)?.into_iter().filter(|repo| repo.target.is_some());
    let repositories: BTreeSet<_> = added.map(|repo| repo.name).collect();
    let members = cluster::members(state)?;
    let configs = tasks::worker_configs(state)?;
    let offered = configs.values().flat_map(|config| &config.offers).map(|offer| &offer.project);
    let projects = repositories.iter().chain(offered).cloned().collect();
    Ok(Choices {
        participants: participants.collect::<Result<_, _>>()?,
        projects,
        repositories,
        folders: folders.filter(|name| !name.is_empty()).map(str::to_owned).collect(),
        machines: members.into_iter().map(|member| member.name).collect(),
        profiles: profiles::all(state)?.into_iter().map(|profile| profile.name).collect(),
        rooms: rooms::list(state)?.into_iter().map(|room| room.id).collect(),
    })
}
