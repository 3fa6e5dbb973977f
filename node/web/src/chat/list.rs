//! The list of rooms, meetings and direct messages, which stands beside every page of Chat. On a
//! phone it is a page of its own.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::chat::GLOBAL;
use nexus_contract::conversations::{PeersOutput, Profile, Program, Status};
use nexus_domain::meetings::{self, Ending, Meeting, Phase};
use nexus_domain::rooms::is_named;
use nexus_domain::{Fault, Read, profiles};
use nexus_node_core::errors::read_failed;
use nexus_node_format::names::shown_name;
use nexus_node_tools::messaging::conversations::list_for_people;
use nexus_node_tools::people::rooms::{self, RoomSummary};
use nexus_node_tools::people::threads::Thread;
use nexus_node_tools::people::{self, Conversations};
use serde_json::Value;

use super::{conversations, moderation, note_marks, room_path, threads};
use crate::address::link;
use crate::strings::{chat as strings, layout};
use crate::ui::{self, lucide};
use crate::view::View;
use crate::visit::Visit;

/// The number of direct conversations above which only those with unread messages are listed.
const CONVERSATIONS_MAX: usize = 20;
/// The number of threads between agents that are listed.
const THREADS_MAX: usize = 8;
/// The number of decided meetings that are listed.
const DECIDED_MAX: usize = 5;
/// The number of the latest ended meetings among which those are looked for.
const ENDED_SCAN_MAX: usize = 15;
/// The time for which a decided meeting is listed: a week.
const DECIDED_MILLIS: u64 = 7 * 24 * 60 * 60 * 1_000;
/// The highest unread count that is shown as a number.
const COUNT_MAX: u64 = 99;

/// Everything that the person can chat in or with.
#[derive(Debug)]
pub(super) struct ChatList {
    /// The global chat, the rooms and the active meetings.
    pub(super) rooms: Vec<RoomSummary>,
    /// The meetings that were decided recently.
    decided: Vec<Meeting>,
    /// The agents and people that were online in the last day, without the person.
    pub(super) peers: Vec<Profile>,
    /// The person's latest direct conversations, and those with unread messages.
    direct: Conversations,
    /// The names of the profiles.
    profiles: Vec<String>,
    /// The newest threads between agents that the person may read.
    threads: Vec<Thread>,
}

impl ChatList {
    /// Loads the list.
    pub(super) async fn load(visit: &Visit<'_>) -> Result<Self, ApiError> {
        let context = &visit.node().context;
        let (peers, (direct, marks)) = tokio::try_join!(
            Box::pin(list_for_people(context, true)),
            people::conversations(context, visit.person, None, CONVERSATIONS_MAX)
        )?;
        note_marks(visit, marks);
        let found: PeersOutput = serde_json::from_value(Value::Object(peers))
            .map_err(|error| ApiError::internal(error.to_string()))?;
        let peers = found.peers.into_iter().filter(|peer| peer.id != visit.person).collect();
        let profiles = visit.node().agents.profiles.names();
        let rooms = rooms::summaries(context, visit.person)?;
        let threads = people::threads::list(context, visit.person, None, THREADS_MAX)?.threads;
        let since = context.clock.wall_millis().saturating_sub(DECIDED_MILLIS);
        let decided = context.cluster.read_local(|view| decided_since(view, since));
        let decided = decided.map_err(read_failed)?;
        Ok(Self { rooms, decided, peers, direct, profiles, threads })
    }

    /// Returns the machine of an agent.
    pub(super) fn machine_of(&self, id: &str) -> Option<&str> {
        let agent =
            self.peers.iter().find(|peer| peer.id == id && !nexus_domain::people::is_person(id));
        agent.map(|agent| agent.node.as_str())
    }

    /// Returns the agents that are online, and all people.
    pub(super) fn reachable(&self) -> impl Iterator<Item = &Profile> {
        self.peers.iter().filter(|it| it.status != Status::Offline || it.client == Program::Person)
    }

