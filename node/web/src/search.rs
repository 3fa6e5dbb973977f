//! The search page, and the results of the command palette.
//!
//! The page loads its results as a part. So it appears before other machines have answered, and
//! live updates neither repeat the search nor reorder the list under the reader.

mod messages;

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::search::{
    Cause, Excerpt, Gap, HITS_MAX, Hit, Kind, QUERY_CHARS_MAX, Results, STRATEGY_ID,
};
use nexus_domain::command::Room;
use nexus_domain::rooms;
use nexus_node_coding::{SearchRequest, TextKind};
use nexus_node_format::names::shown_name;
use nexus_rt::terminal::escaped;

use crate::address::{link, query_link};
use crate::reasons;
use crate::strings::{Language, search as strings};
use crate::ui::{self, Load, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;

/// The number of results on the page, until the reader asks for more.
const PAGE_HITS: usize = 40;
/// The number of results in the palette.
const PALETTE_HITS: usize = 8;
/// The number of direct messages in the palette, besides those.
const PALETTE_MESSAGES: usize = 4;

/// The search that a URL asks for.
#[derive(Debug, Clone, Copy)]
struct Search<'a> {
    words: &'a str,
    kind: Option<Kind>,
    limit: usize,
    /// The other side of the only conversation to search.
    with: Option<&'a str>,
    /// The id of the only room or meeting to search.
    room: Option<&'a str>,
}

impl Search<'_> {
    /// Returns the URL of the page, or of one of its views.
    fn url(self, view: &str) -> String {
        let kind = self.kind.map_or("", Kind::as_str);
        let limit = if self.limit == PAGE_HITS { String::new() } else { self.limit.to_string() };
        let with = self.with.unwrap_or_default();
        let query = [
            ("q", self.words),
            ("in", kind),
            ("with", with),
            ("room", self.room.unwrap_or_default()),
            ("limit", limit.as_str()),
            ("view", view),
        ];
        query_link(&["search"], &query)
    }

    async fn run(self, visit: &Visit<'_>, is_quick: bool) -> Results {
        if self.words.is_empty() || self.with.is_some() {
            return Results::default();
        }
        let Self { words, kind, room, limit, .. } = self;
        let request = SearchRequest { words, kind, room, limit, is_quick };
        let search = &visit.node().agents.search;
        match Language::current() {
            Language::English => Box::pin(search.search(visit.person, request)).await,
            Language::Chinese => search.search_translated(visit.person, &request, chinese).await,
        }
    }
}

/// Translates a text as its own page does. The search calls this on another thread.
fn chinese(kind: TextKind, text: &str) -> String {
    Language::Chinese.sync_scope(|| match kind {
        TextKind::Title => reasons::stored_title(text),
        TextKind::MeetingTask => reasons::meeting_task(text),
        TextKind::Remark => reasons::if_generated(text),
        TextKind::Submission => reasons::plain(text),
        TextKind::Notice => reasons::notice(text),
        TextKind::Summary => reasons::outcome(text),
    })
}

/// Renders the page, its results (`view=results`), or the items of the palette (`view=palette`).
pub(crate) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let address = visit.address;
    let words: String =
        address.get("q").unwrap_or_default().chars().take(QUERY_CHARS_MAX).collect();
    let limit = address.number("limit").and_then(|limit| usize::try_from(limit).ok());
    let search = Search {
        words: words.trim(),
        kind: address.get("in").and_then(|kind| kind.parse().ok()),
        limit: limit.map_or(PAGE_HITS, |limit| limit.clamp(1, HITS_MAX)),
        with: address.get("with"),
        room: address.get("room"),
    };
    let body = match address.get("view") {
        Some("palette") => {
            let (results, own) = tokio::join!(
                Search { limit: PALETTE_HITS, ..search }.run(visit, true),
                messages::find(visit, Search { limit: PALETTE_MESSAGES, ..search }, true)
            );
            let own = own?;
            let is_indexing = |gap: &Gap| matches!(gap.cause, Cause::Indexing { .. });
            let is_incomplete = results.gaps.iter().chain(&own.gaps).any(is_indexing);
            html! {
                @for hit in &own.hits { (messages::palette_item(hit)) }
                @for hit in &results.hits { (palette_item(hit, results.partial)) }
                // The palette repeats its search while this marker is there.
                @if is_incomplete { div hidden data-indexing {} }
            }
        }
        _ if search.words.is_empty() => ui::empty(
            lucide::LuSearch,
            strings::start_title(),
            strings::start_explanation(),
            &html! {},
        ),
        Some("results") => {
            let (mut results, own) =
                tokio::join!(search.run(visit, false), messages::find(visit, search, false));
            let own = own?;
            results.more |= own.more;
            // One note says that this machine is building an index.
            if !results.gaps.iter().any(|gap| own.gaps.iter().any(|it| it.machine == gap.machine)) {
                results.gaps.extend(own.gaps);
            }
            visit.note_stale(results.as_of.clone());
            result_list(search, &results, &own.hits)
        }
        _ => ui::part("results", &search.url("results"), strings::show_results(), Load::Visible),
    };
    Ok(View::new(strings::title(), body).toolbar(toolbar(visit, search)))
}

