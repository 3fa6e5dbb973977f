//! Sentences that say why a task waits and what to do about it, or what happens next.

use nexus_contract::{board, spelling};
use nexus_domain::command::board::Placement;
use nexus_domain::command::repos::Pause;
use nexus_domain::tasks::{self, Hold, Stage, Task, Waiting, Work};
use nexus_domain::{Epoch, Fault, NodeId, Read, TaskId, agents, cluster, conversations, repos};
use nexus_node_format::tasks::short_commit;
use nexus_node_format::{join_names, time};

/// Returns why a task waits, and what to do about it.
pub(super) fn reason(state: &dyn Read, task: &Task, work: &Work) -> Result<Option<String>, Fault> {
    if !task.status.is_finished()
        && let Some(other) = crate::work::schedules::blocker(state, task)?
    {
        return Ok(Some(format!(
            "It can continue only after task {other} is done or cancelled, because a schedule runs \
             one task at a time."
        )));
    }
    own_reason(state, task, work)
}

/// Returns why a task waits, if its schedule lets it continue.
fn own_reason(state: &dyn Read, task: &Task, work: &Work) -> Result<Option<String>, Fault> {
    if let Some(hold) = work.hold().filter(|hold| **hold != Hold::Consent) {
        return held(state, task.id, hold).map(Some);
    }
    let dropped = work.code.as_ref().filter(|code| code.is_dropped());
    if let Some(commit) = dropped.and_then(|code| code.landed.as_ref()) {
        let (id, commit) = (task.id, short_commit(commit));
        return Ok(Some(format!(
            "Its target branch has dropped its commit {commit}. To land it again, run `nexus task \
             reopen {id} REASON`. To erase it, run `nexus task purge {id}`."
        )));
    }
    let Some(waiting) = tasks::waiting_for(state, task)? else { return approval(state, work) };
    let (id, placement) = (task.id, work.placement.clone().unwrap_or_default());
    Ok(Some(match waiting {
        Waiting::Confirmation => {
            format!("It waits for a person to run `nexus task approve-start {id}`.")
        }
        Waiting::Dependencies(open) => dependencies(work, &open),
        Waiting::Subtasks(open) => subtasks(&open),
        Waiting::ParentBudget(parent) => parent_budget(parent),
        Waiting::Occurrence(other) => {
            format!("It waits for task {other}, because a schedule runs one task at a time.")
        }
        Waiting::UnknownProject { known } => unknown_project(state, id, work, known)?,
        Waiting::NoWorker => no_worker(&work.project, placement.machine.as_deref()),
        Waiting::UnknownMachine { known } => {
            let name = placement.machine.unwrap_or_default();
            let fix = edit_command(id, "on", &name, &known);
            format!("No machine is called {name}{} Run {fix}.", alternatives(&name, &known))
        }
        Waiting::NoSuchAgent { known } => missing_agent(id, &placement, &known),
        Waiting::Offline(nodes) => {
            format!("Its workers are offline: wake or start {}.", names(state, &nodes, "or")?)
        }
        Waiting::Broken(problems) => broken_workers(state, &problems)?,
        Waiting::Busy(nodes) => format!(
            "It starts when an agent finishes on {}. A higher `--max-agents` runs more at once.",
            names(state, &nodes, "or")?
        ),
        Waiting::Paused(node, pause) => paused(id, work, &names(state, &[node], "or")?, &pause),
        Waiting::Consent(nodes) => format!(
            "It waits for consent on {}, whose owner sees the request in `nexus inbox`.",
            names(state, &nodes, "or")?
        ),
        Waiting::Declined(nodes) => declined(id, &names(state, &nodes, "and")?),
        Waiting::OverBudget(nodes) => format!(
            "The daily token limit is reached on {}: wait until tomorrow, or raise it there with \
             `nexus task limit`.",
            names(state, &nodes, "and")?
        ),
        Waiting::Owner => format!(
            "It starts once its owner's machine is below its daily token limit. `nexus task \
             reassign {id}` gives it to another agent."
        ),
        Waiting::FreeAgent => {
            "It goes to the next free agent. To start agents for tasks, run `nexus repo add` in a \
             git repository."
                .to_owned()
        }
        Waiting::Check(node) => pending_check(state, node)?,
        Waiting::FirstReview(node) => pending_review(state, work, node)?,
        Waiting::Queue { ahead: 1 } => "It waits for the task before it.".to_owned(),
        Waiting::Queue { ahead } => format!("It waits for the {ahead} tasks before it."),
        Waiting::NoMerger => no_merger(state, work)?,
        Waiting::Blocked(why) => {
            format!("It continues by itself once this is resolved: {}.", why.trim_end_matches('.'))
        }
    }))
}

