//! The sidebar, which is the bottom bar on a phone, the command palette, and the list of shortcuts.

use icondata_core::Icon;
use maud::{Markup, html};
use nexus_domain::projects;

use crate::strings::{chat, inbox, layout as strings, machines, ui as words};
use crate::ui::{self, lucide};
use crate::visit::Visit;

/// An entry of the navigation.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry {
    /// The first segment of its path.
    pub(crate) section: &'static str,
    /// Its title.
    pub(crate) title: &'static str,
    /// Its icon.
    pub(crate) icon: Icon,
}

impl Entry {
    fn new(section: &'static str, title: &'static str, icon: Icon) -> Self {
        Self { section, title, icon }
    }

    /// Returns its path.
    pub(crate) fn path(&self) -> String {
        format!("/{}", self.section)
    }
}

/// Returns the main sections, each with the key that opens it after `g`.
fn sections() -> [(Entry, &'static str); 6] {
    [
        (Entry::new("", strings::inbox(), lucide::LuInbox), "i"),
        (Entry::new("machines", strings::machines(), lucide::LuServer), "m"),
        (Entry::new("agents", strings::agents(), lucide::LuBot), "a"),
        (Entry::new("tasks", strings::tasks(), lucide::LuSquareKanban), "t"),
        (Entry::new("chat", strings::chat(), lucide::LuMessagesSquare), "c"),
        (Entry::new("documents", strings::docs(), lucide::LuFileText), "d"),
    ]
}

/// Returns the pages that "More" lists. Without any stored project, Projects would only repeat
/// Repositories.
pub(crate) fn listed_in_more(visit: &Visit<'_>) -> impl Iterator<Item = Entry> {
    let stored = visit.node().cluster.read_local(|state| projects::search(state, "", 1));
    let is_open = visit.address.parts().first() == Some(&"projects");
    let lists_projects = is_open || stored.is_ok_and(|found| !found.is_empty());
    more().into_iter().filter(move |entry| entry.section != "projects" || lists_projects)
}

/// Returns all pages under "More".
fn more() -> [Entry; 6] {
    [
        Entry::new("activity", strings::activity(), lucide::LuActivity),
        Entry::new("projects", strings::projects(), lucide::LuFolder),
        Entry::new("repositories", strings::repositories(), lucide::LuFolderGit2),
        Entry::new("permissions", strings::permissions(), lucide::LuShieldCheck),
        Entry::new("usage", strings::usage(), lucide::LuChartColumn),
        Entry::new("notifications", strings::notifications(), lucide::LuBell),
    ]
}

/// Renders the sidebar.
pub(crate) fn sidebar(visit: &Visit<'_>, inbox_count: usize) -> Markup {
    let here = visit.address.parts().first().copied().unwrap_or_default();
    let is_in_more = here == "more" || more().iter().any(|entry| entry.section == here);
    let current = |is_current: bool| is_current.then_some("page");
    html! {
        header.sidebar {
            a.skip href="#main" { (strings::skip()) }
            a.brand href="/" { img src=(crate::files::address("icon.svg")) alt=""; "nexus" }
            a.search-button href="/search" data-palette {
                (ui::icon(lucide::LuSearch)) span { (strings::search()) } (ui::key("Ctrl K"))
            }
            nav.sections aria-label=(strings::sections()) {
                @for (entry, key) in sections() {
                    a href=(entry.path()) data-go=(key)
                        aria-current=[current(entry.section == here)] {
                        (ui::icon(entry.icon)) span { (entry.title) }
                        @if entry.section.is_empty() && inbox_count > 0 {
                            " " span.count { (inbox_count) }
                        }
                    }
                }
                a.more-link.in-more[is_in_more] href="/more"
                    aria-current=[current(here == "more")] {
                    (ui::icon(lucide::LuEllipsis)) span { (strings::more()) }
                }
                @if is_in_more {
                    div.subsections {
                        @for entry in listed_in_more(visit) {
                            a href=(entry.path()) aria-current=[current(entry.section == here)] {
                                (ui::icon(entry.icon)) span { (entry.title) }
                            }
                        }
                    }
                }
            }
            (crate::machine_list::sidebar(visit))
            div.me {
                (ui::avatar(visit.person, visit.name()))
                span {
                    b { (ui::text(visit.name())) } " "
                    (strings::on_machine(ui::isolated(&visit.node().name())))
                }
                button.icon-button type="button" popovertarget="shortcuts"
                    aria-label=(strings::shortcuts()) { (ui::icon(lucide::LuKeyboard)) }
            }
        }
    }
}

/// Renders the command palette. `palette.js` filters its commands and adds search results.
pub(crate) fn palette() -> Markup {
    let commands = [
        Entry::new("tasks#new-task", words::new_task(), lucide::LuPlus),
        Entry::new("agents#start", words::start_agent(), lucide::LuPlus),
        Entry::new("repositories#add", words::add_repository(), lucide::LuPlus),
        Entry::new("chat#new-meeting", chat::start_meeting(), lucide::LuPlus),
        Entry::new("machines#invite", machines::add_machine(), lucide::LuPlus),
    ];
    let pages = sections().map(|(entry, _)| entry).into_iter().chain(more());
    let search = Entry::new("search", strings::search_everything(), lucide::LuSearch);
    let item = |entry: Entry| {
        html! {
            a.palette-item role="option" href=(entry.path()) {
                (ui::icon(entry.icon)) span { (entry.title) }
            }
        }
    };
    html! {
        dialog #palette aria-label=(strings::palette()) {
            div.palette-input {
                (ui::icon(lucide::LuSearch))
                input role="combobox" aria-expanded="true" aria-controls="palette-items"
                    aria-label=(strings::palette_prompt()) placeholder=(strings::palette_prompt())
                    autocomplete="off" spellcheck="false" dir="auto";
                (ui::key("Esc"))
            }
            div #palette-items role="listbox" aria-label=(strings::palette()) {
                div #palette-commands role="group" {
                    @for entry in commands.into_iter().chain(pages) { (item(entry)) }
                }
                div #palette-results role="group" {}
                div #palette-search role="group" { (item(search)) }
            }
        }
    }
}

