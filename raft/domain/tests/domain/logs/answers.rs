//! A log with questions, a task that waits, partial work, and a person's message.

use nexus_domain::command::board::{Observation, Plan};
use nexus_domain::command::meetings::{Invitees, Opinion, TurnAnswer};
use nexus_domain::command::repos::{AddRepo, Report, Submission};
use nexus_domain::command::{
    BoardCommand, Category, ChatCommand, Command, MailCommand, MeetingCommand, Room,
};
use nexus_domain::tasks::{Remarks, Shortfall, Stage};
use nexus_domain::{Entry, Reply, meetings};

use super::owners::{ALPHA, ANNA, BETA, Owners, Sender, WORKER, add, commit, holding, stored};
use super::ownership;
use super::plans::{create, fire_timers, load, titled};

/// The number of commands and reports that only this log has.
pub(crate) const COMMANDS: usize = 2;

const PEER: Sender = (BETA.0, "claude:peer");
const STARTED: Sender = (ALPHA.0, "claude:started");

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut owners = ownership::start();
    owners.register(PEER);
    let Reply::Sent { id: message, .. } = owners.run(WORKER, send(PEER, "Which fee?")) else {
        panic!()
    };
    let ignored =
        MailCommand::Unanswered { recipient: PEER.1.into(), asker: WORKER.1.into(), message };
    owners.run(BETA, Command::Mail(ignored));
    wait_in_a_task(&mut owners);
    hold_a_meeting(&mut owners);

    owners.run(WORKER, send(PEER, "Is this one late?"));
    owners.skip(nexus_domain::limits::questions::DIRECT_TICKS + 1_000);
    fire_timers(&mut owners);
    owners.run(WORKER, send(PEER, "Is this one open?"));
    owners.entries
}

fn send(to: Sender, text: &str) -> Command {
    Command::Mail(MailCommand::Send {
        to: to.1.into(),
        text: text.into(),
        expects_reply: true,
        wake: true,
        notify_when_idle: false,
        is_question: None,
    })
}

fn wait_in_a_task(owners: &mut Owners) {
    owners.run(ANNA, add(AddRepo { max_agents: 1, agent: "claude".into(), ..holding() }));
    let task = create(owners, Plan { project: "shop".into(), ..titled("Add the fee") });
    fire_timers(owners);
    owners.register(STARTED);
    let epoch = load(owners, task).workflow.unwrap().epoch;
    let what = Observation::Began(STARTED.1.into());
    owners.run(
        ALPHA,
        Command::Board(BoardCommand::Observe { task, epoch, tokens: None, millis: None, what }),
    );
    owners.run(STARTED, send(PEER, "Which fee?"));
    owners.run(ALPHA, owners.report(task, Report::AwaitsAnswer { text: "I wait.".into() }));
    assert_eq!(load(owners, task).stage(), Stage::Waiting);
    owners.run(PEER, send(STARTED, "200"));
    fire_timers(owners);
    let remarks = Some(Remarks { shortfall: Some(Shortfall::Partial), ..Remarks::default() });
    let submission =
        Submission { base: commit("1"), result: stored("2"), remarks, ..Submission::default() };
    owners.run(ALPHA, owners.report(task, Report::Submitted(Box::new(submission))));
}

fn hold_a_meeting(owners: &mut Owners) {
    let [claude, codex] = ["profile:claude", "profile:codex"];
    let ids = vec![claude.into(), codex.into()];
    let invitees = Invitees { ids, may_start: true, folder: Some("/shop".into()) };
    let start = MeetingCommand::Convene {
        topic: "API".into(),
        question: "REST?".into(),
        ticks: 60_000,
        invitees,
        in_seat: false,
    };
    let Reply::Meeting { id } = owners.run(ANNA, Command::Meeting(start)) else { panic!() };
    let take_turn = |owners: &mut Owners, member: &str, answer| {
        let meeting = meetings::meeting(&owners.store, &id).unwrap().unwrap();
        let asked = meetings::turn_of(&owners.store, &meeting, member).unwrap().unwrap().asked;
        let turn =
            MeetingCommand::TakeTurn { meeting: id.clone(), member: member.into(), asked, answer };
        owners.run(ALPHA, Command::Meeting(turn));
    };
    take_turn(owners, claude, TurnAnswer::Paused("overloaded".into()));
    take_turn(owners, claude, TurnAnswer::Message("REST. @codex do you page?".into()));
    take_turn(owners, codex, TurnAnswer::Message("No. REST.".into()));
    take_turn(owners, claude, TurnAnswer::Draft("REST".into()));
    let post = ChatCommand::Send {
        room: Room::Meeting(id.clone()),
        text: "We need page numbers.".into(),
        category: Category::None,
    };
    owners.run(ANNA, Command::Chat(post));
    let proposal = meetings::meeting(&owners.store, &id).unwrap().unwrap().draft_number();
    take_turn(
        owners,
        codex,
        TurnAnswer::Stance { proposal, opinion: Opinion::Endorse, note: String::new() },
    );
}
