//! The problems of repositories that need a person. They are derived from the state, so an alert
//! ends with its cause.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use nexus_ids::{Epoch, RepoId, TaskId};

use super::{Repository, RescuedHead, Target, all, landing_machines, origin, tasks_of, workers};
use crate::cluster;
use crate::kernel::store::{Fault, Read};
use crate::protocol::limits::team::SCAN_MAX;
use crate::protocol::problem::{Cause, Problem};
use crate::work::consent;
use crate::work::tasks::{self, Hold, Routing, Stage, Waiting};

/// A problem of a repository.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alert {
    /// The repository's id.
    pub repo: RepoId,
    /// The repository's name.
    pub name: String,
    /// A key that is unique in the cluster, and stays the same while the problem lasts. A problem
    /// that recurs gets a new key, so that people are notified again.
    pub key: String,
    /// The task that shows the problem.
    pub task: Option<TaskId>,
    /// True if tasks cannot land until the problem is fixed.
    pub is_stuck: bool,
    /// The problem and its fix.
    pub text: String,
    /// The tasks that origin has refused for this reason, with their epochs.
    pub refused: Vec<(TaskId, Epoch)>,
}

impl Alert {
    fn stuck(repo: &Repository, key: &str, text: String) -> Self {
        let key = format!("{:.12}:{key}", repo.id);
        let name = repo.name.clone();
        let refused = Vec::new();
        Self { repo: repo.id.clone(), name, key, task: None, is_stuck: true, text, refused }
    }

    fn warning(repo: &Repository, key: &str, text: String) -> Self {
        Self { is_stuck: false, ..Self::stuck(repo, key, text) }
    }
}

/// Returns the problems of all added repositories.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn alerts(state: &dyn Read) -> Result<Vec<Alert>, Fault> {
    let mut found = Vec::new();
    for repo in all(state)?.iter().filter(|repo| repo.target.is_some()) {
        for target in repo.stored_targets() {
            let key = format!("origin:{}:{}", target.branch, target.problem_index.unwrap_or(0));
            // The forge's alert already asks for the login.
            let is_repeated =
                |it: &&Problem| is_login(it) && repo.forge_problem.iter().any(is_login);
            let problem = target.problem.as_ref().filter(|it| !is_repeated(it));
            found.extend(problem.map(|problem| Alert::stuck(repo, &key, problem.text.clone())));
            found.extend(no_merger(state, repo, target)?);
            found.extend(target.rescued.iter().map(|it| rescued(repo, target, it)));
        }
        let disagreement = origin::disagreement(state, repo)?;
        found.extend(disagreement.map(|text| Alert::warning(repo, "origins", text)));
        found.extend(declined_changes(state, repo)?);
        found.extend(missing_labels(state, repo)?);
        found.extend(red_bases(state, repo)?);
        found.extend(refusals(state, repo)?);
        let key = format!("forge:{}", repo.forge_problem_index.unwrap_or(0));
        found.extend(repo.forge_problem.clone().map(|it| Alert::stuck(repo, &key, it.text)));
        for task in tasks::followed_pull_requests(state, &repo.id)? {
            let id = task.id;
            let code = task.workflow.and_then(|work| work.code).unwrap_or_default();
            let Some(pull) = code.pull else { continue };
            let Some(problem) = pull.problem else { continue };
            let link = code.pull_request.map(|url| format!(". See {url}")).unwrap_or_default();
            let text = format!("the pull request of task {id} needs a person: {problem}{link}");
            let key = format!("pull:{id}:{}", pull.problem_index.unwrap_or(0));
            let alert = Alert::warning(repo, &key, text);
            found.push(Alert { task: Some(id), ..alert });
        }
        found.extend(single_copy(state, repo)?);
    }
    Ok(found)
}

fn is_login(problem: &Problem) -> bool {
    problem.cause().is_some_and(Cause::is_login)
}

fn rescued(repo: &Repository, target: &Target, head: &RescuedHead) -> Alert {
    let name = &target.branch;
    let branch = &head.branch;
    let why = head.why.trim_end_matches('.');
    let text = format!(
        "{branch} keeps commits that are no longer on {name}: {why}. Get them with `git fetch \
         nexus`, then run `git push nexus --delete {branch}`"
    );
    Alert::warning(repo, &format!("{branch}:{name}"), text)
}