/// Renders the dialog that lists the keyboard shortcuts.
pub(crate) fn shortcuts() -> Markup {
    let general: [(&str, &[&str]); 8] = [
        (strings::key_palette(), &["Ctrl K", "/"]),
        (strings::key_next(), &["j"]),
        (strings::key_previous(), &["k"]),
        (strings::key_open(), &["Enter"]),
        (strings::key_create(), &["c"]),
        (strings::key_submit(), &["Ctrl Enter"]),
        (strings::key_escape(), &["Esc"]),
        (strings::shortcuts(), &["?"]),
    ];
    let answers = [
        (inbox::allow(), "a"),
        (inbox::allow_session(), "s"),
        (inbox::deny(), "d"),
        (strings::key_reply(), "r"),
        (inbox::mark_read(), "e"),
    ];
    let row = |title: &str, keys: &[&str]| {
        html! { dt { (title) } dd { @for key in keys { kbd { (key) } } } }
    };
    let body = html! {
        div.shortcut-groups {
            div {
                h3 { (strings::key_general()) }
                dl.shortcuts { @for (title, keys) in general { (row(title, keys)) } }
            }
            div {
                h3 { (strings::inbox()) }
                dl.shortcuts { @for (title, key) in answers { (row(title, &[key])) } }
            }
            div {
                h3 { (strings::key_go()) }
                dl.shortcuts {
                    @for (entry, key) in sections() {
                        dt { (entry.title) }
                        dd { kbd { "g " (key) } }
                    }
                }
            }
        }
    };
    ui::dialog("shortcuts", strings::shortcuts(), &body)
}
