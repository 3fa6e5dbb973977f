//! A schedule: its section on a task's page and in the Inbox, and its line in a list.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use maud::{Markup, html};
use nexus_contract::board::Action;
use nexus_contract::schedules::{PauseReason, Schedule};
use nexus_contract::tasks::Task;

use super::path;
use crate::reasons;
use crate::strings::tasks::plans as strings;
use crate::ui::{self, Tone};

/// Renders the section of a task's page, if the task is a schedule.
pub(super) fn render(task: &Task) -> Markup {
    let Some(schedule) = &task.schedule else { return html! {} };
    html! {
        section.section #schedule {
            div.section-head { h2 { (strings::schedule()) } }
            div.card { (details(task, schedule, &path(&task.id))) }
        }
    }
}

/// Renders the times, the state and the buttons. `back` is the page that they are on.
pub(super) fn details(task: &Task, schedule: &Schedule, back: &str) -> Markup {
    html! {
        div.stack {
            @if let Some(reason) = schedule.reason {
                (ui::callout(Tone::Attention, &html! {
                    p { (pause_reason(reason)) }
                    @if let Some(error) = &schedule.error { p { (reasons::render(error)) } }
                }))
            } @else if schedule.paused {
                (ui::callout(Tone::Neutral, &html! { (strings::paused_by_person()) }))
            } @else if let Some(id) = &schedule.blocked_by {
                (ui::callout(Tone::Neutral, &html! { (strings::blocked_by(id)) }))
            }
            dl.facts {
                dt { (strings::repeat()) } dd { code { (ui::text(&schedule.every)) } }
                dt { (strings::time_zone()) } dd { (ui::text(&schedule.time_zone)) }
                @if !schedule.next.is_empty() {
                    dt { (strings::next_runs()) }
                    dd { (times(&schedule.next, &schedule.time_zone)) }
                }
                @if let Some(id) = &schedule.last_task {
                    dt { (strings::last_task()) } dd { a href=(path(id)) { "#" (id) } }
                }
            }
            form.actions method="post" action=(path(&task.id)) {
                (ui::hidden("back", back))
                @if schedule.paused {
                    button.primary name="do" value="resume" { (strings::resume()) }
                } @else {
                    button name="do" value="pause" { (strings::pause()) }
                }
                @if task.allows(Action::Start) {
                    button name="do" value="start" { (strings::run_now()) }
                }
            }
        }
    }
}

/// Renders a schedule in one line.
pub(super) fn brief(schedule: &Schedule) -> Markup {
    let blocked_by = if schedule.paused { None } else { schedule.blocked_by.as_ref() };
    html! {
        (ui::text(&schedule.every))
        @if let Some(reason) = schedule.reason { " · " (pause_reason(reason)) }
        @else if let Some(id) = blocked_by { " · " (strings::blocked_by(id)) }
        @else if let Some(next) = schedule.next.first() {
            " · " (strings::next_run()) " " (ui::time(next))
        }
    }
}

fn pause_reason(reason: PauseReason) -> &'static str {
    match reason {
        PauseReason::Failures => strings::paused_by_failures(),
        PauseReason::Error => strings::paused_by_error(),
    }
}

/// Renders timestamps in a time zone, or unchanged if this machine does not know the zone.
pub(super) fn times(times: &[String], zone: &str) -> Markup {
    let local = |at: &str| {
        let zoned = at.parse::<Timestamp>().ok()?.to_zoned_datetime(TimeZone::get(zone).ok()?);
        Some(zoned.strftime(strings::time_format()).to_string())
    };
    html! { ul.task-times { @for at in times { li { (local(at).as_deref().unwrap_or(at)) } } } }
}