    /// Returns the ids and names of the agents, people and profiles that a meeting can invite.
    pub(super) fn invitees(&self) -> impl Iterator<Item = (String, &str)> {
        let peers = self.reachable().map(|peer| (peer.id.clone(), peer.shown_address()));
        let profiles = self.profiles.iter().map(|name| (profiles::id_of(name), name.as_str()));
        peers.filter(|(_, name)| !name.is_empty()).chain(profiles)
    }

    /// Returns the names that `@` completes.
    pub(super) fn names(&self) -> Vec<&str> {
        let peers = self.reachable().map(Profile::shown_address).filter(|name| !name.is_empty());
        peers.chain(self.profiles.iter().map(String::as_str)).collect()
    }

    /// Renders the list as a page.
    pub(super) fn view(&self, visit: &Visit<'_>) -> View {
        let body = html! {
            div.chat.chat-overview {
                (self.navigation(visit, ""))
                div.chat-main {
                    (ui::empty(lucide::LuMessagesSquare, strings::choose_chat(),
                        strings::choose_chat_hint(), &html! {
                            a.button.primary href="/chat" { (strings::open_global_chat()) }
                        }))
                }
            }
            (self.dialogs(visit))
        };
        View::new(layout::chat(), body).full_width()
    }

    /// Renders a page with the list beside it. `current` is the page's link in the list.
    pub(super) fn beside(&self, visit: &Visit<'_>, current: &str, view: View) -> View {
        let body = html! {
            div.chat { (self.navigation(visit, current)) div #chat-main.chat-main { (view.body) } }
            (self.dialogs(visit))
        };
        View { body, ..view }.parent(layout::chat(), "/chat?view=list").full_width()
    }

    fn navigation(&self, visit: &Visit<'_>, current: &str) -> Markup {
        let entry = |path: &str, symbol: Markup, title: &str, unread: u64| {
            entry(path, path == current, &symbol, title, unread)
        };
        let is_room = |room: &&RoomSummary| is_named(&room.id);
        html! {
            nav #chat-list.chat-list aria-label=(strings::all_chats()) {
                (heading(strings::rooms(), "new-room", strings::new_room()))
                p.chat-list-note.muted.small { (strings::shared_note()) }
                @for room in self.rooms.iter().filter(is_room) {
                    @if room.id == GLOBAL {
                        @let symbol = ui::icon(lucide::LuGlobe);
                        (entry("/chat", symbol, strings::everyone(), room.unread))
                    } @else {
                        @let symbol = ui::icon(lucide::LuHash);
                        (entry(&room_path(&room.id), symbol, &room.id, room.unread))
                    }
                }
                (entry("/chat?view=votes", ui::icon(lucide::LuVote), strings::all_votes(), 0))
                (heading(strings::meetings(), "new-meeting", strings::start_meeting()))
                @for room in self.rooms.iter().filter(|room| !is_room(room)) {
                    @let symbol = ui::icon(lucide::LuPresentation);
                    (entry(&room_path(&room.id), symbol, &room.topic, room.unread))
                }
                @for meeting in &self.decided {
                    @let symbol = html! {
                        (ui::icon(lucide::LuCircleCheck))
                        span.visually-hidden { (strings::decided()) }
                    };
                    (entry(&room_path(&meeting.id), symbol, &meeting.topic, 0))
                }
                (entry("/chat?view=meetings", ui::icon(lucide::LuList), strings::all_meetings(), 0))
                (heading(strings::direct_messages(), "new-message", strings::new_message()))
                p.chat-list-note.muted.small { (strings::private_note()) }
                @for (id, name, unread) in self.conversations(visit) {
                    @let path = link(&["chat", "with", id]);
                    (entry(&path, ui::avatar(id, name), shown_name(id, name), unread))
                }
                @if self.direct.earlier.is_some() {
                    @let symbol = ui::icon(lucide::LuList);
                    (entry(conversations::LIST_URL, symbol, strings::all_conversations(), 0))
                }
                @if !self.threads.is_empty() {
                    div.chat-list-head { h2 { (strings::threads::between_agents()) } }
                    @for thread in &self.threads {
                        @let symbol = ui::icon(lucide::LuMessagesSquare);
                        (entry(&threads::url(thread, &[]), symbol, &threads::title(thread), 0))
                    }
                    @let symbol = ui::icon(lucide::LuList);
                    (entry(threads::LIST_URL, symbol, strings::threads::all_threads(), 0))
                }
            }
        }
    }

