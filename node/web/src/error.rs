//! Renders errors for the web UI: form labels in place of argument names, and links in place of
//! tool names.

use maud::{Markup, html};
use nexus_contract::{ApiError, Hint, Listing};
use nexus_rt::terminal::escaped;

use crate::address::Address;
use crate::strings::errors as strings;
use crate::{pages, ui};

/// Renders an error that occurred on the page at `address`.
pub(crate) fn render(error: &ApiError, address: &Address) -> Markup {
    let text = error.describe(|field| pages::field_label(address, field).map(str::to_owned));
    html! {
        p.error { (escaped(&capitalized(&text)).as_ref()) }
        @if let Some(hint) = error.hint().and_then(hint) { p.muted { (hint) } }
    }
}

fn hint(hint: &Hint) -> Option<Markup> {
    let permissions = html! { a href="/permissions" { (strings::permissions()) } };
    Some(match hint {
        Hint::List { of } => listing(*of)?,
        Hint::Repeat { .. } => html! { (strings::check_before_retry()) },
        Hint::CheckList { of } => html! { (strings::check_before_retry()) " " (listing(*of)?) },
        Hint::ReadLater { .. } => html! { (strings::reload_later()) },
        Hint::Resume { .. } => html! { (strings::try_again()) },
        Hint::Upgrade { machine } => html! {
            (strings::upgrade(ui::isolated(machine))) " " (listing(Listing::Machines)?)
        },
        Hint::GrantSteer { to } | Hint::ChangeGrant { to } => html! {
            (strings::grant(ui::isolated(to))) " " (permissions)
        },
        Hint::MeetingActive | Hint::MeetingArchived => html! { (strings::reload()) },
        Hint::ReopenMeeting => html! { (strings::reopen_meeting()) },
        Hint::EndMeeting => html! { (strings::end_meeting()) },
        Hint::JoinMeeting => html! { (strings::join_meeting()) },
        Hint::JoinRoom { .. } => html! { a href="/chat#new-room" { (strings::create_room()) } },
        Hint::Text { text } => html! { (escaped(&capitalized(text)).as_ref()) },
    })
}

/// Renders a link to the page that has a list.
fn listing(of: Listing) -> Option<Markup> {
    let (path, text) = match of {
        Listing::Tasks | Listing::BoardTasks => ("/tasks", strings::all_tasks()),
        Listing::Peers | Listing::AllPeers => ("/agents", strings::all_agents()),
        Listing::Rooms | Listing::ReceivedMessages | Listing::SentMessages => {
            ("/chat", strings::all_chats())
        }
        Listing::Decisions => ("/chat?view=votes", strings::all_votes()),
        Listing::Lessons => ("/documents?view=principles", strings::all_principles()),
        Listing::Meetings | Listing::Proposals => ("/chat?view=meetings", strings::all_meetings()),
        Listing::Documents => ("/documents", strings::all_documents()),
        Listing::Projects | Listing::Assets => ("/projects", strings::all_projects()),
        Listing::Invites | Listing::Machines => ("/machines", strings::all_machines()),
        Listing::Reminders => return None,
    };
    Some(html! { a href=(path) { (text) } })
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
        <p class="error">Task 7 does not exist</p>
          <p class="muted"><a href="/tasks">All tasks</a></p>
        <p class="error">Depends on: board task 9 does not exist</p>
          <p class="muted"><a href="/tasks">All tasks</a></p>
        <p class="error">Acceptance criteria: is empty; Title: is missing</p>
        <p class="error">You may not steer the agents of desk</p>
          <p class="muted">On that machine, change the permissions of laptop.
            <a href="/permissions">Permissions</a></p>
        <p class="error">No answer came in time</p>
          <p class="muted">Check whether it was done before you try again.</p>
        <p class="error">No majority of the machines is reachable</p>
        <p class="error">Desk runs an older nexus</p>
          <p class="muted">Run “nexus upgrade” on desk.
            <a href="/machines">All machines</a></p>
        <p class="error">Rate limit exceeded: retry after 3s</p>
        "#);
    }
}
