//! A log with a task that is edited and commented on, with its notifications.

use nexus_domain::command::board::{Comment, Edit, Evidence, Move, Plan};
use nexus_domain::command::{BoardCommand, Client, Command, ConversationCommand};
use nexus_domain::{Entry, Epoch, TaskId};

use super::{Call, base};

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    base::entries((10u64..).zip([base::founding(), task()].concat()), u64::MAX)
}

fn task() -> Vec<Call> {
    let client = Client::Claude;
    let cwd = "/shop".into();
    let register = ConversationCommand::Register { client, cwd, incarnation: 7 };
    let plan = Plan {
        title: "Cart".into(),
        criteria: vec!["it sums".into()],
        owner: Some("claude:ada".into()),
        ..Plan::default()
    };
    let edit = Edit {
        title: Some("Till".into()),
        details: Some("Use cents.".into()),
        criteria: Some(vec!["it rings".into()]),
        lease_ticks: Some(60_000),
        tokens_max: Some(500),
        reason: "new scope".into(),
        ..Edit::default()
    };
    let comment =
        Comment { text: "it overflows".into(), file: Some("till.rs".into()), line: Some(12) };
    let evidence = Evidence { files: vec!["till.rs".into()], ..Evidence::default() };
    let step = |what| BoardCommand::Move {
        task: TaskId(1),
        epoch: None,
        text: "see above".into(),
        what,
        revision: None,
    };
    let anna = |command| ("person:anna", Command::Board(command));
    let ada = |command| ("claude:ada", Command::Board(command));
    vec![
        ("claude:ada", Command::Conversation(register)),
        anna(BoardCommand::Create(Box::new(plan))),
        anna(BoardCommand::Edit {
            task: TaskId(1),
            epoch: Some(Epoch(1)),
            edit: Box::new(edit),
            revision: None,
        }),
        ada(step(Move::Submit(evidence.clone()))),
        anna(BoardCommand::Comment {
            task: TaskId(1),
            epoch: Some(Epoch(1)),
            comment,
            revision: None,
        }),
        anna(step(Move::Return)),
        ada(step(Move::Submit(evidence))),
        anna(step(Move::Accept)),
    ]
}