    /// Returns the id, name and unread count of each direct conversation, newest first, and then
    /// the people with whom there is none.
    fn conversations(&self, visit: &Visit<'_>) -> Vec<(&str, &str, u64)> {
        let written = self.direct.listed.iter();
        let mut all: Vec<_> =
            written.map(|it| (it.with.as_str(), it.name.as_str(), it.unread)).collect();
        for peer in self.peers.iter().filter(|peer| peer.client == Program::Person) {
            if all.len() < CONVERSATIONS_MAX && all.iter().all(|(id, ..)| *id != peer.id) {
                all.push((peer.id.as_str(), peer.name.as_str(), 0));
            }
        }
        all.retain(|(id, ..)| *id != visit.person);
        all
    }

    fn dialogs(&self, visit: &Visit<'_>) -> Markup {
        let peers: Vec<(&str, &str)> = self
            .peers
            .iter()
            .map(|it| (it.id.as_str(), shown_name(&it.id, it.shown_address())))
            .collect();
        let new_room = html! {
            form.stack method="post" action="/chat" {
                (ui::line_field("name", strings::room_name(), "", true))
                p.muted.small { (strings::room_name_hint()) }
                div.actions.end { button.primary name="do" value="open" { (strings::create()) } }
            }
        };
        let new_message = html! {
            @if peers.is_empty() {
                div.stack {
                    p.muted { (strings::nobody_online()) }
                    a.button.primary href="/agents#start" { (crate::strings::ui::start_agent()) }
                }
            } @else {
                form.stack method="post" action="/chat" {
                    (ui::select_field("with", strings::agent_or_person(), "", &peers))
                    div.actions.end {
                        button.primary name="do" value="direct" { (strings::open()) }
                    }
                }
            }
        };
        let new_meeting = moderation::start_form(visit, self);
        html! {
            (ui::dialog("new-room", strings::new_room(), &new_room))
            (ui::dialog("new-meeting", strings::start_meeting(), &new_meeting))
            (ui::dialog("new-message", strings::new_message(), &new_message))
        }
    }
}

/// Returns the latest meetings that were decided from a time on, unless they are archived.
fn decided_since(state: &dyn Read, since: u64) -> Result<Vec<Meeting>, Fault> {
    let mut decided = Vec::new();
    for found in meetings::newest(state, Some(Phase::Closed), None)?.take(ENDED_SCAN_MAX) {
        let meeting = found?.meeting;
        if matches!(meeting.ending, Ending::Consensus { .. }) && meeting.ended_at >= Some(since) {
            decided.push(meeting);
        }
    }
    decided.sort_by_key(|meeting| std::cmp::Reverse(meeting.ended_at));
    decided.truncate(DECIDED_MAX);
    Ok(decided)
}

/// Renders the heading of a group, with the button that opens `dialog`.
fn heading(title: &str, dialog: &str, action: &str) -> Markup {
    html! {
        div.chat-list-head {
            h2 { (title) }
            button.icon-button type="button" popovertarget=(dialog) aria-label=(action)
                title=(action) { (ui::icon(lucide::LuPlus)) }
        }
    }
}

fn entry(path: &str, is_current: bool, symbol: &Markup, title: &str, unread: u64) -> Markup {
    let has_unread = unread > 0 && !is_current;
    html! {
        a.chat-entry.chat-unread[has_unread] href=(path)
            aria-current=[is_current.then_some("page")] {
            (symbol) span.truncate { (ui::text(title)) }
            @if has_unread {
                span.count aria-hidden="true" {
                    (unread.min(COUNT_MAX)) @if unread > COUNT_MAX { "+" }
                }
                span.visually-hidden { (strings::unread(unread)) }
            }
        }
    }
}
