//! The history of a team of five people, who give each task to a new agent.
//!
//! The team works at the same pace at every size, so a smaller history is a shorter one, and the
//! last days of all are alike.

use std::io;
use std::path::Path;

use nexus_domain::command::board::{Comment, Evidence, Move, Observation, Plan};
use nexus_domain::command::meetings::Mode;
use nexus_domain::command::{BoardCommand, Category, Change, Client, Room, RoomCommand, Status};
use nexus_domain::{
    Actor, ChatCommand, Clock, Command, ConversationCommand, Epoch, MailCommand, MeetingCommand,
    Reply, SystemCommand, TaskId, due,
};
use nexus_raft::{History, RebuildTarget, found_with_history};
use nexus_rt::{Clock as _, Jobs, SystemClock};

/// The name of the machine.
pub(super) const MACHINE: &str = "desk";
/// The time from one task to the next: 50,000 take ten years.
const TASK_MILLIS: u64 = 3_653 * 86_400_000 / 50_000;
/// The time from one command to the next.
const COMMAND_MILLIS: u64 = 100;
/// The number of the last tasks, which wait for pia's review. Only their posts have "walrus".
const OPEN_TASKS: u64 = 5;
const PEOPLE: [&str; 5] = ["person:pia", "person:pat", "person:kim", "person:lee", "person:max"];
/// The agents that stay for the whole time.
const AGENTS: [&str; 2] = ["codex:ada", "codex:bob"];
const ROOMS: [&str; 3] = ["dev", "design", "releases"];

/// The amount of data. Notifications of nexus come on top of the messages.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    pub(super) messages: u64,
    pub(super) tasks: u64,
}

/// Makes a data folder that of a cluster whose history ends about now.
pub(super) async fn fill(data: &Path, size: Size) {
    let now = SystemClock.wall_millis();
    let destination = RebuildTarget {
        data: data.to_owned(),
        name: MACHINE.to_owned(),
        host: MACHINE.to_owned(),
        wall_millis: now,
        jobs: Jobs::new(),
    };
    let founded_at = now - size.tasks * TASK_MILLIS;
    let filled = found_with_history(&destination, founded_at, |history| {
        let texts = (0..997).map(sentence).collect();
        Team { history, founded_at, tick: 0, texts, messages: 0, meeting: None }.work(size)
    });
    Box::pin(filled).await.unwrap();
}

/// Returns a text of 10 to 40 words, of which a few are very frequent.
fn sentence(seed: u64) -> String {
    let mut state = seed;
    let word = |_| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        format!("word{:x}", (state >> 48) >> ((state >> 40) % 16))
    };
    let words: Vec<String> = (0..10 + seed % 31).map(word).collect();
    format!("On the kiln: {}.", words.join(" "))
}

fn pick<T>(all: &[T], number: u64) -> &T {
    &all[usize::try_from(number).unwrap() % all.len()]
}

struct Team<'a, 'b> {
    history: &'a mut History<'b>,
    founded_at: u64,
    tick: u64,
    texts: Vec<String>,
    /// The number of messages so far.
    messages: u64,
    /// The active meeting.
    meeting: Option<String>,
}

impl Team<'_, '_> {
    fn work(&mut self, size: Size) -> io::Result<()> {
        self.gather()?;
        for number in 1..=size.tasks {
            self.tick = self.tick.max((number - 1) * TASK_MILLIS);
            // Timers remove the agents of a month ago, for example.
            if number.is_multiple_of(100) {
                self.fire_timers()?;
            }
            let is_open = number + OPEN_TASKS > size.tasks;
            let person = if is_open { PEOPLE[0] } else { *pick(&PEOPLE, number) };
            let agent = format!("codex:session-{number}");
            self.register(&agent, Client::Codex)?;
            self.submit_task(TaskId(number), person, &agent)?;
            while self.messages < size.messages * number / size.tasks {
                self.talk(person, &agent, is_open)?;
            }
            if !is_open {
                self.finish_task(TaskId(number), person)?;
            }
            self.end_session(agent)?;
        }
        self.fire_timers()
    }

    fn apply(&mut self, actor: Actor, command: Command) -> io::Result<Reply> {
        self.tick += COMMAND_MILLIS;
        let now = Clock { tick: self.tick, at: self.founded_at + self.tick };
        self.history.apply(now, actor, command)
    }

    fn run(&mut self, by: &str, command: Command) -> io::Result<()> {
        self.apply(Actor::Caller(by.to_owned()), command).map(drop)
    }

    fn text(&self) -> String {
        pick(&self.texts, self.tick / COMMAND_MILLIS).clone()
    }

    fn register(&mut self, id: &str, client: Client) -> io::Result<()> {
        let cwd = "/srv/shop".to_owned();
        let register = ConversationCommand::Register { client, cwd, incarnation: 1 };
        self.run(id, Command::Conversation(register))
    }

    /// Registers the people and the lasting agents, and opens the rooms.
    fn gather(&mut self) -> io::Result<()> {
        for id in PEOPLE.into_iter().chain(AGENTS) {
            self.register(id, if AGENTS.contains(&id) { Client::Codex } else { Client::Other })?;
            let name = id.split_once(':').map(|(_, name)| name.to_owned());
            let profile = ConversationCommand::SetProfile { name, note: None, title: None };
            self.run(id, Command::Conversation(profile))?;
        }
        for name in ROOMS {
            for person in PEOPLE {
                let topic = String::new();
                let enter = RoomCommand::Enter { name: name.into(), topic, mode: Mode::Async };
                self.run(person, Command::Room(enter))?;
            }
            // Otherwise the agents would have to read the room before each post.
            let gates = RoomCommand::Gates { room: Room::Meeting(name.into()), on: false };
            self.run(PEOPLE[0], Command::Room(gates))?;
        }
        Ok(())
    }

