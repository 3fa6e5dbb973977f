//! Generators of commands about repositories.

use nexus_domain::command::RepoCommand;
use nexus_domain::command::board::Evidence;
use nexus_domain::command::landing::{Batch, Candidate, Change, Follow, PullRequestNews, Verdict};
use nexus_domain::command::repos::{
    AddRepo, Check, Checkpoint, Container, ContainerChoice, LandMode, Pause, RepoSettings, Report,
    Stored, Submission, TextPart, WorkerProblem,
};
use nexus_domain::tasks::{Outcome, Remarks};
use nexus_domain::{Cause, CommitId, Epoch, NodeId, Problem, RepoId, TaskId};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

/// Generates any command about repositories.
pub(super) fn command() -> BoxedStrategy<RepoCommand> {
    let of_machine = prop_oneof![
        add().prop_map(|add| RepoCommand::Add(Box::new(add))),
        commit().prop_map(|repo| RepoCommand::Remove { repo: RepoId(repo.0) }),
        (commit(), texts()).prop_map(|(repo, other_agents)| RepoCommand::SetAgents {
            repo: RepoId(repo.0),
            other_agents
        }),
        (text(), super::number(), text())
            .prop_map(|(agent, until, why)| RepoCommand::Pause(Pause { agent, until, why })),
        text().prop_map(|agent| RepoCommand::Unpause { agent }),
        (commit(), option::of((text(), option::of(text())))).prop_map(|(repo, problem)| {
            let problem = problem.map(|(why, agent)| WorkerProblem { why, agent });
            RepoCommand::SetProblem { repo: RepoId(repo.0), problem }
        }),
    ];
    let of_refs = prop_oneof![
        (commit(), commit(), stored()).prop_map(|(repo, from, to)| RepoCommand::MoveHead {
            repo: RepoId(repo.0),
            from,
            to
        }),
        (commit(), option::of(commit()), option::of(problem())).prop_map(|(repo, tip, problem)| {
            RepoCommand::SetOrigin { repo: RepoId(repo.0), tip, problem }
        }),
        (task(), option::of(commit()), commit(), stored()).prop_map(
            |(task, from, base, result)| RepoCommand::PushResult {
                task: TaskId(task),
                from,
                base,
                result,
                token: None
            }
        ),
        (task(), text(), stored()).prop_map(|(task, branch, commit)| RepoCommand::Rescued {
            task: TaskId(task),
            branch,
            commit
        }),
        (task(), 0..3u64, option::of(super::number()), report()).prop_map(
            |(task, epoch, tokens, report)| RepoCommand::Report {
                task: TaskId(task),
                epoch: Epoch(epoch),
                tokens,
                millis: None,
                report
            }
        ),
    ];
    prop_oneof![of_machine.boxed(), of_refs.boxed(), of_changes()].boxed()
}

fn problem() -> BoxedStrategy<Problem> {
    let causes = [Cause::Hook, Cause::Queue { is_login: true }, Cause::PushRefused];
    let problems = (text(), 0..5usize).prop_map(move |(text, cause)| match causes.get(cause) {
        Some(cause) => Problem::new(*cause, text),
        None => text.into(),
    });
    problems.boxed()
}

/// Generates a command of state version 15.
fn of_changes() -> BoxedStrategy<RepoCommand> {
    let parts = (0..11u8, task(), commit(), stored(), text(), option::of(text()), problem());
    let commands = parts.prop_map(|(kind, task, commit, tip, text, note, problem)| {
        let optional = note.is_some().then(|| problem.clone());
        let task = TaskId(task);
        let repo = RepoId(commit.0.clone());
        let onto = commit.clone();
        let report = |report| RepoCommand::Report {
            task,
            epoch: Epoch(2),
            tokens: None,
            millis: None,
            report,
        };
        match kind {
            0 if note.is_some() => {
                RepoCommand::KeepText(TextPart { task, text, ..TextPart::default() })
            }
            0 => RepoCommand::KeepCopy { repo },
            1 => RepoCommand::Purge { task },
            9 => RepoCommand::ReportOrigin { repo, address: text },
            10 if note.is_none() && text.len() % 2 == 0 => {
                RepoCommand::RenameTarget { repo, branch: Some(text), tasks: vec![task] }
            }
            10 => RepoCommand::ChooseOrigin { repo, address: text, is_alias: note.is_some() },
            2 => RepoCommand::SetStuck { repo, branch: note, problem: Some(problem) },
            3 => RepoCommand::DropRescued { repo, branch: text },
            4 => {
                RepoCommand::PullRequest { task, number: 1, news: PullRequestNews::Open(optional) }
            }
            5 => {
                let change = Change { id: commit.0, message: text };
                RepoCommand::Revert { task, base: onto, result: tip, change }
            }
            6 => {
                let follow = Follow { repo, branch: text, to: tip, ..Follow::default() };
                RepoCommand::Follow(Box::new(Follow { rescue: optional, ..follow }))
            }
            7 => {
                let candidates = vec![Candidate { task, result: commit.clone(), commit }];
                report(Report::Passed(Box::new(Batch { onto, candidates, tip, check: None })))
            }
            _ => {
                let verdict = Box::new(Verdict::Refused(problem));
                report(Report::Decided { task, result: commit, onto, verdict })
            }
        }
    });
    commands.boxed()
}

