//! The board and the lists of tasks for the web UI, with filters. Every query reads a bounded
//! number of rows, and says where more may be.

use std::collections::BTreeSet;

use nexus_contract::board::{Check, Participant, Stage};
use nexus_contract::tasks::{ASSIGNEE, Task, TaskStatus};
use nexus_domain::{
    Fault, Read, TaskId, cluster, conversations, people, profiles, repos, rooms, tasks,
};
use nexus_node_core::caller::participant;

use super::board::{DONE_MAX, LISTED, STAGE_MAX, awaits_pull_request, stage_page};
use super::{code, from_metadata, into_status, to_task, view};

/// The number of tasks of each stage among which the board looks for those that match a filter.
const STAGE_SCAN_MAX: usize = 250;
/// The number of tasks among which one page of a list looks.
const LIST_SCAN_MAX: usize = 2_000;
/// The number of tasks that a list reads at once.
const BATCH: usize = 200;
/// The maximum number of agents and people that a form suggests.
const NAMES_MAX: usize = 100;

/// The conditions that a task has to meet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// The status, whose index a list reads.
    pub status: Option<TaskStatus>,
    /// The stages; empty for any.
    pub stages: Vec<Stage>,
    /// The repository or project.
    pub project: Option<String>,
    /// The id or name of the owner or assignee.
    pub owner: Option<String>,
    /// The task's number, or words that its title contains.
    pub text: Option<String>,
}

impl Filter {
    fn matches(&self, state: &dyn Read, row: &tasks::Task) -> Result<bool, Fault> {
        let project = row.work.as_ref().map_or("", |work| &work.project);
        let is_in_project = |wanted: &String| wanted.to_lowercase() == project.to_lowercase();
        let is_match = (self.stages.is_empty() || self.stages.contains(&view::stage(row.stage())))
            && self.project.as_ref().is_none_or(is_in_project)
            && self.text.as_deref().is_none_or(|text| has_text(row, text));
        let Some(wanted) = self.owner.as_ref().filter(|_| is_match) else { return Ok(is_match) };
        let Some(owner) = owner(row) else { return Ok(false) };
        if owner == *wanted || row.work.is_some() {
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
    if let Some(work) = &row.work {
        return work.owner.clone();
    }
    if row.stage() == tasks::Stage::Ready {
        let metadata = from_metadata(row.metadata.as_deref()?).ok()?;
        return metadata.get(ASSIGNEE)?.as_str().map(str::to_owned);
    }
    matches!(row.stage(), tasks::Stage::InProgress | tasks::Stage::Done)
        .then(|| row.updated_by.clone())
}

/// The tasks on the board.
#[derive(Debug, Default)]
pub struct Board {
    /// The tasks. Those that need action come first.
    pub tasks: Vec<Task>,
    /// The stages that may have more.
    pub more_in: Vec<Stage>,
}

/// Returns the open tasks and the latest finished ones, with their checks.
///
/// # Errors
/// If the local state cannot be read.
pub fn board(state: &dyn Read, filter: &Filter) -> Result<Board, Fault> {
    let mut board = Board::default();
    for stage in LISTED {
        let limit = if stage == tasks::Stage::Done { DONE_MAX } else { STAGE_MAX };
        let scanned = if *filter == Filter::default() { limit } else { STAGE_SCAN_MAX };
        let page = stage_page(state, stage, scanned)?;
        // Tasks with and without criteria have a limit each, so that neither kind hides the other.
        let (mut with_criteria, mut without, mut has_more) = (0..limit, 0..limit, page.more);
        for row in &page.tasks {
            if !filter.matches(state, row)? {
                continue;
            }
            let room = if row.work.is_some() { &mut with_criteria } else { &mut without };
            if awaits_pull_request(row) || room.next().is_some() {
                board.tasks.push(with_check(state, row)?);
            } else {
                has_more = true;
            }
        }
        board.more_in.extend(has_more.then(|| view::stage(stage)));
    }
    Ok(board)
}

/// One page of a list.
#[derive(Debug, Default)]
pub struct Page {
    /// The tasks, newest first.
    pub tasks: Vec<Task>,
    /// The value of `before` for the next page, if there are older tasks.
    pub next: Option<TaskId>,
}

/// Returns up to `limit` tasks that are older than `before`, with their checks. A page may be empty
/// and still have a next one.
///
/// # Errors
/// If the local state cannot be read.
pub fn list(
    state: &dyn Read,
    filter: &Filter,
    mut before: Option<TaskId>,
    limit: usize,
) -> Result<Page, Fault> {
    let mut found = Vec::new();
    for _ in 0..LIST_SCAN_MAX / BATCH {
        let batch = tasks::list(state, filter.status.map(into_status), before, BATCH)?;
        for row in &batch.tasks {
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

fn with_check(state: &dyn Read, row: &tasks::Task) -> Result<Task, Fault> {
    let mut task = to_task(state, row)?;
    let commits = task.board.as_mut().and_then(|work| work.code.as_mut());
    if let Some(commits) = commits.filter(|commits| commits.commit.is_some()) {
        commits.check = last_check(state, row.id)?;
    }
    Ok(task)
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
    /// The names of the machines.
    pub machines: BTreeSet<String>,
    /// The names of the profiles.
    pub profiles: Vec<String>,
    /// The names of the open rooms.
    pub rooms: Vec<String>,
}

/// Returns the values that the forms of tasks offer.
///
/// # Errors
/// If the local state cannot be read.
pub fn choices(state: &dyn Read) -> Result<Choices, Fault> {
    let peers = conversations::peers(state, None, NAMES_MAX)?.into_iter();
    let peers = peers.filter(|peer| peer.id.contains(':') && !peer.name.is_empty());
    let added = repos::all(state)?.into_iter().filter(|repo| repo.target.is_some());
    let offers = tasks::worker_configs(state)?.into_values().flat_map(|config| config.offers);
    Ok(Choices {
        participants: peers.map(|peer| participant(state, &peer.id)).collect::<Result<_, _>>()?,
        projects: added.map(|repo| repo.name).chain(offers.map(|offer| offer.project)).collect(),
        machines: cluster::members(state)?.into_iter().map(|member| member.name).collect(),
        profiles: profiles::all(state)?.into_iter().map(|profile| profile.name).collect(),
        rooms: rooms::list(state)?.into_iter().map(|room| room.id).collect(),
    })
}