    fn fire_timers(&mut self) -> io::Result<()> {
        let now = self.tick;
        while let Some(timer) = due::first(self.history.state()).unwrap()
            && timer.due <= now
        {
            let due::Due { due, kind, id, generation } = timer;
            let fire = SystemCommand::Fire { due, kind, id, generation };
            self.apply(Actor::Node, Command::System(fire))?;
        }
        Ok(())
    }

    fn act(&mut self, by: &str, task: TaskId, what: Move) -> io::Result<()> {
        let text = self.text();
        let command = BoardCommand::Move { task, epoch: None, text, what, revision: None };
        self.run(by, Command::Board(command))
    }

    fn submit_task(&mut self, task: TaskId, person: &str, agent: &str) -> io::Result<()> {
        let plan = Plan {
            title: format!("Glaze pot {task}"),
            text: Some(self.text()),
            criteria: vec!["it shines".to_owned()],
            project: "shop".to_owned(),
            ..Plan::default()
        };
        self.run(person, Command::Board(BoardCommand::Create(Box::new(plan))))?;
        self.act(agent, task, Move::Claim)?;
        let cost = BoardCommand::Observe {
            task,
            epoch: Epoch(1),
            tokens: Some(80_000),
            what: Observation::Cost,
            millis: Some(600_000),
        };
        self.apply(Actor::Node, Command::Board(cost))?;
        let output = self.text().repeat(5);
        let evidence = Evidence { files: vec!["src/kiln.rs".into()], diff: String::new(), output };
        self.act(agent, task, Move::Submit(evidence))
    }

    fn finish_task(&mut self, task: TaskId, person: &str) -> io::Result<()> {
        let comment = Comment { text: self.text(), file: None, line: None };
        let command = BoardCommand::Comment { task, epoch: None, comment, revision: None };
        self.run(person, Command::Board(command))?;
        self.act(person, task, if task.0 % 25 == 7 { Move::Cancel } else { Move::Accept })
    }

    fn end_session(&mut self, agent: String) -> io::Result<()> {
        self.read_mail(&agent)?;
        let changes = vec![Change { id: agent, status: Status::Offline, title: String::new() }];
        let transition = ConversationCommand::Transition { changes };
        self.apply(Actor::Node, Command::Conversation(transition)).map(drop)
    }

    /// Writes one message. Of twenty, six are direct, and two are in meetings.
    fn talk(&mut self, person: &str, agent: &str, has_rare_word: bool) -> io::Result<()> {
        self.messages += 1;
        let number = self.messages;
        let speaker = if number.is_multiple_of(2) { person } else { *pick(&AGENTS, number / 2) };
        match number % 20 {
            0 | 2 => self.send(person, agent)?,
            1 | 3 => self.send(agent, person)?,
            4 => self.send(agent, AGENTS[1])?,
            5 => self.send(person, if person == PEOPLE[0] { PEOPLE[1] } else { PEOPLE[0] })?,
            6 | 7 => self.post(speaker, Room::Global, has_rare_word)?,
            8 | 9 => {
                let meeting = self.active_meeting()?;
                self.post(speaker, Room::Meeting(meeting), false)?;
            }
            _ => self.post(speaker, Room::Meeting((*pick(&ROOMS, number)).into()), false)?,
        }

        if number.is_multiple_of(200) {
            self.read_everything()?;
        }
        if number.is_multiple_of(400)
            && let Some(meeting) = self.meeting.take()
        {
            let end = MeetingCommand::End { meeting, summary: self.text() };
            self.run(PEOPLE[0], Command::Meeting(end))?;
        }
        Ok(())
    }

    fn active_meeting(&mut self) -> io::Result<String> {
        if let Some(id) = &self.meeting {
            return Ok(id.clone());
        }
        let start = MeetingCommand::Start { topic: format!("Firing {}", self.messages) };
        let reply = self.apply(Actor::Caller(PEOPLE[0].into()), Command::Meeting(start))?;
        let Reply::Meeting { id } = reply else { panic!("no meeting was started: {reply:?}") };
        self.meeting = Some(id.clone());
        Ok(id)
    }

    fn send(&mut self, from: &str, to: &str) -> io::Result<()> {
        let send = MailCommand::Send {
            to: to.to_owned(),
            text: self.text(),
            expects_reply: false,
            wake: false,
            notify_when_idle: false,
            is_question: None,
        };
        self.run(from, Command::Mail(send))
    }

    fn post(&mut self, from: &str, room: Room, has_rare_word: bool) -> io::Result<()> {
        let text = self.text() + if has_rare_word { " A walrus." } else { "" };
        let post = ChatCommand::Send { room, text, category: Category::None };
        let reply = self.apply(Actor::Caller(from.to_owned()), Command::Chat(post))?;
        assert!(matches!(reply, Reply::Posted { .. }), "a post was not stored: {reply:?}");
        Ok(())
    }

    /// Reads twice, because a read confirms the one before it.
    fn read_mail(&mut self, reader: &str) -> io::Result<()> {
        let take = MailCommand::Take { limit: 50, confirmation: None, is_late: None };
        self.run(reader, Command::Mail(take.clone()))?;
        self.run(reader, Command::Mail(take))
    }

    fn read_everything(&mut self) -> io::Result<()> {
        self.read_mail(AGENTS[1])?;
        for person in PEOPLE {
            self.read_mail(person)?;
            let rooms = ROOMS.into_iter().map(|name| Room::Meeting(name.into()));
            for room in rooms.chain([Room::Global]) {
                let take = ChatCommand::Take { room, limit: 500, confirmation: None };
                self.run(person, Command::Chat(take))?;
            }
        }
        Ok(())
    }
}