/// Returns why a worker's task stays in progress while writes are blocked, which the log cannot
/// record. Only the worker's machine knows whether the agent has finished.
pub(super) fn without_quorum(work: &board::Work, has_result: bool) -> Option<&'static str> {
    if has_result {
        return Some(
            "Its agent has finished, and the result waits until a majority of the machines is \
             reachable: see `nexus status`.",
        );
    }
    let is_running = work.stage == board::Stage::InProgress && work.started_on.is_some();
    (is_running && work.waiting.is_none()).then_some(
        "Any result waits until its worker reaches a majority of the machines: see `nexus status`.",
    )
}

fn no_merger(state: &dyn Read, work: &Work) -> Result<String, Fault> {
    let repo = work.repo().map(|id| repos::repository(state, id)).transpose()?.flatten();
    let advice = repos::permanent_merger_advice(state, &repo.unwrap_or_default())?;
    let advice = advice.as_deref().unwrap_or("wake one from `nexus repo list`");
    Ok(format!("No machine that can merge it is online: {advice}."))
}

fn paused(id: TaskId, work: &Work, machine: &str, Pause { agent, until, why }: &Pause) -> String {
    // The task of an offer stays with its worktree.
    let advice = if work.started.is_some() && work.repo().is_none() {
        format!(" To start over on another machine, run `nexus task reassign {id}`.")
    } else {
        String::new()
    };
    let end = time::text(*until);
    format!("It starts at {end}, when the pause of {agent} on {machine} ends ({why}).{advice}")
}

fn declined(id: TaskId, machines: &str) -> String {
    format!(
        "It waits for another machine, because consent was declined on {machines}. `nexus task \
         reassign {id}` asks again about the task, and `nexus repo add` there about the settings \
         and the target branch."
    )
}

fn subtasks(open: &[TaskId]) -> String {
    let names = open.iter().map(TaskId::to_string).collect::<Vec<_>>().join(", ");
    format!("It waits for its subtasks: {names}.")
}

fn parent_budget(parent: TaskId) -> String {
    format!("It resumes when the token limit of its parent task {parent} is raised.")
}

fn dependencies(work: &Work, open: &[TaskId]) -> String {
    let open: Vec<_> = open.iter().map(TaskId::to_string).collect();
    let is_stacked = work.change.as_ref().is_some_and(|change| change.is_stacked);
    let what = if is_stacked { "a checked result of task" } else { "task" };
    format!("It waits for {what} {}, and then starts by itself.", open.join(", "))
}

fn held(state: &dyn Read, id: TaskId, hold: &Hold) -> Result<String, Fault> {
    Ok(match hold {
        Hold::RedBase(commit) => format!(
            "The check also fails without this task, on commit {}. The task resumes when its \
             target branch moves or passes, or the check changes. To retry now, run `nexus task \
             reassign {id}`.",
            short_commit(commit)
        ),
        Hold::Consent => "It waits for consent.".to_owned(),
        Hold::Conflict(other) => {
            format!("It waits for task {other}, which resolves a conflict in the same files first.")
        }
        Hold::Dependency(other) => {
            let work = tasks::task(state, *other)?.and_then(|task| task.work);
            // A task that is done, but has not landed, has a pull request.
            let words = work.as_ref().filter(|work| work.stage != Stage::Done).map(Work::words);
            let words = words.unwrap_or("has an open pull request");
            format!("It lands after task {other}, which {words}.")
        }
    })
}

/// Returns a sentence if the task's agent waits for an approval. It leaves out the request, which
/// only those who may answer it can see.
fn approval(state: &dyn Read, work: &Work) -> Result<Option<String>, Fault> {
    let owner = work.owner.as_deref().filter(|_| work.stage == Stage::InProgress);
    let Some((agent, session)) = owner.and_then(|id| id.split_once(':')) else { return Ok(None) };
    let is_asking =
        agents::waiting(state)?.iter().any(|it| it.agent == agent && it.session == session);
    Ok(is_asking.then(|| "Its agent needs approval to continue: see `nexus inbox`.".to_owned()))
}

/// Returns the clause that says how to retry an escalated task.
pub(super) fn retry(id: &str) -> String {
    format!("run `nexus task reassign {id}`; its `--comment` gives the agent instructions")
}

fn unknown_project(
    state: &dyn Read,
    id: TaskId,
    work: &Work,
    mut known: Vec<String>,
) -> Result<String, Fault> {
    let name = &work.project;
    let agents = conversations::peers(state, None, usize::MAX)?;
    let folders = agents.iter().filter_map(|agent| agent.cwd.rsplit(['/', '\\']).next());
    known.extend(folders.map(str::to_owned));
    let suggestion = suggestion(name, &known).unwrap_or_else(|| ".".to_owned());
    let fix = if work.epoch == Epoch(0) {
        format!("Run {}", edit_command(id, "project", name, &known))
    } else {
        "Cancel the task and add it again".to_owned()
    };
    Ok(format!(
        "No machine has {name}{suggestion} {fix}, or run `nexus repo add` in that repository."
    ))
}

