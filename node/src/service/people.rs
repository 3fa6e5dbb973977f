//! People: they take part like a conversation, from a page or from the command line.
//!
//! A person is a conversation of a program without hooks, called `person:NAME`. So everybody can
//! write to one, and one can join meetings and be heard there. What is here is what only people
//! need: a name that is theirs from the start, their letters in both directions, and whether they
//! have a page open.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use nexus_contract::board::Somebody;
use nexus_contract::browsers::PERSON;
use nexus_contract::mail::Receipt;
use nexus_contract::meetings::Meeting;
use nexus_contract::tasks::Task;
use nexus_contract::{ApiError, ReadMarks};
use nexus_domain::command::tasks::TaskStatus;
use nexus_domain::command::{Client, ConversationCommand, Status};
use nexus_domain::conversations::{by_name, caller_row};
use nexus_domain::mail::Subject;
use nexus_domain::meetings::{self, Phase};
use nexus_domain::people::name_of;
use nexus_domain::reply::IdRange;
use nexus_domain::{Actor, Command, Fault, Read, Reply, limits, mail, tasks};
use nexus_raft::{Request, View};
use serde_json::{Map, Value};

use super::caller::{Caller, CallerState};
use super::conversations::Machines;
use super::mail::message_id;
use super::receipts::{from_state, queued_view, recipient_of};
use super::{Call, Service, errors, time};
use crate::outbox::{Address, End, QueuedMessage};

/// The field of a task's metadata that says for whom it is: a name, or an id.
pub(crate) const ASSIGNEE: &str = "assignee";
/// How many active meetings and pending tasks are looked through, the newest first.
const LOOKED_MAX: usize = 500;
/// How many of the newest letters of each direction are shown.
const LETTERS_MAX: usize = 200;
/// How long somebody who has closed a page counts as there: the next one may just be loading.
const LINGER: Duration = Duration::from_secs(10);

/// A direct message that a person has sent or received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Letter {
    /// Its id; one that waits on this machine has another kind.
    pub(crate) id: String,
    /// The id of the other side, as far as it is known.
    pub(crate) with: String,
    /// The name that the other side had or has.
    pub(crate) name: String,
    /// When it was sent.
    pub(crate) at: String,
    /// Its text; a day after it was read, there is none any more.
    pub(crate) text: Option<String>,
    /// Whether it was answered.
    pub(crate) is_answered: bool,
    /// Whether the sender wants an answer, and none has come.
    pub(crate) is_open: bool,
    /// What became of it.
    pub(crate) way: Way,
}

/// Which way a letter went.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Way {
    /// To the person.
    Received {
        /// Whether it is still unread.
        is_unread: bool,
    },
    /// From the person.
    Sent {
        /// How far it has come.
        state: Receipt,
        /// More about that, if there is more to say.
        note: Option<String>,
    },
}

impl Letter {
    /// Returns whether it is for the person.
    pub(crate) fn is_received(&self) -> bool {
        matches!(self.way, Way::Received { .. })
    }

    /// Returns whether the page has a card in its place, as long as there is something to do.
    pub(crate) fn has_card(&self) -> bool {
        self.with == nexus_domain::chat::CLUSTER && self.is_answered
    }

    /// Returns whether it is for the person, who has not read it yet.
    pub(crate) fn is_unread(&self) -> bool {
        self.way == Way::Received { is_unread: true }
    }
}

/// Who has pages open, and how many.
#[derive(Debug, Default)]
pub(super) struct People(Mutex<BTreeMap<String, usize>>);

/// A page that a person has open, until this is dropped.
#[derive(Debug)]
pub(crate) struct OpenPage {
    service: Service,
    person: String,
}

impl Drop for OpenPage {
    fn drop(&mut self) {
        let (service, person) = (self.service.clone(), self.person.clone());
        let token = self.service.jobs.token();
        self.service.jobs.spawn("closed page", async move {
            token.run_until_cancelled(tokio::time::sleep(LINGER)).await;
            service.close_page(&person);
        });
    }
}

impl Service {
    /// Notes that a person has a page open, and makes them known to the others.
    pub(crate) fn open_page(&self, person: &str) -> OpenPage {
        let count = {
            let mut open = nexus_rt::lock(&self.people.0);
            let count = open.entry(person.to_owned()).or_default();
            *count = count.saturating_add(1);
            *count
        };
        if count == 1 {
            let (service, person) = (self.clone(), person.to_owned());
            let token = self.jobs.token();
            self.jobs.spawn("opened page", async move {
                token.run_until_cancelled(service.arrive(&person)).await;
            });
        }
        OpenPage { service: self.clone(), person: person.to_owned() }
    }