fn toolbar(visit: &Visit<'_>, search: Search<'_>) -> Markup {
    let tab = |kind: Option<Kind>| {
        let title = match kind {
            None => strings::all(),
            Some(Kind::Task) => strings::tasks(),
            Some(Kind::Chat) => strings::chat(),
            Some(Kind::Decision) => strings::decisions(),
            Some(Kind::Document) => strings::documents(),
            Some(Kind::Project) => strings::projects(),
            Some(Kind::Session) => strings::sessions(),
        };
        (kind.map_or("", Kind::as_str), Search { kind, limit: PAGE_HITS, ..search }.url(""), title)
    };
    let tabs: Vec<_> = std::iter::once(None).chain(Kind::ALL.map(Some)).map(tab).collect();
    let current = search.kind.map_or("", Kind::as_str);
    html! {
        div.search-bar {
            form.search-form #search-form method="get" action="/search" role="search" {
                (ui::icon(lucide::LuSearch))
                input #search-words type="search" name="q" value=(search.words) dir="auto"
                    maxlength=(QUERY_CHARS_MAX) autocomplete="off" data-key="c"
                    autofocus[search.words.is_empty()] enterkeyhint="search"
                    aria-label=(strings::prompt()) placeholder=(strings::prompt());
                @if search.kind.is_some() { (ui::hidden("in", current)) }
                @if let Some(with) = search.with { (ui::hidden("with", with)) }
                @if let Some(room) = search.room { (ui::hidden("room", room)) }
            }
            @if let Some(with) = search.with {
                @let name = nexus_node_core::caller::display_name(&visit.node().context, with);
                p.muted.small {
                    (strings::only_with(ui::isolated(shown_name(with, &name)))) " "
                    a href=(Search { with: None, ..search }.url("")) { (strings::start_title()) }
                }
            } @else if search.room.is_some() {
                p.muted.small {
                    (strings::only_room()) " "
                    a href=(Search { room: None, ..search }.url("")) { (strings::start_title()) }
                }
            } @else {
                (ui::tabs(strings::filters(), current, &tabs))
            }
        }
    }
}

fn result_list(search: Search<'_>, results: &Results, own: &[Hit]) -> Markup {
    let count = results.hits.len() + own.len();
    let summary = if results.more { strings::best(count) } else { strings::count(count) };
    let is_indexing = |gap: &&Gap| matches!(gap.cause, Cause::Indexing { .. });
    let (indexing, others): (Vec<&Gap>, Vec<&Gap>) = results.gaps.iter().partition(is_indexing);
    let more = Search { limit: HITS_MAX, ..search }.url("");
    html! {
        div.stack {
            @for gap in &indexing { (ui::callout(Tone::Active, &gap_note(search, gap))) }
            @if results.partial {
                (ui::callout(Tone::Neutral, &html! { (strings::partial_matches()) }))
            }
            @if count == 0 {
                (no_results(search))
            } @else {
                p.muted.small role="status" { (summary) }
                ul.rows.boxed {
                    @for hit in own { (messages::row(hit)) }
                    @for (index, hit) in results.hits.iter().enumerate() { (row(index, hit)) }
                }
            }
            @if results.more && search.limit < HITS_MAX {
                div.actions { a.button href=(more) { (strings::show_more()) } }
            }
            @for gap in &others { (ui::callout(Tone::Neutral, &gap_note(search, gap))) }
        }
    }
}

