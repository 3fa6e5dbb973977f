//! The filters of the board and the list, as they appear in the URL and in the toolbar.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, html};
use nexus_contract::board::{Situation, Stage};
use nexus_contract::tasks::{Task, TaskStatus};
use nexus_node_format::names::shown_name;
use nexus_node_tools::work::tasks::overview::{Choices, Filter, Kind};

use crate::address::query_link;
use crate::strings::tasks as strings;
use crate::ui::{self, lucide};
use crate::visit::Visit;

/// The parameters of the URL that select tasks.
const NAMES: [&str; 5] = ["view", "status", "project", "assignee", "q"];

/// Stages with one name. The first stage stands for the group.
#[derive(Debug, Clone, Copy)]
pub(super) struct Group {
    /// The value of `status` in the URL, and the name of its column.
    pub(super) name: &'static str,
    pub(super) title: fn() -> &'static str,
    pub(super) stages: &'static [Stage],
    /// The situation that its title names.
    pub(super) usual: Situation,
    status: Option<TaskStatus>,
    kind: Option<Kind>,
}

/// The column of the tasks that cannot continue without a person. It appears only if it has any.
pub(super) const NEEDS_INPUT: Group = Group {
    name: "attention",
    title: strings::plans::needs_input,
    usual: Situation::Escalated,
    stages: &[
        Stage::Escalated,
        Stage::PendingApproval,
        Stage::Review,
        Stage::InProgress,
        Stage::Ready,
        Stage::Waiting,
    ],
    status: None,
    kind: Some(Kind::Blocked),
};

/// The column of the results that await a review or their merge.
pub(super) const IN_REVIEW: Group = Group {
    name: "review",
    title: strings::in_review,
    usual: Situation::InReview,
    stages: &[Stage::Review, Stage::Merging],
    status: Some(TaskStatus::Running),
    kind: None,
};

/// The columns of the board, except [`NEEDS_INPUT`].
pub(super) const COLUMNS: [Group; 4] = [
    Group {
        name: "pending",
        title: strings::not_started,
        usual: Situation::Ready,
        stages: &[Stage::Ready, Stage::Waiting, Stage::PendingApproval, Stage::Escalated],
        status: Some(TaskStatus::Pending),
        kind: None,
    },
    Group {
        name: "running",
        title: strings::in_progress,
        usual: Situation::InProgress,
        stages: &[Stage::InProgress],
        status: Some(TaskStatus::Running),
        kind: None,
    },
    IN_REVIEW,
    Group {
        name: "completed",
        title: strings::done,
        usual: Situation::Done,
        stages: &[Stage::Done],
        status: Some(TaskStatus::Completed),
        kind: None,
    },
];

/// The groups that only the list shows.
const OTHER_GROUPS: [Group; 3] = [
    Group {
        name: "scheduled",
        title: strings::plans::scheduled,
        usual: Situation::Scheduled,
        stages: &[Stage::Ready],
        status: None,
        kind: Some(Kind::Schedule),
    },
    Group {
        name: "failed",
        title: strings::failed,
        usual: Situation::Failed,
        stages: &[Stage::Failed],
        status: Some(TaskStatus::Failed),
        kind: None,
    },
    Group {
        name: "cancelled",
        title: strings::cancelled,
        usual: Situation::Cancelled,
        stages: &[Stage::Cancelled],
        status: Some(TaskStatus::Cancelled),
        kind: None,
    },
];

fn groups() -> impl Iterator<Item = Group> {
    [NEEDS_INPUT].into_iter().chain(COLUMNS).chain(OTHER_GROUPS)
}

/// Returns the filter in the URL.
pub(super) fn of(visit: &Visit<'_>) -> Filter {
    let get = |name: &str| visit.address.get(name).map(str::to_owned);
    let group = groups().find(|group| visit.address.get("status") == Some(group.name));
    Filter {
        status: group.and_then(|group| group.status),
        kind: group.and_then(|group| group.kind),
        stages: group.map(|group| group.stages.to_vec()).unwrap_or_default(),
        project: get("project"),
        owner: get("assignee"),
        text: get("q"),
    }
}