    async fn arrive(&self, person: &str) {
        if self.greet(person).await {
            self.presence.record_status(person, Status::Listening);
            self.presence.record_wait(person, true);
        }
    }

    /// Registers a person, unless the log knows them. Returns whether it does now.
    async fn greet(&self, person: &str) -> bool {
        let caller = person_caller(person);
        let call = Call::new("open", CallerState::Known(caller.clone()));
        if let Err(error) = self.ensure_registered(&call, &caller).await {
            // Without a majority, they are made known with the first thing that they do.
            tracing::debug!("a person is not registered: {}", error.message);
            return false;
        }
        self.presence.record_call(person, 0, false);
        true
    }

    fn close_page(&self, person: &str) {
        let mut open = nexus_rt::lock(&self.people.0);
        let left = open.get(person).map_or(0, |count| count.saturating_sub(1));
        if left > 0 {
            open.insert(person.to_owned(), left);
            return;
        }
        open.remove(person);
        drop(open);
        self.presence.record_wait(person, false);
        self.presence.record_status(person, Status::Idle);
    }

    /// Gives a person who has just registered their own name, unless somebody else has it.
    pub(super) async fn name_person(&self, caller: &Caller, registered: &Reply) {
        let Some(own) = caller.id.strip_prefix(PERSON) else { return };
        let Reply::Registered { name, .. } = registered else { return };
        // Any other name was chosen.
        if !name.starts_with(PERSON.trim_end_matches(':')) {
            return;
        }
        let name = Some(own.to_owned());
        let profile = ConversationCommand::SetProfile { name, note: None, title: None };
        let command = Command::Conversation(profile);
        let actor = Actor::Caller(caller.id.clone());
        if let Err(error) = self.cluster.propose(Request { actor, id: None, command }).await {
            tracing::debug!(%error, "a person keeps the name that they were given");
        }
    }

    /// Returns the newest letters of a person, oldest first, and how old that is if it is stale.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub(crate) async fn letters(&self, person: &str) -> Result<(Vec<Letter>, ReadMarks), ApiError> {
        let call = Call::new("read", CallerState::Anonymous);
        let fresh = self.read(|view| load(view, person)).await?;
        let marks = self.marks(&call, &fresh);
        let mut letters = fresh.value;
        let waiting = self.outbox.of(person);
        let unsent = waiting.iter().filter(|it| !matches!(it.end, Some(End::Sent { .. })));
        letters.extend(unsent.filter_map(|message| self.unsent(message)));
        letters.sort_by(|one, other| (&one.at, &one.id).cmp(&(&other.at, &other.id)));
        Ok((letters, marks))
    }

    /// Returns the active meetings whose draft waits for a person, and the tasks that do.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub(crate) async fn waits_for(
        &self,
        person: &str,
    ) -> Result<(Vec<Meeting>, Vec<Task>), ApiError> {
        let look = |view: &View<'_>| {
            let machines = Machines::load(view)?;
            let mut drafts = Vec::new();
            for found in meetings::newest(view, Some(Phase::Active), None)?.take(LOOKED_MAX) {
                let found = found?;
                let draft = found.proposal.as_ref();
                if draft.is_some_and(|draft| draft.waiting.iter().any(|id| id == person)) {
                    drafts.push(super::meetings::view::meeting(&found, &machines));
                }
            }
            let pending = tasks::list(view, Some(TaskStatus::Pending), None, LOOKED_MAX)?.tasks;
            let own =
                pending.into_iter().filter(|task| task.work.is_none() && is_for(task, person));
            let own = super::board::waiting_for(view, person)?.into_iter().chain(own);
            let own = own.map(|task| super::tasks::to_task(view, &task));
            Ok((drafts, own.collect::<Result<_, _>>()?))
        };
        Ok(self.read(look).await?.value)
    }

    /// Makes a person known to the others, who can write to them from then on.
    pub(crate) fn introduce(&self, person: &str) {
        let (service, person) = (self.clone(), person.to_owned());
        let token = self.jobs.token();
        self.jobs.spawn("new person", async move {
            token.run_until_cancelled(service.greet(&person)).await;
        });
    }

    /// Returns the name of a conversation or person, or else its id.
    pub(crate) fn name_of(&self, id: &str) -> String {
        self.cluster.read_local(|view| name_of(view, id)).unwrap_or_else(|_error| id.to_owned())
    }

    /// Returns what a person has said in a meeting, or to everybody, that still waits here.
    pub(crate) fn unsent_in(&self, person: &str, meeting: Option<&str>) -> Vec<String> {
        let room = meeting.map_or(Address::Global, |id| Address::Meeting(id.to_owned()));
        let waiting = self.outbox.of(person).into_iter();
        let of_room = waiting.filter(|message| message.waits() && message.to == room);
        of_room.map(|message| message.post.text).collect()
    }

    /// Returns a letter that waits on this machine; `None` if it is for a room.
    fn unsent(&self, message: &QueuedMessage) -> Option<Letter> {
        let receipt = queued_view(message);
        let to = recipient_of(message);
        let find = |view: &View<'_>| {
            Ok(caller_row(view, &to)?.or(by_name(view, &to)?).map(|row| (row.id, row.name)))
        };
        let (with, name) = self.cluster.read_local(find).map_err(errors::read_failed).ok()??;
        Some(Letter {
            id: receipt.message_id,
            with,
            name,
            at: receipt.created_at,
            text: Some(message.post.text.clone()),
            is_answered: false,
            is_open: message.post.expects_reply,
            way: Way::Sent { state: receipt.state, note: receipt.note },
        })
    }
}