fn no_results(search: Search<'_>) -> Markup {
    let all = Search { kind: None, ..search }.url("");
    let action = html! {
        @if search.kind.is_some() { a.button href=(all) { (strings::search_all_kinds()) } }
        @else { label.button for="search-words" { (strings::change_words()) } }
    };
    let title = strings::nothing_title(ui::isolated(search.words));
    ui::empty(lucide::LuSearchX, &title, strings::nothing_explanation(), &action)
}

/// Renders the reason why a machine's results may be missing, and the next step.
fn gap_note(search: Search<'_>, gap: &Gap) -> Markup {
    let machine = ui::isolated(&gap.machine);
    let again = html! { a href=(search.url("")) { (strings::search_again()) } };
    let (text, action) = match gap.cause {
        Cause::Indexing { percent } => {
            let label = strings::progress();
            let bar = html! { progress max="100" value=(percent) aria-label=(label) {} (again) };
            (strings::indexing(machine, percent), bar)
        }
        Cause::Offline => (strings::offline(machine), again),
        Cause::Refused => (
            strings::refused(machine),
            html! { a href="/permissions" { (strings::permissions()) } },
        ),
        Cause::Outdated => (strings::outdated(machine), html! {}),
        Cause::Unreadable => (strings::unreadable(machine), html! {}),
        Cause::Failed => (strings::failed(machine), again),
    };
    let details = ui::isolated(&reasons::plain(&gap.message));
    html! { div.search-gap title=(details) { span { (text) } (action) } }
}

fn row(index: usize, hit: &Hit) -> Markup {
    let id = format!("result-{index}");
    html! {
        li.row.search-hit id=(id) data-row {
            (symbol(hit))
            a.row-title href=(url(hit)) { (title(hit)) }
            span.row-meta {
                @if let Some(machine) = &hit.machine { (ui::chip(lucide::LuServer, machine)) }
                span.search-kind { (kind_name(hit.shown_kind())) }
                (ui::time(&hit.at))
            }
            @if !hit.snippet.text.is_empty() { p.search-snippet { (snippet(hit)) } }
        }
    }
}

fn palette_item(hit: &Hit, is_partial: bool) -> Markup {
    html! {
        a.palette-item.search-option role="option" href=(url(hit)) {
            (symbol(hit)) span { (title(hit)) }
            span.muted { @if is_partial { (strings::partial_match()) " · " } (snippet(hit)) }
        }
    }
}

fn symbol(hit: &Hit) -> Markup {
    ui::icon(match hit.shown_kind() {
        Kind::Task => lucide::LuSquareKanban,
        Kind::Chat => lucide::LuMessagesSquare,
        Kind::Decision => lucide::LuGavel,
        Kind::Document => lucide::LuFileText,
        Kind::Project => lucide::LuFolder,
        Kind::Session => lucide::LuBot,
    })
}

fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Task => strings::task(),
        Kind::Chat => strings::chat(),
        Kind::Decision => strings::decision(),
        Kind::Document => strings::document(),
        Kind::Project => strings::project(),
        Kind::Session => strings::session(),
    }
}

fn title(hit: &Hit) -> Markup {
    let heading =
        if hit.kind == Kind::Session { crate::usage::task_heading(&hit.title.text) } else { None };
    if let Some(heading) = heading {
        return marked(&Excerpt { text: heading.to_owned(), ..hit.title.clone() }, false);
    }
    html! {
        @if hit.kind == Kind::Task { span.search-number { "#" (hit.id) } " " }
        @if is_global_chat(hit) { (strings::global_chat()) }
        @else if hit.id == STRATEGY_ID { (crate::strings::chat::documents::strategy()) }
        @else if hit.title.text.is_empty() { (strings::untitled()) }
        @else { (marked(&hit.title, false)) }
    }
}

