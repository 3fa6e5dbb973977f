//! Generators of arbitrary commands about consent.

use nexus_domain::command::consent::{Answer, ConsentCommand, Subject};
use nexus_domain::{CommitId, NodeId, RepoId, TaskId};
use proptest::option;
use proptest::prelude::*;

use super::{number, text};

/// Generates the id of a repository or commit, often one that generated logs have.
fn id() -> BoxedStrategy<String> {
    prop_oneof![3 => (1..3u8).prop_map(|number| format!("{number:040x}")), 1 => text()].boxed()
}

pub(super) fn command() -> BoxedStrategy<ConsentCommand> {
    let repo = || id().prop_map(RepoId);
    let subject = prop_oneof![
        number().prop_map(|task| Subject::Task(TaskId(task))),
        number().prop_map(|task| Subject::Push(TaskId(task))),
        repo().prop_map(Subject::Settings),
        (repo(), option::of(text())).prop_map(|(repo, branch)| Subject::Head(repo, branch)),
    ];
    let answer = prop_oneof![Just(Answer::Once), Just(Answer::Always), Just(Answer::Decline)];
    let head = (repo(), option::of(text()), id().prop_map(CommitId), option::of(text()));
    prop_oneof![
        (option::of(number().prop_map(NodeId)), text())
            .prop_map(|(machine, by)| ConsentCommand::Trust { machine, by }),
        (subject, number(), answer, text()).prop_map(|(subject, revision, answer, by)| {
            ConsentCommand::Answer { subject, revision, answer, by }
        }),
        (text(), text()).prop_map(|(person, by)| ConsentCommand::TrustPerson { person, by }),
        head.prop_map(|(repo, branch, commit, text)| match text {
            Some(text) => ConsentCommand::AskHead { repo, branch, commit, text },
            None => ConsentCommand::AcceptHead { repo, branch, commit },
        }),
    ]
    .boxed()
}