/// Returns the command that replaces an unknown name: with the closest known name, if one is close
/// and needs no quotes in a shell.
fn edit_command(id: TaskId, flag: &str, name: &str, known: &[String]) -> String {
    let is_plain = |name: &str| {
        !name.starts_with('-') && name.chars().all(|it| it.is_alphanumeric() || "._-".contains(it))
    };
    let nearest = spelling::nearest(name, known.iter().map(String::as_str));
    let value = nearest.filter(|name| is_plain(name)).unwrap_or("NAME");
    format!("`nexus task edit {id} --{flag} {value}`")
}

fn missing_agent(id: TaskId, placement: &Placement, known: &[String]) -> String {
    let name = placement.agent.as_deref().unwrap_or_default();
    let (source, fix) = match &placement.profile {
        Some(profile) => (
            format!(" of the profile {profile}"),
            format!("`nexus profile set {profile} --agent NAME`"),
        ),
        None => (String::new(), edit_command(id, "agent", name, known)),
    };
    format!(
        "No worker for it has the agent {name}{source}{} Run {fix}, or install that agent on a \
         worker.",
        alternatives(name, known)
    )
}

fn pending_review(state: &dyn Read, work: &Work, node: Option<NodeId>) -> Result<String, Fault> {
    let profile = work.first_reviewer.as_deref().unwrap_or_default();
    let progress = match node {
        Some(node) => format!("is reviewing it on {}", names(state, &[node], "or")?),
        None => "has no available worker".to_owned(),
    };
    Ok(format!("Its first reviewer {profile} {progress}. A person need not wait for that."))
}

fn pending_check(state: &dyn Read, checker: Option<NodeId>) -> Result<String, Fault> {
    let Some(node) = checker else {
        return Ok(
            "Its commit is not checked yet: no machine that may check it is available.".into()
        );
    };
    Ok(format!("Its commit is being checked on {}.", names(state, &[node], "or")?))
}

fn broken_workers(state: &dyn Read, problems: &[(NodeId, String)]) -> Result<String, Fault> {
    let mut sentences = Vec::new();
    for (node, why) in problems {
        let name = names(state, &[*node], "or")?;
        sentences.push(format!("Worker {name} cannot start it: {}.", why.trim_end_matches('.')));
    }
    Ok(sentences.join(" "))
}

fn no_worker(project: &str, machine: Option<&str>) -> String {
    let project = if project.is_empty() { "tasks without a project" } else { project };
    let fix = "run `nexus repo add --max-agents 1` in a clone";
    match machine {
        Some(name) => format!("Machine {name} starts no agents for {project}: {fix} there."),
        None => format!("No machine starts agents for {project}: {fix}."),
    }
}

/// Returns the end of a sentence about an unknown name: the closest known name, if one is close.
fn suggestion(name: &str, known: &[String]) -> Option<String> {
    let nearest = spelling::nearest(name, known.iter().map(String::as_str))?;
    Some(format!("; did you mean {nearest}?"))
}

/// Like [`suggestion`], but lists all known names if none is close.
fn alternatives(name: &str, known: &[String]) -> String {
    suggestion(name, known).unwrap_or_else(|| format!(" (known: {}).", known.join(", ")))
}

fn names(state: &dyn Read, nodes: &[NodeId], last: &str) -> Result<String, Fault> {
    let mut names = Vec::new();
    for node in nodes {
        names.extend(cluster::member(state, *node)?.map(|member| member.name));
    }
    Ok(join_names(&names.iter().map(String::as_str).collect::<Vec<_>>(), last))
}

/// Returns the sentence about who gets a new task that is ready and waits for nothing.
pub(super) fn next_step(state: &dyn Read, work: &Work) -> Result<String, Fault> {
    let mut workers = tasks::worker_configs(state)?;
    workers.retain(|_, config| config.offer_for(&work.project).is_some());
    let nodes: Vec<NodeId> = workers.into_keys().collect();
    let worker = match work.placement.as_ref().and_then(|placement| placement.machine.as_ref()) {
        Some(machine) => format!("Worker {machine}"),
        None if nodes.len() == 1 => format!("Worker {}", names(state, &nodes, "or")?),
        None => "A worker".to_owned(),
    };
    Ok(if repos::by_name(state, &work.project)?.is_some() {
        format!(" {worker} will start an agent in the repository {}.", work.project)
    } else if work.placement.is_some() {
        format!(" {worker} will start an agent.")
    } else {
        format!(" {worker} will start an agent, unless an open one is free.")
    })
}

/// Returns a sentence for each dependency of a new task that is already done, which suggests a
/// wrong id.
pub(super) fn finished_dependencies(state: &dyn Read, work: &Work) -> Result<String, Fault> {
    let mut sentences = String::new();
    for needed in &work.needs {
        if tasks::task(state, *needed)?.is_some_and(|task| task.stage() == Stage::Done) {
            sentences +=
                &format!(" Task {needed} is already done, so this one does not wait for it.");
        }
    }
    Ok(sentences)
}
