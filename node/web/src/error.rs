//! Renders errors for the web UI: form labels in place of argument names, and links in place of
//! tool names.

use maud::{Markup, html};
use nexus_contract::{ApiError, Hint, Listing};

use crate::address::{Address, link};

/// Renders an error that occurred on the page at `address`.
pub(crate) fn render(error: &ApiError, address: &Address) -> Markup {
    let text = error.describe(|field| label(&address.parts(), field).map(str::to_owned));
    html! {
        p.bad { (capitalized(&text)) }
        @if let Some(hint) = error.hint().and_then(hint) { p.quiet { (hint) } }
    }
}

/// Returns the label of the form control from which a page fills a tool's argument.
fn label(page: &[&str], field: &str) -> Option<&'static str> {
    Some(match (page, field) {
        (["tasks"], "title") => "Title",
        (["tasks"], "text") => "Details",
        (["tasks"], "criteria") => "Acceptance criteria",
        (["tasks"], "owner") => "Assignee",
        (["tasks"], "approver") => "Approver",
        (["tasks"], "project") => "Project",
        (["tasks"], "source_meeting_id" | "room") => "Room",
        (["tasks"], "depends_on") => "Depends on",
        (["tasks"], "max_tokens" | "tokens") => "Token limit",
        (["tasks", _], "owner") => "Assignee",
        (["tasks", _], "output" | "result_uri" | "error_message") => "Result",
        (["tasks", _], "max_tokens" | "tokens") => "New token limit",
        (["chat" | "meetings", ..], "message") | (["conversations", _], "text") => "Message",
        (["meetings"], "topic") => "Topic",
        (["meetings", _], "summary") => "Outcome",
        (["meetings", _], "note") => "Reason",
        (["meetings", _], "to") => "Agent or person",
        (["decisions"], "question") => "Question",
        (["decisions"], "options") => "Options",
        (["decisions"], "room") => "Room",
        (["decisions"], "within") => "Time to vote",
        (["decisions"], "percent") => "Percent who must agree",
        (["documents"], "docId") => "Id",
        (["documents", ..], "title") => "Title",
        (["documents", ..], "content") => "Text",
        (["agents"], "seconds") => "Duration",
        (["agents"], "folders") => "Only in these folders",
        _ => return None,
    })
}

fn hint(hint: &Hint) -> Option<Markup> {
    Some(match hint {
        Hint::List { of } => {
            let (section, text) = listing(*of)?;
            html! { a href=(link(&[section])) { (text) } }
        }
        Hint::Repeat { .. } => html! { "Check whether it was done before you try again." },
        Hint::CheckList { of } => {
            let (section, text) = listing(*of)?;
            html! { "Check whether it was done. " a href=(link(&[section])) { (text) } }
        }
        Hint::ReadLater { .. } => html! { "The change was made. Reload the page in a moment." },
        Hint::Resume { .. } => html! { "Try again." },
        Hint::Upgrade { machine } => html! {
            "Run " code { "nexus upgrade" } " on " (machine) ". "
            a href=(link(&["machines"])) { "All machines" }
        },
        Hint::GrantSteer { to } => html! {
            "On that machine, open Agents and allow " (to) " to steer."
        },
        Hint::ChangeGrant { to } => html! {
            "On that machine, open Agents and change the permissions of " (to) "."
        },
        Hint::MeetingActive | Hint::MeetingArchived => html! { "Reload the page." },
        Hint::ReopenMeeting => html! { "Reopen the meeting, or start another." },
        Hint::EndMeeting => html! { "End the meeting first." },
        Hint::JoinMeeting => html! { "Join the meeting first." },
        Hint::JoinRoom { .. } => html! {
            "To create it, use New room in " a href=(link(&["chat"])) { "Chat" } "."
        },
        Hint::Text { text } => html! { (capitalized(text)) },
    })
}

/// Returns the section that has a list, and the text of the link to it.
fn listing(of: Listing) -> Option<(&'static str, &'static str)> {
    Some(match of {
        Listing::Tasks | Listing::BoardTasks => ("tasks", "All tasks"),
        Listing::Peers | Listing::AllPeers | Listing::ReceivedMessages | Listing::SentMessages => {
            ("conversations", "All agents and people")
        }
        Listing::Decisions | Listing::Lessons => ("decisions", "All votes and principles"),
        Listing::Rooms => ("chat", "All rooms"),
        Listing::Meetings | Listing::Proposals => ("meetings", "All meetings"),
        Listing::Documents => ("documents", "All documents"),
        Listing::Projects | Listing::Assets => ("projects", "All projects"),
        Listing::Invites | Listing::Machines => ("machines", "All machines and invites"),
        Listing::Reminders => return None,
    })
}

fn capitalized(text: &str) -> String {
    let mut characters = text.chars();
    characters
        .next()
        .map_or_else(String::new, |first| first.to_uppercase().chain(characters).collect())
}

#[cfg(test)]
mod tests {
    use nexus_contract::testing::sample_errors;

    use super::*;

    #[test]
    fn errors_are_rendered_with_form_labels_and_links() {
        let address = Address::of(&"/tasks".parse().unwrap());
        let rendered = sample_errors().map(|error| render(&error, &address).into_string());
        let lines = rendered.join("\n").replace("</p><p", "</p>\n  <p");
        insta::assert_snapshot!(lines.replace(" <a", "\n    <a"), @r#"
        <p class="bad">Task 7 does not exist</p>
          <p class="quiet"><a href="/tasks">All tasks</a></p>
        <p class="bad">Depends on: board task 9 does not exist</p>
          <p class="quiet"><a href="/tasks">All tasks</a></p>
        <p class="bad">Acceptance criteria: is empty; Title: is missing</p>
        <p class="bad">You may not steer the agents of desk</p>
          <p class="quiet">On that machine, open Agents and allow laptop to steer.</p>
        <p class="bad">No answer came in time</p>
          <p class="quiet">Check whether it was done before you try again.</p>
        <p class="bad">No majority of the machines is reachable</p>
        <p class="bad">Desk runs an older nexus</p>
          <p class="quiet">Run <code>nexus upgrade</code> on desk.
            <a href="/machines">All machines</a></p>
        <p class="bad">Rate limit exceeded: retry after 3s</p>
        "#);
    }
}
