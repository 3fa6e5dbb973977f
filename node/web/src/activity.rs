//! The Activity page: a summary of a period, and its events by day.

mod sentences;

use std::collections::BTreeSet;

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_domain::endings::{self, Ending, Since};
use nexus_domain::events::{self, EventRow};
use nexus_domain::{Fault, Read};
use nexus_node_format::time;
pub(crate) use sentences::Entry;
use sentences::Topic;

use crate::address::{Address, query_link};
use crate::strings::{activity as strings, layout, ui as words};
use crate::tasks::WaitingCards;
use crate::ui::{self, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;

/// The number of events on a page.
const PAGE: usize = 100;
const HOUR_MILLIS: u64 = 60 * 60 * 1_000;
/// The actions with which a task becomes done. Only one of them is recorded.
const DONE: [&str; 2] = ["task.land", "task.finish"];
const CHECK_FAILED: &str = "task.check_fail";
/// The actions with which a machine leaves.
const LEFT: [&str; 3] = ["node.offline", "node.sleep", "node.remove"];
/// The value of `show` that includes internal events.
const EVERYTHING: &str = "all";

/// The time that the page looks back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Period {
    Night,
    Day,
    Week,
    All,
}

impl Period {
    const ALL: [Self; 4] = [Self::Night, Self::Day, Self::Week, Self::All];

    /// Returns the period of a URL. A link to one action finds it at any age.
    fn of(address: &Address) -> Self {
        let given = Self::ALL.into_iter().find(|it| address.get("period") == Some(it.id()));
        given.unwrap_or(if address.get("action").is_some() { Self::All } else { Self::Day })
    }

    fn id(self) -> &'static str {
        match self {
            Self::Night => "12h",
            Self::Day => "24h",
            Self::Week => "7d",
            Self::All => "all",
        }
    }

    fn title(self) -> &'static str {
        match self {
            Self::Night => strings::twelve_hours(),
            Self::Day => strings::one_day(),
            Self::Week => words::seven_days(),
            Self::All => strings::all_time(),
        }
    }

    /// Returns its beginning, in milliseconds since 1970.
    pub(crate) fn start(self, visit: &Visit<'_>) -> u64 {
        let hours = match self {
            Self::Night => 12,
            Self::Day => 24,
            Self::Week => 7 * 24,
            Self::All => return 0,
        };
        visit.node().context.clock.wall_millis().saturating_sub(hours * HOUR_MILLIS)
    }
}

/// The counts of a period.
#[derive(Debug, Default)]
struct Summary {
    /// The tasks that were merged or otherwise finished, and not reopened.
    done: usize,
    failed_checks: usize,
    machines_left: usize,
}

impl Summary {
    /// Counts from a time on. It reads only the events that it counts.
    fn load(state: &dyn Read, since: u64) -> Result<Self, Fault> {
        let mut left = BTreeSet::new();
        let mut failed_checks = 0;
        let is_counted = |action: &str| LEFT.contains(&action) || action == CHECK_FAILED;
        for row in events::of_actions(state, &is_counted, u64::MAX)? {
            let (_, EventRow { at, action, target, .. }) = row?;
            if at < since {
                break;
            }
            if LEFT.contains(&action.as_str()) {
                left.insert(target);
            } else {
                failed_checks += 1;
            }
        }
        let done = done_since(state, since)?;
        Ok(Self { done, failed_checks, machines_left: left.len() })
    }
}

/// Counts the tasks that were finished from a time on, as the Inbox does.
pub(crate) fn done_since(state: &dyn Read, since: u64) -> Result<usize, Fault> {
    let count = endings::count(state, Ending::Done, Since::time(since))?;
    Ok(usize::try_from(count).unwrap_or(usize::MAX))
}

/// Returns whether a URL's filter includes an event.
fn is_shown(address: &Address, event: &EventRow) -> bool {
    includes(address, &event.action, sentences::is_internal(event))
}

/// Returns whether a URL's filter includes an action. `action` lists actions or their families.
fn includes(address: &Address, action: &str, is_internal: bool) -> bool {
    let family = action.split('.').next().unwrap_or_default();
    if let Some(actions) = address.get("action") {
        return actions.split(',').any(|it| it == action || it.trim_end_matches('.') == family);
    }
    match address.get("show") {
        Some(EVERYTHING) => true,
        _ if is_internal => false,
        Some(topic) => Topic::of(family).id() == topic,
        None => true,
    }
}

/// Returns the entries of a page, and one more if there is another page.
fn load_feed(state: &dyn Read, address: &Address, since: u64) -> Result<Vec<Entry>, Fault> {
    let before = address.number("before").unwrap_or(u64::MAX);
    let mut entries = Vec::new();
    let may_show = |action: &str| includes(address, action, sentences::is_always_internal(action));
    for row in events::of_actions(state, &may_show, before)? {
        let (number, event) = row?;
        if event.at < since {
            break;
        }
        if is_shown(address, &event) {
            entries.push(Entry::load(state, number, event)?);
            if entries.len() > PAGE {
                break;
            }
        }
    }
    Ok(entries)
}

