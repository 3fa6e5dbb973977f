//! The Inbox: one list of everything that waits for the person, worst first.

mod approval;
mod batch;
mod consent;
mod empty;
mod row;
mod summary;

use std::collections::BTreeMap;

pub(crate) use approval::approval_card;
use maud::{Markup, html};
use nexus_contract::consent::Answer;
use nexus_contract::inbox::{Headline, Item, ItemKind, Pending, Summary};
use nexus_contract::rights::Access;
use nexus_contract::{ApiError, CallerId as _, board};
use nexus_node_format::inbox::{Subject, entries, one_line, sort, starting_plan};
use nexus_node_format::outbox::is_answered;
use nexus_node_format::time;
use nexus_node_tools::inbox::{Inbox, dismiss, message_item};
use nexus_node_tools::people::DirectMessageView;
use nexus_node_tools::people::read_marks::{self, Selection};

use crate::address::{Form, link, query_link};
use crate::pages::{self, Outcome};
use crate::strings::inbox as strings;
use crate::strings::tasks::plans;
use crate::ui::{self, Load, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;
use crate::{chat, outbox, permissions, reasons, tasks};

/// The number of rows that come with their contents. The others load them when they are opened.
const LOADED_MAX: usize = 20;

/// The thing that a row is about.
enum Content<'a> {
    Pending(Subject<'a>),
    /// An unread message.
    Message(&'a DirectMessageView),
}

/// `/`, or with `item=KEY` the contents of one row.
pub(crate) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let inbox = visit.inbox().await;
    let approver = &visit.node().agents.approver;
    let approvals = approver.with_details(visit.person, inbox.pending.approvals.clone()).await;
    let pending = Pending { approvals, ..inbox.pending.clone() };
    let mut rows: Vec<_> = entries(&pending, visit.person)
        .into_iter()
        .map(|(item, subject)| (item, Content::Pending(subject)))
        .chain(inbox.messages.iter().map(|it| (message_item(it), Content::Message(it))))
        .collect();
    // The times of votes and drafts are not part of `Pending`.
    let mut times: BTreeMap<_, _> = inbox.items().into_iter().map(|it| (it.key, it.at)).collect();
    for (item, _) in &mut rows {
        if let Some(at) = times.remove(&item.key) {
            item.at = at;
        }
    }
    sort(&mut rows, |(item, _)| item);
    if let Some(key) = visit.address.get("item") {
        let (item, content) =
            rows.iter().find(|it| it.0.key == key).ok_or_else(pages::not_found)?;
        return Ok(View::new(strings::title(), contents(visit, item, content).await?));
    }
    let mut list = Vec::new();
    for (at, (item, content)) in rows.iter().enumerate() {
        let body = if at < LOADED_MAX {
            contents(visit, item, content).await?
        } else {
            let url = query_link(&[], &[("item", &item.key)]);
            ui::part(&format!("part-{}", item.key), &url, strings::show_item(), Load::Visible)
        };
        let before = at.checked_sub(1).and_then(|before| rows.get(before)).map(|(item, _)| item);
        list.extend(starting_plan(before, item).map(row::plan_heading));
        list.push(row::render(visit, item, content, &body, at == 0));
    }
    let mut reviews = batch::candidates(&pending.tasks);
    reviews.retain(|task| !is_answered(&pending, task));
    let news = Some(inbox.summary(&visit.node().context)?).filter(Summary::has_news);
    let body = html! {
        @if let Some(news) = &news { (summary::figures(news)) }
        @if pending.more_tasks { (more_tasks()) }
        @if !list.is_empty() { ul.rows #inbox { @for row in &list { (row) } } }
        @if inbox.more_messages > 0 { (more_messages(inbox.more_messages)) }
        (outbox::answered(&pending))
        @if let Some(news) = &news { (summary::finished(news)) }
        @if list.is_empty() && !pending.more_tasks { (empty::render(visit)?) }
        (recently_answered(visit)?)
        @if reviews.len() > 1 { (batch::dialog(&reviews)) }
    };
    let for_several = html! {
        @if reviews.len() > 1 { (batch::button()) }
        @if inbox.messages.len() > 1 {
            form method="post" action="/" {
                (ui::hidden("upto", &read_marks::newest_shown(&inbox.messages)))
                button.quiet name="do" value="read" {
                    (ui::icon(lucide::LuCheckCheck)) (strings::mark_all_read())
                }
            }
        }
    };
    Ok(View::new(strings::title(), body).actions(actions(&for_several)).full_width())
}

/// Renders the page's actions. On a phone, those for several items are in a menu, because their
/// labels would leave no room for the heading.
fn actions(for_several: &Markup) -> Markup {
    html! {
        button.quiet.desktop-only type="button" data-enable-alerts data-alerts="default" hidden {
            (ui::icon(lucide::LuBell)) (strings::enable_alerts())
        }
        @if !for_several.0.is_empty() {
            div.actions.desktop-only { (for_several) }
            div.phone-only { (ui::menu(for_several)) }
        }
    }
}

fn more_tasks() -> Markup {
    let board = html! { a href="/tasks" { (crate::strings::ui::open_board()) } };
    let text = html! { (strings::more_tasks()) " " (board) };
    html! { div.inbox-more { (ui::callout(Tone::Attention, &text)) } }
}

fn more_messages(count: u64) -> Markup {
    let chat = html! { a href="/chat?view=direct" { (strings::open_chat()) } };
    let text = html! { (strings::more_messages(count)) " " (chat) };
    html! { div.inbox-more #more-messages { (ui::callout(Tone::Neutral, &text)) } }
}

/// Answers an approval or a request for consent, approves tasks, or marks messages as read.
pub(crate) async fn submit(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    match form.get("do") {
        "allow" | "allow_session" | "allow_repository" | "deny" => {
            approval::answer(visit, form).await?;
        }
        "consent_once" => consent::answer(visit, form, Answer::Once).await?,
        "consent_always" => consent::answer(visit, form, Answer::Always).await?,
        "consent_decline" => consent::answer(visit, form, Answer::Decline).await?,
        "approve_tasks" => Box::pin(batch::approve(visit, form, board::Action::Accept)).await?,
        "start_tasks" => Box::pin(batch::approve(visit, form, board::Action::Confirm)).await?,
        outbox::DISCARD => {
            nexus_node_admin::outbox::discard(&visit.node().context, form.get("id")).await?;
        }
        "dismiss" => {
            let node = visit.node();
            dismiss(&node.context, &node.agents.approver, visit.person, form.get("key")).await?;
        }
        "read" => mark_read(visit, form).await?,
        action => return Err(pages::unknown_action(action)),
    }
    Ok(Outcome::Redirect("/".to_owned()))
}

/// Returns the sentence that says what an item wants, in the language of the request.
pub(crate) fn headline(item: &Item) -> String {
    let from = ui::isolated(&item.from);
    match item.headline() {
        Headline::NeedsApproval => strings::approval(from),
        Headline::HasQuestion => strings::question(from),
        Headline::MachinesDiffer => strings::cluster_problem().to_owned(),
        Headline::ActionWasRefused => strings::action_refused().to_owned(),
        Headline::ChangeWasSaved => strings::change_saved(from),
        Headline::WorkerCannotStartTasks => strings::worker_paused(from),
        Headline::RepositoryNeedsAttention => strings::repository_alert(from),
        Headline::StorageIsNearlyFull => strings::storage_nearly_full().to_owned(),
        Headline::ScheduleIsPaused => plans::schedule_headline().to_owned(),
        Headline::ScheduleMissedTime => plans::stalled_headline().to_owned(),
        Headline::TaskNeedsPerson => strings::escalation().to_owned(),
        Headline::PlanNeedsConfirmation => plans::plan_headline().to_owned(),
        Headline::TasksNeedApproval(count) => plans::group_headline(count),
        Headline::TaskNeedsApproval => strings::confirmation().to_owned(),
        Headline::RequestsAccess => strings::access_request(from),
        Headline::ChangeNeedsConsent => strings::consent(from),
        Headline::TaskIsInReview => strings::review().to_owned(),
        Headline::HasAnswered => strings::answered(from),
        Headline::TaskMayBeUnfinished => strings::may_be_unfinished().to_owned(),
        Headline::GaveUp => strings::gave_up(from),
        Headline::VoteIsOpen => strings::vote().to_owned(),
        Headline::DraftNeedsOpinion => strings::draft().to_owned(),
        Headline::Message => strings::message(from),
        Headline::TaskIsAssigned => strings::assignment().to_owned(),
    }
}

/// Returns the title of each item by its key, for the browser's notifications.
pub(crate) fn titles(inbox: &Inbox) -> BTreeMap<String, String> {
    let pending = entries(&inbox.pending, &inbox.person).into_iter();
    let pending = pending.map(|(item, subject)| (item, Content::Pending(subject)));
    let messages = inbox.messages.iter().map(|it| (message_item(it), Content::Message(it)));
    let titled = |(item, content): (Item, Content<'_>)| (item.key.clone(), title(&item, &content));
    pending.chain(messages).map(titled).collect()
}

/// Returns an item's title in the language of the request. The item itself has it in English, and
/// cut to one line.
fn title(item: &Item, content: &Content<'_>) -> String {
    match content {
        Content::Pending(Subject::Approval(request)) if request.agent_of_action().is_some() => {
            reasons::plain(&item.title)
        }
        Content::Pending(Subject::Approval(_)) if item.kind == ItemKind::Approval => {
            approval::translated_tool(&item.title)
        }
        Content::Pending(Subject::AccessRequest(request)) => match request.access {
            Access::Read => strings::access_read().to_owned(),
            Access::Send => match &request.folder {
                Some(folder) => strings::access_send_in(permissions::shown_folder(folder)),
                None => strings::access_send().to_owned(),
            },
            Access::Stop => strings::access_stop().to_owned(),
            Access::Full | Access::Approve | Access::Steer => strings::access_steer().to_owned(),
        },
        Content::Pending(Subject::Task(task)) if item.tasks.is_empty() => {
            one_line(&reasons::title(task))
        }
        Content::Pending(Subject::Worker(worker)) => one_line(&reasons::sentence(&worker.why)),
        Content::Pending(Subject::Repository(alert)) => one_line(&reasons::sentence(&alert.text)),
        Content::Pending(Subject::Cluster(problem)) => one_line(&reasons::sentence(problem)),
        Content::Pending(Subject::Storage(warning)) => one_line(&reasons::sentence(&warning.text)),
        Content::Pending(Subject::Action(action)) => outbox::summary(action),
        Content::Pending(_) => item.title.clone(),
        Content::Message(message) => one_line(&reasons::message(message).unwrap_or_default()),
    }
}

/// Renders what an open row shows.
async fn contents(
    visit: &Visit<'_>,
    item: &Item,
    content: &Content<'_>,
) -> Result<Markup, ApiError> {
    Ok(match content {
        Content::Pending(Subject::Approval(request)) if request.agent_of_action().is_some() => {
            approval_card(visit, request)
        }
        Content::Pending(Subject::Approval(request)) => html! {
            @let agent = format!("{}:{}", request.agent, request.session_id);
            (crate::agents::task_link(visit, &agent)?)
            (approval_card(visit, request))
            @let id = format!("{agent}@{}", request.device);
            a.small.inbox-link href=(ui::profile_link(&id)) { (strings::open_agent()) }
        },
        Content::Pending(Subject::AccessRequest(it)) => permissions::access_request_form(visit, it),
        Content::Pending(Subject::Consent(request)) => consent::card(visit, request),
        Content::Pending(Subject::Draft(it)) => Box::pin(chat::draft_form(visit, it)).await?,
        Content::Pending(Subject::Task(_)) if !item.tasks.is_empty() => {
            batch::start_form(visit, &item.tasks, &visit.inbox().await.pending.tasks)
        }
        Content::Pending(Subject::Task(task)) => tasks::inbox_actions(visit, task),
        Content::Pending(Subject::Vote(vote)) => chat::vote_form(visit, vote),
        Content::Pending(Subject::Cluster(problem)) => html! { p { (reasons::render(problem)) } },
        Content::Pending(Subject::Action(action)) => outbox::refused(action),
        Content::Pending(Subject::Saved(change)) => html! {
            p { code { (ui::text(&change.kind)) } " " (reasons::render(&change.refusal)) }
            @if !change.text.is_empty() { (ui::output(&change.text)) }
            p.muted.small { (strings::change_saved_hint()) }
            (dismiss_form(item))
        },
        Content::Pending(Subject::Storage(warning)) => html! {
            p { (reasons::render(&warning.text)) }
            (dismiss_form(item))
        },
        Content::Pending(Subject::Worker(worker)) => html! {
            p { (reasons::render(&worker.why)) }
            p.muted.small { (strings::worker_resumes()) }
        },
        Content::Pending(Subject::Repository(alert)) => html! {
            p { (reasons::render(&alert.text)) }
            @if let Some(id) = &alert.task {
                a.small.inbox-link href=(link(&["tasks", id])) {
                    (crate::strings::tasks::open_other(id))
                }
            } @else if !alert.refused.is_empty() {
                (batch::retry_form(&alert.refused))
            } @else {
                a.small.inbox-link href="/repositories" { (strings::open_repositories()) }
            }
            @if alert.can_be_dismissed() { (dismiss_form(item)) }
        },
        Content::Message(message) => html! {
            @let queued = &visit.inbox().await.pending.queued_replies;
            (chat::reply_form(visit, message, queued.contains(&message.id)))
            (Box::pin(chat::inbox_task_form(visit, message)).await?)
            form method="post" action="/" {
                (ui::hidden("id", &message.id))
                button.quiet.small name="do" value="read" data-key="e" {
                    (ui::icon(lucide::LuCheck)) (strings::mark_read())
                    (ui::key("e"))
                }
            }
        },
    })
}

fn dismiss_form(item: &Item) -> Markup {
    html! {
        form method="post" action="/" {
            (ui::hidden("key", &item.key))
            button.quiet.small name="do" value="dismiss" data-key="e" {
                (ui::icon(lucide::LuCheck)) (strings::dismiss()) (ui::key("e"))
            }
        }
    }
}

/// Renders the outcomes of recent approvals, so that none disappears silently.
fn recently_answered(visit: &Visit<'_>) -> Result<Markup, ApiError> {
    let events = visit.node().agents.approver.resolved_approvals()?;
    Ok(html! {
        @if !events.is_empty() {
            details.fold.inbox-answered #settled {
                summary { (strings::recently_answered()) }
                ul.rows.boxed {
                    @for event in &events {
                        @let text = |it: &Option<String>| ui::text(it.as_deref().unwrap_or(""));
                        @let detail = event.detail.as_deref();
                        @let detail = detail.map(|it| reasons::event(&event.action, it));
                        li.row {
                            span.row-title { (text(&event.target)) }
                            span.row-detail { (text(&detail)) }
                            span.row-meta {
                                @if event.actor.caller_kind().is_person() {
                                    (visit.name_of(&event.actor))
                                }
                                (ui::time(&time::text(event.at)))
                            }
                        }
                    }
                }
            }
        }
    })
}

/// Marks the message `id` as read, or else all messages up to those that the page has shown.
async fn mark_read(visit: &Visit<'_>, form: &Form) -> Result<(), ApiError> {
    let context = &visit.node().context;
    if let Some(id) = form.optional("id") {
        return read_marks::mark_one(context, visit.person, &id).await;
    }
    let shown = Selection { with: None, upto: Some(form.get("upto")), keeps_questions: false };
    read_marks::mark_selected(context, visit.person, &shown).await
}

#[cfg(test)]
mod tests {
    use nexus_node_format::inbox::item;

    use super::*;

    #[test]
    fn headline_of_a_schedule_does_not_depend_on_its_key() {
        let base = item(ItemKind::Escalation, "schedule-1".to_owned(), "Tidy");
        let shown = |is_paused| headline(&Item { is_schedule: true, is_paused, ..base.clone() });
        assert_eq!(shown(true), "A schedule is paused");
        assert_eq!(shown(false), "A schedule has missed a time");
    }
}