/// Returns whether a task's metadata names a person, by name or id.
fn is_for(task: &tasks::Task, person: &str) -> bool {
    let Some(metadata) = task.metadata.as_ref().filter(|text| text.contains(ASSIGNEE)) else {
        return false;
    };
    let metadata: Option<Map<String, Value>> = serde_json::from_str(metadata).ok();
    let named = metadata.as_ref().and_then(|fields| fields.get(ASSIGNEE)).and_then(Value::as_str);
    let name = person.strip_prefix(PERSON).unwrap_or(person);
    named.is_some_and(|named| named == person || named.eq_ignore_ascii_case(name))
}

/// Returns a person as the caller of a tool.
pub(super) fn person_caller(person: &str) -> Caller {
    Caller { id: person.to_owned(), client: Client::Other, incarnation: None, cwd: String::new() }
}

fn load(view: &View<'_>, person: &str) -> Result<Vec<Letter>, Fault> {
    let mut letters = received(view, person)?;
    for receipt in mail::sent(view, person, None, LETTERS_MAX)? {
        let kept = mail::message(view, &receipt.to, receipt.id)?;
        let expects_reply = kept.as_ref().is_some_and(|kept| kept.envelope.expects_reply);
        letters.push(Letter {
            id: message_id(receipt.id),
            name: name_of(view, &receipt.to)?,
            at: time::text(receipt.at),
            text: kept.map(|kept| kept.text),
            is_answered: receipt.answered_by.is_some(),
            is_open: expects_reply && receipt.answered_by.is_none(),
            way: Way::Sent { state: from_state(receipt.state), note: None },
            with: receipt.to,
        });
    }
    Ok(letters)
}

/// Loads the newest letters that a person got and whose texts are kept.
fn received(view: &View<'_>, person: &str) -> Result<Vec<Letter>, Fault> {
    let read_upto = mail::next(view, person, 1)?.again.after;
    let mut upto = mail::waiting(view, person, u64::MAX, 0)?.last;
    let mut letters = Vec::new();
    while upto > 0 && letters.len() < LETTERS_MAX {
        let after = upto.saturating_sub(u64::from(limits::MAIL_READ_MAX));
        let page = mail::load(view, person, IdRange { after, upto }, usize::MAX)?;
        if page.is_empty() {
            break;
        }
        letters.extend(page.into_iter().map(|message| {
            let envelope = message.envelope;
            // What these ask is answered on a card, which goes away by itself.
            let is_card = matches!(
                envelope.subject,
                Some(Subject::Work(..) | Subject::Review(_) | Subject::Vote(..))
            );
            Letter {
                id: message_id(envelope.id),
                with: envelope.from,
                name: envelope.from_name,
                at: time::text(envelope.at),
                text: Some(message.text),
                is_answered: envelope.answered_by.is_some() || is_card,
                is_open: envelope.expects_reply && envelope.answered_by.is_none(),
                way: Way::Received { is_unread: message.number > read_upto },
            }
        }));
        upto = after;
    }
    Ok(letters)
}

/// Returns somebody with their present name.
pub(super) fn somebody(state: &impl Read, id: &str) -> Result<Somebody, Fault> {
    Ok(Somebody { id: id.to_owned(), name: name_of(state, id)? })
}
