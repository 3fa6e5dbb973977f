//! The language of the scripts: repositories, the commits of tasks, and their queries.
//!
//! A commit is written as one hexadecimal digit, which stands for forty of them. The repository is
//! `id=` (a), its first head is 1, and a commit has the `copies=` of nodes 1 and 50. `task-report
//! TASK WHAT` sends a report, by default for the task's current epoch. Those of mergers are in
//! `changes`.

use goldenscript::ArgumentConsumer;
use nexus_domain::command::RepoCommand;
use nexus_domain::command::repos::{
    AddRepo, Approver, Check, Checkpoint, Container, ContainerChoice, LandMode, NetworkAccess,
    Pause, RepoSettings, Report, Stored, Submission, WorkerProblem,
};
use nexus_domain::tasks::{self, CodeChange, Task, Workflow};
use nexus_domain::{CommitId, Epoch, MemoryStore, NodeId, RepoId, TaskId, repos};

use super::team::{evidence, given, list, words};
use super::{Result, Runner, changes, key, position, text};

impl Runner {
    /// Creates a team whose machines alpha (1) and beta (50) are workers of the repository shop.
    /// The person pia is on alpha, and pat on beta.
    pub(super) fn two_workers(&mut self) -> Result<String> {
        self.team()?;
        for line in [
            "invite code1",
            "admit code1 key=second index=50",
            "register other node=50 as='person:pat'",
            "profile name=pat node=50 as='person:pat'",
            "repo-add shop as=pia",
            "repo-add shop node=50 as=pat",
        ] {
            let answer = self.line(line)?;
            assert!(answer.starts_with(char::is_uppercase), "{line}: {answer}");
        }
        Ok(String::new())
    }

    /// Lets the machine of a started task submit a commit that passes its check, and pia accept it.
    pub(super) fn deliver(&mut self, args: &mut ArgumentConsumer<'_>) -> Result<String> {
        let task = position(args, "task")?;
        let commit = words(args);
        let node = work(&self.store, task)?.1.started.ok_or("no agent is started")?.node;
        let answer =
            self.line(&format!("task-report {task} submitted {commit} exit=0 node={node}"))?;
        if !answer.starts_with("Moved { stage: Review") {
            return Err(format!("task {task} is not in review: {answer}").into());
        }
        self.line(&format!("accept {task} as=pia"))
    }
}

