//! The language of the scripts: batches, origin, pull requests and undoing.
//!
//! `passed "1:3|2:4"` reports a batch in which task 1 became commit 3, and task 2 commit 4.
//! `decided TASK VERDICT` reports on one task. Both go to the first task of the queue, in its
//! current epoch, and use the head and the tasks' results. `to=`, `epoch=`, `onto=` and `result=`
//! change that.

use goldenscript::ArgumentConsumer;
use nexus_domain::command::RepoCommand;
use nexus_domain::command::landing::{
    Batch, Candidate, Change, ChangePlan, Follow, PullRequestNews, Verdict,
};
use nexus_domain::command::repos::{Report, Stored};
use nexus_domain::command::workers::ProjectFacts;
use nexus_domain::repos::{self, Target};
use nexus_domain::{CommitId, MemoryStore, TaskId, tasks};

use super::repos::{check, commit, copies, repo, stored, work};
use super::team::{given, list, words};
use super::{Result, Runner, key, position, text};

impl Runner {
    /// Creates a team in which only alpha has shop, with the mode `land=`. It works on `tasks=`
    /// tasks.
    pub(super) fn one_worker(&mut self, args: &mut ArgumentConsumer<'_>) -> Result<String> {
        self.two_workers()?;
        self.line("repo-remove node=50 as=pat")?;
        self.line(&format!("repo-add shop most=4 land={} as=pia", given(args, "land", "merge")))?;
        for _ in 0..key(args, "tasks")?.unwrap_or(1_u32) {
            self.line("plan work project=shop as=pia")?;
        }
        self.fire_due().map(|_| String::new())
    }
}

