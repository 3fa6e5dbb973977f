//! Generators of commands about profiles.

use nexus_domain::command::ProfileCommand;
use nexus_domain::command::board::Comment;
use nexus_domain::command::profiles::{FirstReview, Host, ProfileSettings, Verdict};
use nexus_domain::{Epoch, NodeId, RepoId, TaskId};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::{number, text};

/// Generates any command about profiles.
pub(super) fn command() -> BoxedStrategy<ProfileCommand> {
    prop_oneof![
        (name(), settings()).prop_map(|(name, settings)| ProfileCommand::Add { name, settings }),
        (name(), number(), settings()).prop_map(|(name, revision, settings)| {
            ProfileCommand::Set { name, revision, settings }
        }),
        (name(), number()).prop_map(|(name, revision)| ProfileCommand::Trust { name, revision }),
        name().prop_map(|name| ProfileCommand::Remove { name }),
        (text(), option::of(name())).prop_map(|(repo, profile)| ProfileCommand::SetReviewer {
            repo: RepoId(repo),
            profile
        }),
        number().prop_map(|mention| ProfileCommand::Admit { mention }),
        (number(), number())
            .prop_map(|(mention, process)| ProfileCommand::Claim { mention, process }),
        (number(), text()).prop_map(|(mention, text)| ProfileCommand::Answer { mention, text }),
        number().prop_map(|mention| ProfileCommand::AwaitPermission { mention }),
        (number(), text()).prop_map(|(mention, why)| ProfileCommand::Fail { mention, why }),
        number().prop_map(|task| ProfileCommand::BeginReview { task: TaskId(task) }),
        (number(), option::of(number()), option::of(number())).prop_map(
            |(task, tokens, millis)| ProfileCommand::CountReview {
                task: TaskId(task),
                tokens,
                millis
            }
        ),
        (number(), number(), review()).prop_map(|(task, epoch, review)| ProfileCommand::Reviewed {
            task: TaskId(task),
            epoch: Epoch(epoch),
            review
        }),
    ]
    .boxed()
}

fn name() -> BoxedStrategy<String> {
    prop_oneof![2 => "bot[0-2]", 1 => text()].boxed()
}

fn settings() -> BoxedStrategy<Box<ProfileSettings>> {
    let host = (number(), name()).prop_map(|(node, folder)| Host { node: NodeId(node), folder });
    let texts = (name(), option::of(name()), name(), option::of(name()));
    (texts, option::of(host), any::<bool>())
        .prop_map(|((agent, model, instructions, image), host, is_read_only)| {
            Box::new(ProfileSettings {
                agent,
                model,
                instructions,
                image,
                is_read_only,
                host,
                answers_agents: true,
            })
        })
        .boxed()
}

fn review() -> BoxedStrategy<FirstReview> {
    let verdict =
        prop_oneof![Just(Verdict::Passed), Just(Verdict::ChangesRequested), Just(Verdict::Failed)];
    let comment = (text(), option::of(text()), option::of(number()))
        .prop_map(|(text, file, line)| Comment { text, file, line });
    (verdict, text(), vec(comment, 0..3))
        .prop_map(|(verdict, text, comments)| FirstReview { verdict, text, comments })
        .boxed()
}
