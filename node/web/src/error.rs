//! Renders errors for the web UI: form labels in place of argument names, and links in place of
//! tool names.

use maud::{Markup, html};
use nexus_contract::{ApiError, ErrorCode, Hint, Listing, Reason};
use nexus_rt::terminal::escaped;

use crate::address::Address;
use crate::strings::{Language, errors as strings};
use crate::{pages, reasons, ui};

/// The character that marks the start of each field in an error's description.
const FIELD_MARK: char = '\u{1f}';
/// Fields that no form has, and without which the Chinese message is complete.
const IMPLIED_FIELDS: [&str; 24] = [
    "approval",
    "base64Content",
    "caller",
    "command",
    "decisions",
    "docId",
    "draft",
    "fileName",
    "from",
    "head",
    "invites",
    "land",
    "mail",
    "meetings",
    "node",
    "principles",
    "repo",
    "repositories",
    "request",
    "rooms",
    "taskId",
    "uploads",
    "webhook",
    "webhooks",
];

/// Renders an error that occurred on the page at `address`.
pub(crate) fn render(error: &ApiError, address: &Address) -> Markup {
    let text = match Language::current() {
        Language::English => capitalized(&describe(error, address)),
        Language::Chinese => chinese(error, address),
    };
    html! {
        p.error { (escaped(&text).as_ref()) }
        @if let Some(hint) = error.hint().and_then(hint) { p.muted { (hint) } }
    }
}

/// Returns an error as plain text.
pub(crate) fn plain(error: &ApiError, address: &Address) -> String {
    match Language::current() {
        Language::English => error.to_string(),
        Language::Chinese => chinese(error, address),
    }
}

fn describe(error: &ApiError, address: &Address) -> String {
    error.describe(|field| pages::field_label(address, field).map(str::to_owned))
}

/// Translates an error. An unknown one gets a sentence for its code, and is quoted.
fn chinese(error: &ApiError, address: &Address) -> String {
    let translate = |part: &str| {
        let Some((field, message)) = part.split_once(": ") else {
            return in_chinese(part);
        };
        if error.field().is_none() {
            return in_chinese(part);
        }
        let message = in_chinese(message.trim_end_matches("; "))?;
        Some(match pages::field_label(address, field) {
            Some(label) => format!("{label}：{message}"),
            None if IMPLIED_FIELDS.contains(&field) => message,
            None => format!("{}：{message}", reasons::plain(field)),
        })
    };
    let marked = error.describe(|field| Some(format!("{FIELD_MARK}{field}")));
    let parts = marked.trim_start_matches(FIELD_MARK).split(FIELD_MARK).map(translate);
    parts.collect::<Option<Vec<String>>>().map_or_else(
        || strings::with_detail(summary(error), describe(error, address)),
        |parts| parts.join("；"),
    )
}

fn in_chinese(text: &str) -> Option<String> {
    reasons::known(text).or_else(|| is_chinese(text).then(|| text.to_owned()))
}

/// Returns whether a message is Chinese already, as the web UI's own are. An English message may
/// have a Chinese value, so two English words in a row, outside quotes, count as English.
fn is_chinese(text: &str) -> bool {
    let unquoted: String = text.split(['`', '“', '”']).step_by(2).collect();
    let words = unquoted.split_whitespace().map(|it| it.chars().all(|c| c.is_ascii_lowercase()));
    !unquoted.is_ascii() && !words.clone().zip(words.skip(1)).any(|(one, next)| one && next)
}

fn summary(error: &ApiError) -> &'static str {
    if error.is(Reason::NotAllowed) {
        return strings::not_allowed();
    }
    match error.code {
        ErrorCode::BadRequest | ErrorCode::InvalidArguments => strings::invalid(),
        ErrorCode::Unauthorized
        | ErrorCode::Unidentified
        | ErrorCode::ForeignOrigin
        | ErrorCode::ForeignHost => strings::not_allowed(),
        ErrorCode::NotFound => strings::missing(),
        ErrorCode::UnknownTool | ErrorCode::MethodNotAllowed => strings::unsupported(),
        ErrorCode::Conflict | ErrorCode::NotHere => strings::conflict(),
        ErrorCode::RequestExpired | ErrorCode::InviteEnded => strings::expired(),
        ErrorCode::TooLarge | ErrorCode::UriTooLong => strings::too_large(),
        ErrorCode::RateLimited | ErrorCode::Busy => strings::busy(),
        ErrorCode::Starting | ErrorCode::Stopping | ErrorCode::NodeUnreachable => {
            strings::unavailable()
        }
        ErrorCode::NoQuorum => strings::no_quorum(),
        ErrorCode::UnknownOutcome => strings::unknown_outcome(),
        ErrorCode::Full => strings::full(),
        ErrorCode::DiskFull => strings::disk_full(),
        ErrorCode::Internal | ErrorCode::Other => strings::unexpected(),
    }
}

fn advice(text: &str) -> String {
    match Language::current() {
        Language::English => capitalized(text),
        Language::Chinese => in_chinese(text).unwrap_or_else(|| strings::advice(text)),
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
        Hint::Text { text } => html! { (escaped(&advice(text)).as_ref()) },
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
    fn chinese_error_is_translated_or_quoted() {
        let address = Address::of(&"/tasks".parse().unwrap());
        let shown = |error: &ApiError| Language::Chinese.sync_scope(|| plain(error, &address));
        assert_eq!(shown(&sample_errors()[2]), "验收标准：不能为空；标题：未填写");
        for (text, expected) in [
            ("task 7 is done; it cannot be assigned now", "任务 7 已完成；目前不能指派"),
            ("请运行 `nexus repo add`", "请运行 `nexus repo add`"),
            ("房间 is too new", "当前状态不允许此操作。详情：“房间 is too new”"),
        ] {
            assert_eq!(shown(&ApiError::new(ErrorCode::Conflict, text)), expected);
        }
        let error = ApiError::of_field(ErrorCode::BadRequest, "subtask 2, title", "is empty");
        assert_eq!(shown(&error), "子任务 2 的标题：不能为空");
    }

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