/// Parses a command; `None` if the word is not one of these.
pub(super) fn command(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<RepoCommand>> {
    Ok(Some(match name {
        "passed" | "decided" => merge_report(state, name, args)?,
        "follow-origin" => RepoCommand::Follow(Box::new(Follow {
            repo: repo(args),
            branch: given(args, "branch", "main"),
            from: args.take_key("from").map(commit),
            to: stored(args)?,
            origin_tip: args.take_key("tip").map(commit),
            accepted: list(args, "accepted", "").iter().map(|word| commit(word)).collect(),
            lost: list(args, "lost", "").iter().map(|word| commit(word)).collect(),
            rescue: args.take_key("rescue").map(text).map(Into::into),
            dropped: key(args, "dropped")?.map(|task| vec![TaskId(task)]),
            pushed: None,
        })),
        "stuck" => RepoCommand::SetStuck {
            repo: repo(args),
            branch: args.take_key("branch").map(text),
            problem: args.next_pos().map(text).map(Into::into),
        },
        "drop-rescued" => RepoCommand::DropRescued { repo: repo(args), branch: words(args) },
        "forge" => RepoCommand::PullRequest {
            task: position(args, "task")?,
            number: key(args, "number")?.unwrap_or(7),
            news: match words(args).as_str() {
                "merged" => PullRequestNews::Merged(args.next_pos().map(commit)),
                "closed" => PullRequestNews::Closed("its pull request was closed".into()),
                "open" => PullRequestNews::Open(args.next_pos().map(text).map(Into::into)),
                "status" => PullRequestNews::Status {
                    status: tasks::PullStatus {
                        step: tasks::PullStep::AwaitsReview,
                        open_threads: key(args, "threads")?.unwrap_or(0),
                        withheld: list(args, "withheld", ""),
                        awaited: Some(list(args, "awaited", "")).filter(|it| !it.is_empty()),
                    },
                    problem: args.next_pos().map(text).map(Into::into),
                },
                "posted" => PullRequestNews::Posted { step: position(args, "step")? },
                word @ ("round" | "conflict") => PullRequestNews::Round {
                    text: words(args),
                    keys: list(args, "keys", ""),
                    is_counted: word == "round",
                },
                _ => PullRequestNews::Feedback { text: words(args), keys: list(args, "keys", "") },
            },
        },
        "task-revert" => RepoCommand::Revert {
            task: position(args, "task")?,
            base: commit(&words(args)),
            result: stored(args)?,
            change: Change { id: "ff".into(), message: "Revert it".into() },
        },
        "task-purge" => RepoCommand::Purge { task: position(args, "task")? },
        "rename-target" => RepoCommand::RenameTarget {
            repo: repo(args),
            branch: args.next_pos().map(text),
            tasks: Vec::from_iter(key(args, "task")?.map(TaskId)),
        },
        "report-project" => RepoCommand::ReportProject {
            repo: repo(args),
            head: commit(args.next_pos().unwrap_or_default()),
            facts: ProjectFacts {
                needs: Vec::from_iter(args.take_key("labels").map(text)),
                has_preview: key(args, "preview")?.unwrap_or(false),
            },
        },
        "keep-copy" => RepoCommand::KeepCopy { repo: repo(args) },
        _ => return Ok(None),
    }))
}

/// Parses a submission's `change=` and `message=`.
pub(super) fn change(args: &mut ArgumentConsumer<'_>) -> Option<Change> {
    let id = args.take_key("change").map(text)?;
    Some(Change { id, message: given(args, "message", "Add it") })
}

/// Parses a new task's `branch=`, `stack=` and `issue=`.
pub(super) fn plan(args: &mut ArgumentConsumer<'_>) -> Option<ChangePlan> {
    let [branch, stack, issue] = ["branch", "stack", "issue"].map(|it| args.take_key(it).map(text));
    let plan = ChangePlan { branch, is_stacked: stack.is_some(), issue, reverts: None };
    (plan != ChangePlan::default()).then_some(plan)
}

fn merge_report(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<RepoCommand> {
    let repository = repos::repository(state, &repo(args))?.ok_or("no repository")?;
    let target = repository.target_for(args.take_key("branch")).ok_or("no target")?;
    let recipient = match key(args, "to")? {
        Some(task) => task,
        None => tasks::first_in_queue(state, &target)?.ok_or("no task is being merged")?,
    };
    let epoch = key(args, "epoch")?.unwrap_or(work(state, recipient)?.1.epoch);
    let onto = args.take_key("onto").map_or(target.head.commit, commit);
    let given_result = args.take_key("result").map(commit);
    let result_of = |task: TaskId| -> Result<CommitId> {
        let own = work(state, task)?.1.code.and_then(|code| code.result).unwrap_or_default();
        Ok(given_result.clone().unwrap_or(own.commit))
    };
    let report = if name == "decided" {
        let task = position(args, "task")?;
        Report::Decided { task, result: result_of(task)?, onto, verdict: Box::new(verdict(args)?) }
    } else {
        let mut candidates = Vec::new();
        for (task, word) in words(args).split('|').filter_map(|pair| pair.split_once(':')) {
            let task: TaskId = task.parse()?;
            candidates.push(Candidate { task, result: result_of(task)?, commit: commit(word) });
        }
        let last = candidates.last().map(|last| last.commit.clone()).unwrap_or_default();
        let check = check(args, &last)?;
        let tip = Stored { commit: last, copies: copies(args)? };
        Report::Passed(Box::new(Batch { onto, candidates, tip, check }))
    };
    Ok(RepoCommand::Report { task: recipient, epoch, tokens: None, millis: None, report })
}

fn verdict(args: &mut ArgumentConsumer<'_>) -> Result<Verdict> {
    Ok(match words(args).as_str() {
        "conflict" => Verdict::Conflict(list(args, "files", "a.rs")),
        "failed" => Verdict::Failed(check(args, &commit("f"))?.ok_or("exit= must be given")?),
        "refused" => Verdict::Refused(words(args).into()),
        "proposed" => {
            let url = "https://example.org/pull/7".into();
            let branch = "nexus/task".into();
            Verdict::Proposed { url, number: 7, branch, tip: stored(args)?, check: None }
        }
        word => return Err(format!("{word} is no verdict").into()),
    })
}

/// Answers a query; `None` if the word is not one of these.
pub(super) fn query(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<String>> {
    let mut lines = Vec::new();
    match name {
        "alerts" => {
            let alerts = repos::alerts(state)?.into_iter();
            lines.extend(alerts.map(|it| format!("{} stuck={} {}", it.key, it.is_stuck, it.text)));
        }
        "queues" => {
            for target in repos::all(state)?.iter().flat_map(repos::Repository::targets) {
                let batch: Vec<_> =
                    tasks::mergeable(state, &target)?.iter().map(|it| it.id).collect();
                let Target { branch, head, queue, pushes, .. } = target;
                let head = head.commit;
                let pushes = pushes.len();
                lines.push(format!("{branch}={head:.1} {queue:?} batch={batch:?} pushes={pushes}"));
            }
        }
        "landing" => {
            while let Some(id) = args.next_pos() {
                lines.push(describe(state, id.parse()?)?);
            }
        }
        _ => return Ok(None),
    }
    if lines.is_empty() {
        lines.push("none".into());
    }
    Ok(Some(lines.iter().map(|line| format!("{name}: {line}\n")).collect()))
}

fn describe(state: &MemoryStore, id: TaskId) -> Result<String> {
    let (_, work) = work(state, id)?;
    let below: Vec<_> = tasks::unlanded_below(state, &work)?.iter().map(|task| task.id).collect();
    let code = work.code.unwrap_or_default();
    let parts = [
        ("approved", code.approved.map(|it| format!("{:.1}", it.commits.result))),
        ("hold", code.hold.map(|hold| format!("{hold:?}"))),
        ("below", (!below.is_empty()).then(|| format!("{below:?}"))),
        ("recheck", code.is_recheck.then(|| "true".into())),
        ("failures", (work.check_failures > 0).then(|| work.check_failures.to_string())),
        ("merger", code.merger.map(|node| node.to_string())),
        ("pull", code.pull.map(|pull| format!("{:?}/{}", pull.state, pull.rounds))),
        ("landed", code.landed.map(|commit| format!("{commit:.1}"))),
    ];
    let parts = parts.into_iter().filter_map(|(name, part)| Some(format!(" {name}={}", part?)));
    Ok(format!("{id} {:?}{}", work.stage, parts.collect::<String>()))
}
