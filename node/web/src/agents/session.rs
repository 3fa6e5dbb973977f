//! The page of one agent: its transcript, or its direct messages if there is no transcript to read.

use maud::{Markup, html};
use nexus_contract::agents::{Run, RunStatus};
use nexus_contract::approvals::QUESTION_TOOL;
use nexus_contract::directory::State;
use nexus_contract::timeline::{Anchor, Timeline};
use nexus_contract::{ApiError, ErrorCode, Reason};
use nexus_node_coding::WatchTarget;
use nexus_node_tools::directory::{Agent, Directory};
use nexus_node_tools::people;

use super::target::{Place, Target, run_link};
use super::{badges, controls, runs, source, transcript};
use crate::address::{Address, link};
use crate::strings::agents as strings;
use crate::ui::{self, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;
use crate::{chat, error, inbox};

/// The number of the newest direct messages among which a transcript finds the person's.
const NOTES_MAX: usize = 200;

/// `/agents/{target}`
pub(super) async fn view(visit: &Visit<'_>, target: &Target) -> Result<View, ApiError> {
    let directory = Directory::load(&visit.node().context)?;
    let (place, run) = match target {
        Target::Session(place) => (place.clone(), None),
        Target::Run { id, machine } => match source::run(visit, id, machine).await? {
            (run, Some(place)) => (place, Some(Box::new(run))),
            (run, None) => return Box::pin(run_view(visit, &directory, &run, machine)).await,
        },
        Target::Agent(id) => {
            let machine = directory.profile(id).map(|profile| profile.node);
            match source::find(visit, id, machine.as_deref()).await {
                Ok(place) => (place, None),
                Err(reason) => return Box::pin(id_view(visit, &directory, id, reason)).await,
            }
        }
    };
    let anchor = anchor(visit.address);
    let error = match Box::pin(source::timeline(visit, &place, anchor)).await {
        Ok(found) => {
            let agent = directory.describe_session(&found.session, &place.machine);
            let page = Page { visit, place: &place, agent: &agent, found: &found, anchor };
            return Box::pin(page.view()).await;
        }
        Err(error) => error,
    };
    // An agent writes its session file a moment after it has reported the session.
    if let Some(run) = run
        && (error.is(Reason::NoSession) || error.is(Reason::NotAllowed))
    {
        return Box::pin(run_view(visit, &directory, &run, &place.machine)).await;
    }
    let agent = directory.describe_id(&place.key());
    // The machine may come back online, and a revoked permission may be granted again.
    if error.code != ErrorCode::Conflict && !agent.is_registered {
        return Err(error);
    }
    let reason = html! {
        (ui::callout(Tone::Neutral, &html! {
            p { b { (strings::no_transcript()) } }
            (error::render(&error, visit.address))
        }))
        (controls::resume_from_copy(visit, &place))
    };
    Box::pin(messages_view(visit, &agent, reason)).await
}

/// Returns the part of the timeline that a URL asks for.
fn anchor(address: &Address) -> Anchor {
    let small = |name| address.number(name).and_then(|number| u32::try_from(number).ok());
    let index = small("index").unwrap_or(0);
    let entry = address.number("entry").map(|position| Anchor::Entry { position, index });
    entry
        .or(address.number("before").map(Anchor::Before))
        .or(address.number("after").map(Anchor::After))
        .or(small("turn").map(Anchor::Message))
        .unwrap_or(Anchor::Latest)
}

/// The data of a page with a transcript.
pub(super) struct Page<'a> {
    pub(super) visit: &'a Visit<'a>,
    pub(super) place: &'a Place,
    pub(super) agent: &'a Agent,
    pub(super) found: &'a Timeline,
    pub(super) anchor: Anchor,
}

impl Page<'_> {
    async fn view(&self) -> Result<View, ApiError> {
        let Self { visit, place, agent, found, anchor } = *self;
        let as_part = |body: Markup| header(agent, body).parent(&agent.name, place.link());
        if let Anchor::Entry { .. } = anchor {
            return Ok(as_part(transcript::whole_entry(self).await?));
        }
        let entries = transcript::render(self, &sent_notes(visit, agent).await?);
        if let Anchor::Before(_) | Anchor::After(_) = anchor {
            return Ok(as_part(html! { div.transcript { (entries) } }));
        }
        self.follow();
        let approvals = approvals(visit, agent, &place.id).await?;
        let body = html! {
            div.transcript #transcript role=[(anchor == Anchor::Latest).then_some("log")] {
                (entries)
                @if found.later.is_none() { (runs::after_transcript(self)) }
                (approvals)
            }
            (controls::dialogs(self))
            (controls::composer(self))
        };
        Ok(header(agent, body).actions(controls::buttons(self)))
    }

    /// Makes the open page update when the session changes.
    pub(super) fn follow(&self) {
        let Place { agent, id, machine } = self.place.clone();
        let since = self.found.session.updated_at;
        let live = self.found.runs.iter().rfind(|run| run.status == RunStatus::Running);
        self.visit.follow(match live {
            Some(run) => {
                let session = Some((agent, id, since));
                WatchTarget::Run { machine, run: run.id.clone(), after: run.seq, session }
            }
            None => WatchTarget::Session { machine, agent, id, since },
        });
    }
}

