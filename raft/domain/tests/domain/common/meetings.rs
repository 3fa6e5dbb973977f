//! Arbitrary commands about meetings.

use nexus_domain::MeetingCommand;
use nexus_domain::command::Category;
use nexus_domain::command::meetings::{
    Approver, DeliveredNews, Invitees, Mode, Opinion, Since, TurnAnswer,
};
use proptest::collection::vec;
use proptest::prelude::*;

use super::{number, text};

/// Generates any command about meetings.
pub(crate) fn meeting() -> BoxedStrategy<MeetingCommand> {
    let mode = prop_oneof![Just(Mode::Active), Just(Mode::Async)];
    let approver = prop_oneof![Just(Approver::Required), Just(Approver::Optional)];
    let since =
        prop_oneof![Just(Since::Unspecified), Just(Since::Latest), number().prop_map(Since::After)];
    let opinions = [Opinion::Endorse, Opinion::Object, Opinion::Withdraw];
    let marks = (number(), number(), number(), number(), any::<bool>());
    let told = (text(), text(), marks).prop_map(|(meeting, conversation, marks)| {
        let (messages, stances, reminder, ended, woke) = marks;
        DeliveredNews { meeting, conversation, messages, stances, reminder, ended, woke }
    });
    let some = prop_oneof![
        text().prop_map(|topic| MeetingCommand::Start { topic }),
        (text(), text()).prop_map(|(meeting, summary)| MeetingCommand::End { meeting, summary }),
        text().prop_map(|meeting| MeetingCommand::Archive { meeting }),
        text().prop_map(|meeting| MeetingCommand::Reopen { meeting }),
        text().prop_map(|meeting| MeetingCommand::Leave { meeting }),
        (text(), mode, approver, since).prop_map(|(meeting, mode, approver, since)| {
            MeetingCommand::Join { meeting, mode, approver, since }
        }),
        text().prop_map(|text| MeetingCommand::Post { text, category: Category::MeetingStart }),
        (text(), text(), any::<u32>()).prop_map(|(meeting, text, reminder_minutes)| {
            MeetingCommand::Draft { meeting, text, reminder_minutes }
        }),
        (text(), number(), proptest::sample::select(opinions.to_vec()), text()).prop_map(
            |(meeting, proposal, opinion, note)| MeetingCommand::Stance {
                meeting,
                proposal,
                opinion,
                note
            }
        ),
        vec(told, 0..250).prop_map(|told| MeetingCommand::MarkDelivered { told }),
        moderated(),
    ];
    some.boxed()
}

fn moderated() -> impl Strategy<Value = MeetingCommand> {
    let invitees = || {
        (vec(text(), 0..3), any::<bool>(), proptest::option::of(text()))
            .prop_map(|(ids, may_start, folder)| Invitees { ids, may_start, folder })
    };
    let answer = prop_oneof![
        text().prop_map(TurnAnswer::Started),
        text().prop_map(TurnAnswer::Draft),
        text().prop_map(TurnAnswer::Failed),
        Just(TurnAnswer::AwaitsPermission),
        text().prop_map(TurnAnswer::Paused),
    ];
    prop_oneof![
        (text(), text(), number(), invitees()).prop_map(|(topic, question, ticks, invitees)| {
            MeetingCommand::Convene { topic, question, ticks, invitees, in_seat: false }
        }),
        (text(), invitees(), vec(text(), 0..3)).prop_map(|(meeting, invitees, removed)| {
            MeetingCommand::ChangeMembers { meeting, invitees, removed }
        }),
        (text(), text(), number(), answer).prop_map(|(meeting, member, asked, answer)| {
            MeetingCommand::TakeTurn { meeting, member, asked, answer }
        }),
    ]
}
