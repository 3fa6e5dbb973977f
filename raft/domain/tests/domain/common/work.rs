//! Arbitrary commands about tasks, direct messages and presence.

use nexus_domain::command::mail::MailCommand;
use nexus_domain::command::presence::{NodeChange, NodeState, Report};
use nexus_domain::command::tasks::{Expected, GivenStatus, Metadata, TaskChange, TaskCommand};
use nexus_domain::command::{ConversationCommand, Status};
use nexus_domain::{NodeId, TaskId};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::{number, text};

fn given() -> BoxedStrategy<GivenStatus> {
    prop_oneof![
        Just(GivenStatus::None),
        Just(GivenStatus::Pending),
        Just(GivenStatus::Running),
        Just(GivenStatus::Completed),
        Just(GivenStatus::Cancelled),
    ]
    .boxed()
}

fn metadata() -> BoxedStrategy<Option<Metadata>> {
    option::of((text(), text()).prop_map(|(json, target)| Metadata { json, target })).boxed()
}

fn expected() -> BoxedStrategy<Expected> {
    (given(), option::of(number()))
        .prop_map(|(status, updated_at)| Expected { status, updated_at, ..Expected::default() })
        .boxed()
}

fn words() -> impl Strategy<Value = (Option<String>, Option<String>)> {
    (option::of(text()), option::of(text()))
}

pub(super) fn task() -> BoxedStrategy<TaskCommand> {
    let change = (given(), option::of(any::<u32>()), option::of(text()), option::of(text()));
    prop_oneof![
        (option::of(text()), metadata(), option::of(number()), words()).prop_map(
            |(source_meeting, metadata, ttl, (title, text))| {
                TaskCommand::Create { source_meeting, metadata, ttl, title, text }
            }
        ),
        (number(), expected(), change, metadata(), words()).prop_map(
            |(task, expected, change, metadata, (title, text))| {
                let (status, progress, result_uri, error_message) = change;
                let change = TaskChange {
                    status,
                    progress,
                    result_uri,
                    error_message,
                    metadata,
                    title,
                    text,
                    note: None,
                };
                TaskCommand::Update { task: TaskId(task), expected, change }
            }
        ),
        (number(), expected())
            .prop_map(|(task, expected)| TaskCommand::Cancel { task: TaskId(task), expected }),
    ]
    .boxed()
}

pub(super) fn mail() -> BoxedStrategy<MailCommand> {
    let flags = || (any::<bool>(), any::<bool>(), any::<bool>());
    prop_oneof![
        (text(), text(), flags()).prop_map(
            |(to, text, (expects_reply, wake, notify_when_idle))| {
                MailCommand::Send {
                    to,
                    text,
                    expects_reply,
                    wake,
                    notify_when_idle,
                    is_question: None,
                }
            }
        ),
        (number(), text(), flags()).prop_map(|(message, text, (expects_reply, wake, _))| {
            MailCommand::Reply { message, text, expects_reply, wake, is_question: None }
        }),
        (text(), text(), any::<bool>()).prop_map(|(text, folder, expects_reply)| {
            MailCommand::Broadcast { text, folder, expects_reply }
        }),
        any::<u32>().prop_map(|limit| MailCommand::Take {
            limit,
            confirmation: None,
            is_late: None
        }),
        (text(), vec(number(), 0..60))
            .prop_map(|(reader, messages)| MailCommand::MarkShown { reader, messages }),
        text().prop_map(|agent| MailCommand::Prompted { agent }),
        vec(number(), 0..60).prop_map(|messages| MailCommand::MarkSeen { messages }),
        (text(), number(), any::<Option<bool>>()).prop_map(|(with, upto, is_abandoned)| {
            MailCommand::Delete { with, upto, is_abandoned }
        }),
    ]
    .boxed()
}

pub(super) fn presence() -> BoxedStrategy<ConversationCommand> {
    let status = prop_oneof![Just(Status::Working), Just(Status::Listening), Just(Status::Offline)];
    let marks = (number(), number(), number(), number());
    let told = (any::<bool>(), option::of(any::<bool>()));
    let report = (text(), status, text(), told, marks).prop_map(
        |(id, status, title, (ended, is_resumed), (silent_since, announced, noticed, arrived))| {
            Report {
                id,
                status,
                title,
                ended,
                silent_since,
                announced,
                noticed,
                arrived,
                is_resumed,
            }
        },
    );
    let state = prop_oneof![Just(NodeState::Up), Just(NodeState::Asleep), Just(NodeState::Down)];
    let change =
        (number(), state).prop_map(|(node, state)| NodeChange { node: NodeId(node), state });
    prop_oneof![
        vec(report, 0..130).prop_map(|reports| ConversationCommand::Report { reports }),
        any::<bool>().prop_map(|on| ConversationCommand::Listen { on }),
        vec(change, 0..140).prop_map(|changes| ConversationCommand::Nodes { changes }),
    ]
    .boxed()
}