/// Returns the fix for a queue without a merger, if some machines may not merge its tasks, because
/// they are temporary or have another origin.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn permanent_merger_advice(
    state: &dyn Read,
    repo: &Repository,
) -> Result<Option<String>, Fault> {
    let allowed = landing_machines(state, repo)?;
    for holder in repo.holders.iter().filter(|it| it.is_added && !allowed.contains(&it.node)) {
        let why = origin::other_origin(state, repo, holder.node, holder.origin.as_deref())?;
        if why.is_some() && !crate::work::senders::is_restricted(state, holder.node)? {
            return Ok(why);
        }
    }
    if workers(state, &repo.id)?.iter().all(|worker| allowed.contains(worker)) {
        return Ok(None);
    }
    let name = allowed.first().map(|node| cluster::display_name(state, *node)).transpose()?;
    let start = name.map(|name| format!("start {name}, or ")).unwrap_or_default();
    Ok(Some(format!(
        "temporary machines cannot push to origin; {start}run `nexus repo add` in a clone on a \
         permanent machine"
    )))
}

fn no_merger(state: &dyn Read, repo: &Repository, target: &Target) -> Result<Option<Alert>, Fault> {
    let Some(first) = tasks::first_in_queue(state, target)? else { return Ok(None) };
    let mergers = tasks::mergers(state, repo)?.into_iter();
    let problems: Option<Vec<&str>> = mergers.map(|node| repo.workspace_problem(node)).collect();
    let Some(problems) = problems else { return Ok(None) };
    let offline = "no worker is online; start one, or run `nexus repo add` on another machine";
    let advice = permanent_merger_advice(state, repo)?;
    let offline = advice.as_deref().unwrap_or(offline);
    let branch = &target.branch;
    let why = problems.first().copied().unwrap_or(offline);
    let text = format!("approved tasks cannot land on {branch}: {why}");
    // Each merger gets a new epoch. Faulty machines pass the merge around during one problem.
    let work = tasks::task(state, first)?.and_then(|task| task.workflow);
    let epoch = if problems.is_empty() { work.map_or(0, |work| work.epoch.0) } else { 0 };
    Ok(Some(Alert::stuck(repo, &format!("merger:{branch}:{first}:{epoch}"), text)))
}

/// Returns one alert for each result that no worker may check or merge, for lack of a label.
fn missing_labels(state: &dyn Read, repo: &Repository) -> Result<Vec<Alert>, Fault> {
    let mut found = Vec::new();
    let stages = [Stage::Review, Stage::Merging];
    for task in stages.into_iter().flat_map(|it| tasks::in_stage(state, it).take(SCAN_MAX)) {
        let task = task?;
        let has_needs = task.workflow.as_ref().is_some_and(|work| {
            work.repo() == Some(&repo.id)
                && !(work.needed_labels().is_empty() && repo.needed_labels().is_empty())
        });
        if has_needs && let Some(Waiting::NoSuchLabel { needs }) = tasks::waiting_for(state, &task)?
        {
            let id = task.id;
            let labels = needs.join(", ");
            let text = format!(
                "no worker has the labels to check or merge task {id}: {labels}. Add them with \
                 `nexus machine labels` on a worker"
            );
            let alert = Alert::stuck(repo, &format!("labels:{id}"), text);
            found.push(Alert { task: Some(id), ..alert });
        }
    }
    Ok(found)
}

/// Returns one alert for each declined head or change of settings that stops a task.
fn declined_changes(state: &dyn Read, repo: &Repository) -> Result<Vec<Alert>, Fault> {
    let mut found: Vec<Alert> = Vec::new();
    let has_decline = repo.stored_targets().any(|target| {
        let branch = Some(target.branch.as_str());
        repo.holders.iter().any(|it| consent::declined_change(repo, branch, it.node).is_some())
    });
    if !has_decline {
        return Ok(found);
    }
    let routing = Routing::load(state)?;
    let stages = [Stage::Ready, Stage::Review, Stage::Merging];
    for task in stages.into_iter().flat_map(|it| tasks::in_stage(state, it).take(SCAN_MAX)) {
        let task = task?;
        let Some(work) = &task.workflow else { continue };
        for node in routing.blockers(state, repo, &task, work)? {
            let declined = consent::declined_change(repo, work.branch(), node);
            let Some((change, revision)) = declined else { continue };
            let machine = cluster::display_name(state, node)?;
            let text = format!(
                "tasks cannot continue, because {machine} declined the new {change}. To be asked \
                 again, run `nexus repo add` in the clone on {machine}, then `nexus access \
                 consent`; or add a worker on another machine"
            );
            let alert = Alert::stuck(repo, &format!("declined:{node}:{revision}"), text);
            if found.iter().all(|known| known.key != alert.key) {
                found.push(Alert { task: Some(task.id), ..alert });
            }
        }
    }
    Ok(found)
}