/// Parses a command; `None` if the word is not one of these.
pub(super) fn command(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<RepoCommand>> {
    Ok(Some(match name {
        "repo-add" => RepoCommand::Add(Box::new(add(args)?)),
        "repo-remove" => RepoCommand::Remove { repo: repo(args) },
        "set-agents" => {
            RepoCommand::SetAgents { repo: repo(args), other_agents: list(args, "agents", "") }
        }
        "move-head" => RepoCommand::MoveHead {
            repo: repo(args),
            from: commit(&words(args)),
            to: stored(args)?,
        },
        "push" => RepoCommand::PushResult {
            task: position(args, "task")?,
            from: args.take_key("from").map(commit),
            base: commit(&given(args, "base", "1")),
            result: stored(args)?,
            token: args.take_key("token").map(text),
        },
        "origin" => RepoCommand::SetOrigin {
            repo: repo(args),
            tip: args.take_key("tip").map(commit),
            problem: args.take_key("problem").map(text).map(Into::into),
        },
        "task-report" => {
            let task = position(args, "task")?;
            let current = work(state, task).map_or(0, |(_, work)| work.epoch.0);
            let epoch = key(args, "epoch")?.unwrap_or(current);
            let tokens = key(args, "tokens")?;
            RepoCommand::Report {
                task,
                epoch: Epoch(epoch),
                tokens,
                millis: key(args, "millis")?,
                report: report(args)?,
            }
        }
        "rescued" => RepoCommand::Rescued {
            task: position(args, "task")?,
            branch: words(args),
            commit: stored(args)?,
        },
        "pause" => RepoCommand::Pause(Pause {
            agent: words(args),
            until: key(args, "ends")?.unwrap_or(2_000_000),
            why: "usage limit".into(),
        }),
        "worker-problem" => {
            let repo = repo(args);
            let agent = args.take_key("agent").map(text);
            let problem = args.next_pos().map(|why| WorkerProblem { why: text(why), agent });
            RepoCommand::SetProblem { repo, problem }
        }
        "unpause" => RepoCommand::Unpause { agent: words(args) },
        _ => return changes::command(state, name, args),
    }))
}

fn add(args: &mut ArgumentConsumer<'_>) -> Result<AddRepo> {
    let land = args.take_key("land").map(|mode| match mode {
        "push" => LandMode::Push,
        "pr" => LandMode::PullRequest,
        "branch" => LandMode::Branch,
        _ => LandMode::Merge,
    });
    let settings = RepoSettings {
        setup: args.take_key("setup").map(text),
        check: args.take_key("check").map(text),
        check_timeout_seconds: key(args, "timeout")?,
        land: land.unwrap_or_default(),
        caches: args.take_key("cache").map(|pattern| vec![text(pattern)]),
        has_serial_checks: key(args, "serial")?,
        approvers: args
            .take_key("approver")
            .map(|name| vec![Approver { person: format!("person:{name}"), node: Some(NodeId(1)) }]),
        ..RepoSettings::default()
    };
    Ok(AddRepo {
        repo: repo(args),
        name: words(args),
        folder: given(args, "folder", "/shop"),
        branch: given(args, "branch", "main"),
        head: commit(&given(args, "head", "1")),
        settings: (land.is_some() || settings != RepoSettings::default()).then_some(settings),
        agent: given(args, "agent", "codex"),
        other_agents: list(args, "agents", ""),
        max_agents: key(args, "most")?.unwrap_or(1),
        skips_approvals: false,
        container: container(args)?,
    })
}

/// Parses `container=` (an image, `devcontainer`, `keep` or `remove`) and its limits.
fn container(args: &mut ArgumentConsumer<'_>) -> Result<Option<ContainerChoice>> {
    let Some(word) = args.take_key("container") else { return Ok(None) };
    Ok(Some(match word {
        "keep" => ContainerChoice::Keep,
        "remove" => ContainerChoice::Remove,
        image => ContainerChoice::Set(Container {
            image: (image != "devcontainer").then(|| text(image)),
            millicores: key(args, "millicores")?,
            memory_mib: key(args, "memory")?,
            processes: key(args, "processes")?,
            network: match args.take_key("network") {
                Some("agent") => NetworkAccess::Agent,
                Some("none") => NetworkAccess::None,
                _ => NetworkAccess::All,
            },
        }),
    }))
}

fn report(args: &mut ArgumentConsumer<'_>) -> Result<Report> {
    Ok(match words(args).as_str() {
        "prepared" => Report::Prepared {
            repo: repo(args),
            base: stored(args)?,
            notes: list(args, "notes", ""),
        },
        "checkpoint" => Report::Checkpoint(Checkpoint {
            files: stored(args)?,
            session: args.take_key("session").map(commit),
            changed: list(args, "files", ""),
        }),
        "submitted" => {
            let result = stored(args)?;
            Report::Submitted(Box::new(Submission {
                base: commit(&given(args, "base", "1")),
                check: check(args, &result.commit)?,
                result,
                text: words(args),
                evidence: evidence(args),
                change: changes::change(args),
                remarks: remarks(args),
            }))
        }
        "awaits-answer" => Report::AwaitsAnswer { text: words(args) },
        "followed-up" => Report::FollowedUp { text: words(args) },
        "not-committed" => Report::NotCommitted { why: words(args).into() },
        "checked" => {
            let checked = commit(&words(args));
            Report::Checked { check: check(args, &checked)? }
        }
        "blocked" => Report::Blocked { why: args.next_pos().map(text) },
        "interrupted" => Report::Interrupted { why: words(args) },
        "needs-person" => Report::NeedsPerson { why: words(args) },
        word => return Err(format!("{word} is no report").into()),
    })
}

/// Parses a submission's `asks=`, `answers=`, `gives_up=`, `partial=` or `unclear=`.
fn remarks(args: &mut ArgumentConsumer<'_>) -> Option<tasks::Remarks> {
    use tasks::Outcome::{Answer, GaveUp, Question};
    let mut outcomes = [("asks", Question), ("answers", Answer), ("gives_up", GaveUp)].into_iter();
    let outcome = outcomes.find(|(name, _)| args.take_key(name) == Some("true")).map(|it| it.1);
    let mut shortfalls =
        [("partial", tasks::Shortfall::Partial), ("unclear", tasks::Shortfall::Unclear)]
            .into_iter();
    let shortfall = shortfalls.find(|(name, _)| args.take_key(name) == Some("true")).map(|it| it.1);
    (outcome.is_some() || shortfall.is_some()).then(|| tasks::Remarks {
        outcome: outcome.unwrap_or_default(),
        shortfall,
        has_replies: args.take_key("replies").map(|_| true),
        is_idle: args.take_key("idle").map(|_| true),
        ..tasks::Remarks::default()
    })
}

/// Parses `exit=` (a number, `timeout` or `killed`), `log=`, `flake=` and `red=`.
pub(super) fn check(args: &mut ArgumentConsumer<'_>, checked: &CommitId) -> Result<Option<Check>> {
    let Some(exit) = args.take_key("exit") else { return Ok(None) };
    let timed_out = exit == "timeout";
    let exit_code = if timed_out || exit == "killed" { None } else { Some(exit.parse()?) };
    let command = "make test".into();
    let output = given(args, "log", "");
    let flake = args.take_key("flake").map(text);
    let red_base = args.take_key("red").map(commit);
    Ok(Some(Check {
        command,
        commit: checked.clone(),
        exit_code,
        timed_out,
        output,
        millis: 70,
        flake,
        red_base,
    }))
}

pub(super) fn commit(word: &str) -> CommitId {
    if word.len() == 1 { CommitId(word.repeat(40)) } else { CommitId(text(word)) }
}

pub(super) fn repo(args: &mut ArgumentConsumer<'_>) -> RepoId {
    RepoId(commit(&given(args, "id", "a")).0)
}

pub(super) fn copies(args: &mut ArgumentConsumer<'_>) -> Result<Vec<NodeId>> {
    list(args, "copies", "1|50").iter().map(|node| Ok(node.parse()?)).collect()
}

pub(super) fn stored(args: &mut ArgumentConsumer<'_>) -> Result<Stored> {
    let copies = copies(args)?;
    Ok(Stored { commit: commit(&words(args)), copies })
}

pub(super) fn work(state: &MemoryStore, id: TaskId) -> Result<(Task, Workflow)> {
    let task = tasks::task(state, id)?.ok_or("the task does not exist")?;
    let work = task.workflow.clone().ok_or("the task has no criteria")?;
    Ok((task, work))
}

/// Answers a query; `None` if the word is not one of these.
pub(super) fn query(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<String>> {
    let mut lines = Vec::new();
    match name {
        "repos" => {
            for repo in repos::all(state)? {
                lines.push(describe_repo(state, &repo)?);
            }
        }
        "containers" => {
            for repo in repos::all(state)? {
                let needing = repo.holders.iter().filter(|it| it.needs_container);
                let nodes: Vec<_> = needing.map(|holder| holder.node).collect();
                lines.push(format!("{} {:?} needed_by={nodes:?}", repo.name, repo.container));
            }
        }
        "code" | "waits" | "overlaps" | "brief" | "last-check" => {
            while let Some(id) = args.next_pos() {
                let answer = ask(state, name, id.parse()?)?;
                let answer = answer.lines().filter(|line| !line.is_empty());
                lines.extend(answer.map(|line| format!("{id} {line}")));
            }
        }
        _ => return Ok(None),
    }
    if lines.is_empty() {
        lines.push("none".into());
    }
    Ok(Some(lines.iter().map(|line| format!("{name}: {line}\n")).collect()))
}

fn ask(state: &MemoryStore, name: &str, id: TaskId) -> Result<String> {
    let (task, work) = work(state, id)?;
    Ok(match name {
        "waits" => format!("{:?}", tasks::waiting_for(state, &task)?),
        "overlaps" => format!("{:?}", tasks::overlaps(state, &task)?),
        "brief" => tasks::brief(state, &task, &work)?,
        "last-check" => {
            let check = tasks::last_check(state, id)?;
            format!("{:?}", check.map(|check| (check.exit_code, check.output)))
        }
        _ => work.code.map_or_else(|| "none".into(), describe_code),
    })
}

fn describe_code(code: CodeChange) -> String {
    let short = |stored: Stored| format!("{:.1}", stored.commit);
    let session = code.checkpoint.as_ref().and_then(|checkpoint| checkpoint.session.clone());
    let rescued: Vec<_> = code.rescued.into_iter().map(|(branch, _)| branch).collect();
    let parts = [
        ("base", code.base.map(short)),
        ("checkpoint", code.checkpoint.map(|checkpoint| short(checkpoint.files))),
        ("session", session.map(|commit| format!("{commit:.1}"))),
        ("result", code.result.map(short)),
        ("merger", code.merger.map(|node| node.to_string())),
        ("landed", code.landed.map(|commit| format!("{commit:.1}"))),
        ("pull-request", code.pull_request),
        ("must-merge", code.must_merge_head.then(|| "yes".into())),
        ("interruption", code.interruption),
        ("rescued", (!rescued.is_empty()).then(|| rescued.join(","))),
    ];
    let parts = parts.into_iter().filter_map(|(name, part)| Some(format!(" {name}={}", part?)));
    format!("repo={:.1}{}", code.repo, parts.collect::<String>())
}

fn describe_repo(state: &MemoryStore, repo: &repos::Repository) -> Result<String> {
    let holders: Vec<_> = repo.holders.iter().map(|it| (it.node, it.is_added)).collect();
    let workers = repos::workers(state, &repo.id)?;
    let target = repo.target.as_ref().map(|target| {
        let repos::Target { branch, head, settings, origin_tip, problem, queue, .. } = target;
        let origin = origin_tip.as_deref().unwrap_or("-");
        format!(
            " {branch}={:.1} queue={queue:?} land={:?} check={:?} origin={origin:.1} \
             problem={problem:?}",
            head.commit, settings.land, settings.check
        )
    });
    let target = target.unwrap_or_default();
    Ok(format!("{:.1} {}{target} holders={holders:?} workers={workers:?}", repo.id, repo.name))
}