fn snippet(hit: &Hit) -> Markup {
    html! {
        @if let Some(author) = &hit.author { span.name { (ui::text(author)) } " " }
        (marked(&hit.snippet, hit.kind != Kind::Session))
    }
}

/// Renders a user's text as `ui::text` does, with its matches highlighted.
fn marked(excerpt: &Excerpt, is_markdown: bool) -> Markup {
    html! {
        bdi {
            @for (text, is_match) in excerpt.parts() {
                @let text = escaped(text).into_owned();
                @if is_match { mark { (text) } }
                @else if is_markdown { (without_markdown(&text)) }
                @else { (text) }
            }
        }
    }
}

/// Removes the most distracting Markdown syntax from a fragment, which is too short to parse.
fn without_markdown(text: &str) -> String {
    let syntax = ["`", "**", "### ", "## ", "| --- ", "| "];
    syntax.into_iter().fold(text.to_owned(), |text, it| text.replace(it, ""))
}

fn is_global_chat(hit: &Hit) -> bool {
    hit.kind == Kind::Chat && hit.id == rooms::id_of(&Room::Global)
}

/// Returns the page of a hit, scrolled to its message.
fn url(hit: &Hit) -> String {
    let id = hit.id.as_str();
    let (page, anchor) = match hit.kind {
        Kind::Task => return link(&["tasks", id]),
        Kind::Document if id == STRATEGY_ID => {
            return query_link(&["documents"], &[("view", "strategy")]);
        }
        Kind::Document => return link(&["documents", id]),
        Kind::Project => return link(&["projects", id]),
        Kind::Chat if is_global_chat(hit) => (link(&["chat"]), "message"),
        Kind::Chat if rooms::is_named(id) => (link(&["chat", id]), "message"),
        Kind::Chat | Kind::Decision => (link(&["chat", "meetings", id]), "message"),
        Kind::Session => {
            let machine = hit.machine.as_deref().map(|name| format!("@{name}")).unwrap_or_default();
            (link(&["agents", &format!("{id}{machine}")]), "turn")
        }
    };
    match hit.place {
        Some(place) => format!("{page}?{anchor}={place}#{anchor}-{place}"),
        None => page,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hit(kind: Kind, id: &str, text: &str) -> Hit {
        let excerpt = Excerpt { text: text.to_owned(), matches: vec![0..3, 4..5] };
        Hit {
            kind,
            decision: false,
            id: id.to_owned(),
            place: Some(7),
            title: excerpt.clone(),
            snippet: excerpt,
            author: Some(text.to_owned()),
            machine: (kind == Kind::Session).then(|| "desk".to_owned()),
            at: text.to_owned(),
            score: 1.0,
        }
    }

    #[test]
    fn hits_link_to_their_message() {
        for (kind, id, expected) in [
            (Kind::Task, "12", "/tasks/12"),
            (Kind::Chat, "global", "/chat?message=7#message-7"),
            (Kind::Chat, "dev", "/chat/dev?message=7#message-7"),
            (Kind::Chat, "2026-plan", "/chat/meetings/2026-plan?message=7#message-7"),
            (Kind::Session, "codex:a", "/agents/codex:a@desk?turn=7#turn-7"),
        ] {
            assert_eq!(url(&hit(kind, id, "")), expected);
        }
    }

    #[test]
    fn snippets_omit_markdown_syntax() {
        assert_eq!(without_markdown("## Rules **Use** `a - b`"), "Rules Use a - b");
        assert_eq!(without_markdown("| Topic | Rule | | --- | --- | | Tax"), "Topic Rule Tax");
    }

    #[test]
    fn highlighted_text_is_escaped() {
        let mut hit = hit(Kind::Task, "<b>", "<b> <script>\u{202e}");
        hit.at.clear();
        for shown in [row(0, &hit).into_string(), palette_item(&hit, false).into_string()] {
            assert!(shown.contains("<mark>&lt;b&gt;</mark>"), "{shown}");
            assert!(!shown.contains("<b>") && !shown.contains("<script"), "{shown}");
            assert!(!shown.contains('\u{202e}'), "{shown}");
        }
    }
}