/// Returns one alert for each target on whose failing head a task waits.
fn red_bases(state: &dyn Read, repo: &Repository) -> Result<Vec<Alert>, Fault> {
    let mut found: Vec<Alert> = Vec::new();
    for task in tasks::held(state).take(SCAN_MAX) {
        let task = task?;
        let id = task.id;
        let Some(work) = task.workflow.filter(|work| work.repo() == Some(&repo.id)) else {
            continue;
        };
        let Some(Hold::RedBase(commit)) = work.hold() else { continue };
        let Some(Target { branch, head, .. }) = repo.target_for(work.branch()) else { continue };
        let text = format!(
            "the check fails on {branch} at {commit:.7}, even without the changes of task {id}. \
             Fix {branch} or the check, and waiting tasks resume; `nexus task reassign {id}` \
             retries now, and `nexus repo check` shows the failure"
        );
        let alert = Alert::stuck(repo, &format!("red-base:{branch}:{commit:.7}"), text);
        if head.commit == *commit && found.iter().all(|known| known.key != alert.key) {
            found.push(Alert { task: Some(id), ..alert });
        }
    }
    Ok(found)
}

/// Returns one alert for each reason for which origin has refused several tasks of a target.
fn refusals(state: &dyn Read, repo: &Repository) -> Result<Vec<Alert>, Fault> {
    let mut groups = BTreeMap::<_, Vec<(TaskId, Epoch, String)>>::new();
    for task in tasks::in_stage(state, Stage::Escalated).take(SCAN_MAX) {
        let task = task?;
        let Some(work) = task.workflow.filter(|work| work.repo() == Some(&repo.id)) else {
            continue;
        };
        let why =
            work.attention_reason.as_ref().filter(|it| it.cause() == Some(Cause::PushRefused));
        let Some(why) = why else { continue };
        if !work.can_be_requeued() {
            continue;
        }
        // Sizes, commit ids, paths and the branches of pull requests differ from push to push.
        let varies = |letter: char| letter.is_ascii_digit() || letter == '/';
        let cause: String = why.split_whitespace().filter(|word| !word.contains(varies)).collect();
        let group = groups.entry((work.branch().map(String::from), cause)).or_default();
        group.push((task.id, work.epoch, why.text.clone()));
    }
    let mut found = Vec::new();
    for mut group in groups.into_values() {
        group.sort_by_key(|(id, ..)| *id);
        let [(first, epoch, why), _, ..] = group.as_slice() else { continue };
        let ids: Vec<String> = group.iter().map(|(id, ..)| id.to_string()).collect();
        let text = format!(
            "{} tasks cannot land, because {}.\nFix the cause, then retry them all with `nexus \
             task approve {}`",
            ids.len(),
            why.trim_end_matches('.'),
            ids.join(" ")
        );
        let alert = Alert::warning(repo, &format!("refused:{first}:{}", epoch.0), text);
        let refused = group.iter().map(|(id, epoch, _)| (*id, *epoch)).collect();
        found.push(Alert { refused, ..alert });
    }
    Ok(found)
}

/// Returns an alert if only one of several permanent machines keeps landed work that origin lacks.
fn single_copy(state: &dyn Read, repo: &Repository) -> Result<Option<Alert>, Fault> {
    let [holder] = repo.holders.as_slice() else { return Ok(None) };
    let is_on_origin = |target: &Target| target.origin_tip.as_ref() == Some(&target.head.commit);
    if repo.stored_targets().all(is_on_origin)
        || cluster::members(state)?.iter().filter(|it| it.temporary.is_none()).count() < 2
    {
        return Ok(None);
    }
    for task in tasks_of(state, &repo.id).take(SCAN_MAX) {
        if task?.workflow.and_then(|work| work.code?.landed).is_some() {
            let text = format!(
                "landed work has a single copy, on {}: push it to origin, or run `nexus repo add \
                 --max-agents 0` in a clone on another machine",
                cluster::display_name(state, holder.node)?
            );
            return Ok(Some(Alert::warning(repo, "single-copy", text)));
        }
    }
    Ok(None)
}