/// Generates a text, mostly one that generated logs use.
fn text() -> BoxedStrategy<String> {
    prop_oneof![3 => "bank|shop|main|codex|rescued/1", 1 => super::text()].boxed()
}

fn texts() -> BoxedStrategy<Vec<String>> {
    vec(text(), 0..3).boxed()
}

fn commit() -> BoxedStrategy<CommitId> {
    prop_oneof![5 => "0{39}[0-3]", 1 => super::text()].prop_map(CommitId).boxed()
}

fn task() -> BoxedStrategy<u64> {
    prop_oneof![3 => 1..8u64, 1 => super::number()].boxed()
}

fn stored() -> BoxedStrategy<Stored> {
    (commit(), vec(super::number(), 0..4))
        .prop_map(|(commit, copies)| Stored {
            commit,
            copies: copies.into_iter().map(NodeId).collect(),
        })
        .boxed()
}

fn check() -> BoxedStrategy<Check> {
    (text(), commit(), option::of(-1..2i32), any::<bool>(), text(), super::number())
        .prop_map(|(command, commit, exit_code, timed_out, output, millis)| Check {
            command,
            commit,
            exit_code,
            timed_out,
            output,
            millis,
            ..Check::default()
        })
        .boxed()
}

fn add() -> BoxedStrategy<AddRepo> {
    let land = prop_oneof![
        Just(LandMode::Merge),
        Just(LandMode::Push),
        Just(LandMode::PullRequest),
        Just(LandMode::Branch),
    ];
    let settings = (option::of(text()), option::of(text()), option::of(0..3u32), land).prop_map(
        |(setup, check, check_timeout_seconds, land)| RepoSettings {
            setup,
            check,
            check_timeout_seconds,
            land,
            ..RepoSettings::default()
        },
    );
    let place = (commit(), text(), text(), text(), commit());
    (place, option::of(settings), text(), texts(), 0..6u32, option::weighted(0.2, container()))
        .prop_map(|(place, settings, agent, other_agents, max_agents, container)| {
            let (repo, name, folder, branch, head) = place;
            AddRepo {
                repo: RepoId(repo.0),
                name,
                folder,
                branch,
                head,
                settings,
                agent,
                other_agents,
                max_agents,
                skips_approvals: false,
                container,
            }
        })
        .boxed()
}

fn container() -> BoxedStrategy<ContainerChoice> {
    let set = (option::of(text()), option::of(0..100u32)).prop_map(|(image, memory_mib)| {
        ContainerChoice::Set(Container { image, memory_mib, ..Container::default() })
    });
    prop_oneof![set, Just(ContainerChoice::Keep), Just(ContainerChoice::Remove)].boxed()
}

fn report() -> BoxedStrategy<Report> {
    let submission = (commit(), stored(), option::of(check()), text(), texts()).prop_map(
        |(base, result, check, text, files)| {
            let question = Remarks { outcome: Outcome::Question, ..Remarks::default() };
            let remarks = check.is_none().then(|| Remarks { warnings: files.clone(), ..question });
            let evidence = Evidence { files, ..Evidence::default() };
            Box::new(Submission { base, result, check, text, evidence, remarks, change: None })
        },
    );
    prop_oneof![
        (commit(), stored(), texts()).prop_map(|(repo, base, notes)| Report::Prepared {
            repo: RepoId(repo.0),
            base,
            notes
        }),
        (stored(), option::of(commit()), texts()).prop_map(|(files, session, changed)| {
            Report::Checkpoint(Checkpoint { files, session, changed })
        }),
        submission.prop_map(Report::Submitted),
        text().prop_map(|text| Report::FollowedUp { text }),
        text().prop_map(|text| Report::AwaitsAnswer { text }),
        problem().prop_map(|why| Report::NotCommitted { why }),
        option::of(text()).prop_map(|why| Report::Blocked { why }),
        text().prop_map(|why| Report::Interrupted { why }),
        text().prop_map(|why| Report::NeedsPerson { why }),
        option::of(check()).prop_map(|check| Report::Checked { check }),
    ]
    .boxed()
}