/// Returns whether the URL asks for the list instead of the board.
pub(super) fn is_list(visit: &Visit<'_>) -> bool {
    visit.address.get("view") == Some("list") || !of(visit).stages.is_empty()
}

/// Returns the page's URL, in which `changes` are set. An empty value is left out.
pub(super) fn url(visit: &Visit<'_>, changes: &[(&str, &str)]) -> String {
    let current = NAMES.map(|name| (name, visit.address.get(name).unwrap_or_default()));
    let mut query: BTreeMap<&str, &str> = BTreeMap::from(current);
    query.extend(changes.iter().copied());
    query_link(&["tasks"], &Vec::from_iter(query))
}

/// Renders the toolbar. The owners and projects of `tasks` are among its choices.
pub(super) fn toolbar(visit: &Visit<'_>, choices: &Choices, tasks: &[Task]) -> Markup {
    let get = |name: &str| visit.address.get(name).unwrap_or_default();
    let views = [
        ("", url(visit, &[("view", ""), ("status", "")]), strings::board()),
        ("list", url(visit, &[("view", "list")]), strings::list()),
    ];
    let view = if is_list(visit) { "list" } else { "" };
    let works = || tasks.iter().filter_map(Task::settings);
    let used = works().filter_map(|work| work.project.as_ref());
    let projects: BTreeSet<&String> = choices.projects.iter().chain(used).collect();
    let projects: Vec<_> = projects.into_iter().map(|it| (it.as_str(), it.as_str())).collect();
    // An agent that a worker has started has only one task, and may have no name.
    let assigned = works().filter(|work| work.started_on.is_none());
    let owners = choices.participants.iter().chain(assigned.filter_map(|work| work.owner.as_ref()));
    let owners: BTreeSet<_> =
        owners.map(|it| (shown_name(&it.id, &it.name), it.id.as_str())).collect();
    let others = owners.into_iter().filter(|(_, id)| *id != visit.person);
    let mut owners = vec![(visit.person, strings::me())];
    owners.extend(others.map(|(name, id)| (id, name)));
    let stages: Vec<_> = groups().map(|group| (group.name, (group.title)())).collect();
    html! {
        (ui::tabs(strings::view(), view, &views))
        form.task-filters #task-filters method="get" action="/tasks" role="search"
            aria-label=(strings::filters()) {
            (ui::hidden("view", view))
            input type="search" name="q" value=(get("q")) dir="auto" autocomplete="off"
                aria-label=(strings::filter_text()) placeholder=(strings::filter_text());
            (picker("status", strings::stage(), get("status"), &stages))
            (picker("project", strings::project(), get("project"), &projects))
            (picker("assignee", strings::assignee(), get("assignee"), &owners))
            // The stylesheet shows the pickers on a phone while this is open.
            details.task-filter-toggle #task-filter-toggle {
                summary.icon-button aria-label=(strings::filters()) {
                    (ui::icon(lucide::LuListFilter))
                }
            }
            button.icon-button aria-label=(strings::apply_filters()) { (ui::icon(lucide::LuCheck)) }
            @if of(visit) != Filter::default() {
                a.button.quiet href=(query_link(&["tasks"], &[("view", view)]))
                    aria-label=(strings::clear_filters()) {
                    (ui::icon(lucide::LuX)) span.desktop-only { (strings::clear_filters()) }
                }
            }
        }
    }
}

/// Renders a filter, whose empty choice shows its label.
fn picker(name: &str, label: &str, current: &str, options: &[(&str, &str)]) -> Markup {
    let is_unknown = !current.is_empty() && options.iter().all(|(value, _)| *value != current);
    html! {
        select name=(name) aria-label=(label) data-submit {
            option value="" { (label) }
            @for (value, title) in options {
                option value=(value) selected[*value == current] { (ui::isolated(title)) }
            }
            @if is_unknown { option value=(current) selected { (ui::isolated(current)) } }
        }
    }
}