/// `/activity`
pub(crate) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let address = visit.address;
    let period = Period::of(visit.address);
    let since = period.start(visit);
    let (summary, waiting, mut entries) = visit
        .read(|state| {
            let board = visit.board(state);
            let waiting = WaitingCards::count(&board)?;
            Ok((Summary::load(state, since)?, waiting, load_feed(state, address, since)?))
        })
        .await?;
    let has_more = entries.len() > PAGE;
    entries.truncate(PAGE);
    let older = if has_more { entries.last().map(|last| last.number.to_string()) } else { None };
    let dated: Vec<_> = entries.iter().map(|entry| (day(entry.event.at), entry)).collect();
    let body = html! {
        (tiles(&summary, &waiting, period))
        @if entries.is_empty() { (nothing_happened(address, period)) }
        @for same_day in dated.chunk_by(|one, other| one.0 == other.0) {
            section.section {
                @if let Some((title, _)) = same_day.first() { h2 { (title) } }
                ul.rows.boxed.activity-feed { @for (_, entry) in same_day { (entry.row(visit)) } }
            }
        }
        @if let Some(before) = &older {
            div.actions {
                a.button #older href=(address.with(&[("before", before.as_str())])) {
                    (strings::older_events())
                }
            }
        }
    };
    Ok(View::new(layout::activity(), body).toolbar(filters(address, period)))
}

fn filters(address: &Address, period: Period) -> Markup {
    let periods = Period::ALL
        .map(|it| (it.id(), address.with(&[("period", it.id()), ("before", "")]), it.title()));
    let topics = Topic::ALL.map(|topic| (topic.id(), topic.title()));
    let choices = [("", strings::all_topics())].into_iter().chain(topics);
    let choices: Vec<_> = choices
        .chain([(EVERYTHING, strings::with_internal())])
        .map(|(id, title)| {
            (id, query_link(&["activity"], &[("period", period.id()), ("show", id)]), title)
        })
        .collect();
    // With a filter by action, no topic is current.
    let current = address.get("action").or(address.get("show")).unwrap_or_default();
    html! {
        (ui::tabs(words::period(), period.id(), &periods))
        (ui::tabs(strings::topic(), current, &choices))
    }
}

fn tiles(summary: &Summary, cards: &WaitingCards, period: Period) -> Markup {
    let only = |actions: &[&str]| {
        query_link(
            &["activity"],
            &[("action", actions.join(",").as_str()), ("period", period.id())],
        )
    };
    let noun = |count: usize, one: &'static str, many| if count == 1 { one } else { many };
    let done = noun(summary.done, strings::one_task_done(), strings::tasks_done());
    let failed = noun(summary.failed_checks, strings::one_failed_check(), strings::failed_checks());
    let waiting = noun(cards.need_input, strings::one_needs_person(), strings::need_person());
    let left = noun(summary.machines_left, strings::one_machine_left(), strings::machines_left());
    let tiles = [
        (summary.done, done, Tone::Success, only(&DONE)),
        (cards.in_review, strings::in_review(), Tone::Attention, "/tasks".to_owned()),
        (summary.failed_checks, failed, Tone::Danger, only(&[CHECK_FAILED])),
        (cards.need_input, waiting, Tone::Attention, "/".to_owned()),
        (summary.machines_left, left, Tone::Neutral, only(&LEFT)),
    ];
    html! {
        nav.activity-summary #summary aria-label=(strings::summary()) {
            @for (count, title, tone, to) in tiles {
                @let tone = if count == 0 { Tone::Neutral } else { tone };
                a.card.(tone.class()).desktop-only[count == 0] href=(to) {
                    b { (count) } " " span { (title) }
                }
            }
        }
    }
}

fn nothing_happened(address: &Address, period: Period) -> Markup {
    let next = html! {
        @if period == Period::All {
            a.button.primary href="/tasks#new-task" { (crate::strings::ui::new_task()) }
        } @else {
            a.button href=(address.with(&[("period", Period::All.id()), ("before", "")])) {
                (strings::show_all_time())
            }
        }
    };
    ui::empty(lucide::LuActivity, strings::no_events(), strings::about_events(), &next)
}

/// Returns the heading of a time's day, in this machine's time zone.
fn day(millis: u64) -> String {
    let stamp: jiff::Timestamp = time::text(millis).parse().unwrap_or(jiff::Timestamp::MAX);
    let local = stamp.to_zoned_datetime(jiff::tz::TimeZone::system());
    let since_sunday = local.strftime("%w").to_string().parse().unwrap_or_default();
    let weekday = strings::weekdays().split(' ').nth(since_sunday).unwrap_or_default();
    strings::day(weekday, local.strftime("%Y-%m-%d").to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use nexus_domain::NodeId;

    fn shown(query: &str) -> Vec<&'static str> {
        let address = Address::of(&format!("/activity?{query}").parse().unwrap());
        let event = |action: &str| EventRow {
            at: 0,
            tick: 0,
            actor: "desk".to_owned(),
            action: action.to_owned(),
            target: None,
            detail: None,
            node: NodeId(1),
        };
        let all = ["task.land", "node.offline", "node.promote", "cluster.upgrade"];
        all.into_iter().filter(|action| is_shown(&address, &event(action))).collect()
    }

    #[test]
    fn internal_events_are_shown_only_on_request() {
        assert_eq!(shown(""), ["task.land", "node.offline"]);
        assert_eq!(shown("show=machines"), ["node.offline"]);
        assert_eq!(shown("show=all").len(), 4);
        assert_eq!(shown("action=node"), ["node.offline", "node.promote"]);
        assert_eq!(shown("action=task.land,cluster.upgrade"), ["task.land", "cluster.upgrade"]);
        assert!(shown("action=no").is_empty() && shown("show=%3Cb%3E").is_empty());
    }
}