/// Returns a view with an agent's name, state, task, branch and machine.
pub(super) fn header(agent: &Agent, body: Markup) -> View {
    let folder = agent.folder.rsplit(['/', '\\']).find(|part| !part.is_empty());
    let facts = html! {
        @if let Some(task) = &agent.task {
            a.agent-subject href=(link(&["tasks", &task.id.to_string()])) {
                span.muted { (strings::task(task.id)) } " " (ui::text(&task.title))
            }
        } @else if !agent.title.is_empty() {
            span.agent-subject { (ui::text(&agent.title)) }
        }
        span.agent-facts {
            (badges::chips(agent))
            @if agent.task.is_none() && let Some(folder) = folder {
                span title=(ui::isolated(&agent.folder)) { (ui::chip(lucide::LuFolder, folder)) }
            }
        }
    };
    View::new(&agent.name, body)
        .parent(strings::title(), "/agents")
        .symbol(ui::avatar(&agent.kind, &agent.name))
        .status(badges::state(agent.state))
        .toolbar(facts)
}

/// Returns the direct messages that the person has sent to an agent, oldest first.
async fn sent_notes(
    visit: &Visit<'_>,
    agent: &Agent,
) -> Result<Vec<people::DirectMessageView>, ApiError> {
    if !agent.is_registered {
        return Ok(Vec::new());
    }
    let mut notes = messages_with(visit, &agent.id).await?;
    notes.retain(|note| !note.is_received() && note.text.is_some());
    Ok(notes)
}

async fn messages_with(
    visit: &Visit<'_>,
    id: &str,
) -> Result<Vec<people::DirectMessageView>, ApiError> {
    let context = &visit.node().context;
    let window = people::rooms::Window::Latest;
    let (page, marks) = people::conversation(context, visit.person, id, window, NOTES_MAX).await?;
    if marks.stale == Some(true) {
        visit.note_stale(marks.as_of);
    }
    Ok(page.messages)
}

/// Renders the pending approvals of an agent, which may name its `session`.
pub(super) async fn approvals(
    visit: &Visit<'_>,
    agent: &Agent,
    session: &str,
) -> Result<Markup, ApiError> {
    let approver = &visit.node().agents.approver;
    let mut approvals = approver.pending_approvals(visit.person)?;
    approvals.retain(|it| {
        (it.session_id == session && it.device == agent.machine)
            || format!("{}:{}", it.agent, it.session_id) == agent.id
    });
    let approvals = approver.with_details(visit.person, approvals).await;
    Ok(html! {
        @for approval in &approvals {
            div.card.agent-approval id=(format!("pending-{}", approval.id)) {
                h2.agent-approval-title {
                    @if approval.tool == QUESTION_TOOL { (strings::answer_needed()) }
                    @else { (strings::approval_needed()) }
                }
                (inbox::approval_card(visit, approval))
            }
        }
        @if approvals.is_empty() && agent.state == State::Waiting {
            div #pending-elsewhere {
                (ui::callout(Tone::Attention, &html! {
                    (strings::cannot_approve(ui::isolated(&agent.machine)))
                }))
            }
        }
    })
}

/// Shows a run whose session cannot be read.
async fn run_view(
    visit: &Visit<'_>,
    directory: &Directory<'_>,
    run: &Run,
    machine: &str,
) -> Result<View, ApiError> {
    visit.follow(match run.ended_at {
        Some(_) => WatchTarget::Runs,
        None => {
            let machine = machine.to_owned();
            let after = run.seq;
            WatchTarget::Run { machine, run: run.id.clone(), after, session: None }
        }
    });
    let agent = directory.describe_run(run, machine);
    let path = run_link(run, machine);
    let approvals = approvals(visit, &agent, &run.session_id).await?;
    let body = html! {
        div.transcript #transcript role="log" { (runs::alone(visit, run, &path)) (approvals) }
    };
    let is_running = run.status == RunStatus::Running;
    Ok(header(&agent, body)
        .actions(html! { @if is_running { (controls::stop(&path, Some(run))) } }))
}

/// Shows an agent for which no session was found.
async fn id_view(
    visit: &Visit<'_>,
    directory: &Directory<'_>,
    id: &str,
    reason: Option<String>,
) -> Result<View, ApiError> {
    let agent = directory.describe_id(id);
    if !agent.is_registered && messages_with(visit, id).await?.is_empty() {
        return Err(ApiError::new(ErrorCode::NotFound, strings::no_such_agent()));
    }
    let reason = reason.as_deref().map(crate::reasons::plain);
    let explanation = html! {
        p { b { (strings::no_transcript()) } }
        p { (ui::text(reason.as_deref().unwrap_or(strings::no_session()))) }
    };
    messages_view(visit, &agent, ui::callout(Tone::Neutral, &explanation)).await
}

/// Shows the direct messages with an agent, below the `reason` why there is no transcript.
async fn messages_view(visit: &Visit<'_>, agent: &Agent, reason: Markup) -> Result<View, ApiError> {
    visit.follow(WatchTarget::Runs);
    let messages = Box::pin(chat::direct_messages(visit, &agent.id)).await?;
    let approvals = approvals(visit, agent, "").await?;
    let body = html! {
        (reason)
        (messages)
        (approvals)
        @if agent.is_registered { (controls::note_composer(visit, agent)) }
    };
    Ok(header(agent, body))
}
