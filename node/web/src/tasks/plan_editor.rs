//! The form in which a person edits and confirms a proposed plan, and its handler.
//!
//! The form has empty rows for new subtasks, which the stylesheet reveals one at a time, and a
//! checkbox removes a row. So rows keep their numbers during an edit, and `drafts.js` can restore
//! every field. The handler renumbers the rows that remain.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, html};
use nexus_contract::board::{Action, Board, BoardInput, Plan, Subtask};
use nexus_contract::tasks::Task;
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::limits::plans::SUBTASKS_MAX;
use nexus_node_tools::work::tasks::overview::Choices;

use super::{forms, path};
use crate::address::Form;
use crate::strings::tasks::{self as words, plans as strings};
use crate::ui::{self, lucide};
use crate::visit::Visit;

/// The number of rows. Those beyond the limit of a plan replace removed ones.
const ROWS: usize = SUBTASKS_MAX + 10;

/// A mistake in the form.
#[derive(Debug)]
struct FormError {
    /// The name of the field that has it; empty if it is about the whole plan.
    field: String,
    text: String,
}

/// Renders the editor. Its id has the revision, so a new proposal replaces an edited form.
pub(super) fn render(task: &Task, plan: &Plan, summary: &Markup, choices: &Choices) -> Markup {
    let own = task.board.as_ref().and_then(|work| work.project.as_deref()).unwrap_or_default();
    let empty = Subtask::default();
    html! {
        section.section #plan {
            h2 { (strings::proposal()) }
            (summary)
            form id={ "plan-" (plan.revision) } method="post" action=(path(&task.id))
                data-keeps-choices {
                // A disabled first button keeps Enter in a field from confirming the plan.
                button disabled hidden {}
                (ui::hidden("revision", &plan.revision.to_string()))
                ol.plan-rows {
                    @for at in 0..ROWS {
                        (row(at + 1, plan.proposed.get(at).unwrap_or(&empty), own, choices))
                    }
                }
                div.plan-confirm {
                    p.muted.small { (strings::editor_hint()) }
                    button.primary name="do" value="confirm_plan" { (strings::confirm_plan()) }
                }
            }
        }
    }
}

/// Renders a row. The stylesheet recognises empty fields by their placeholders, and the parent's
/// repository as the first option. It folds only those, so nothing is confirmed unseen.
fn row(number: usize, subtask: &Subtask, parent_project: &str, choices: &Choices) -> Markup {
    let name = |field: &str| format!("{field}-{number}");
    let project = if subtask.project.is_empty() { parent_project } else { &subtask.project };
    let projects: BTreeSet<_> =
        choices.repositories.iter().map(String::as_str).chain([project, parent_project]).collect();
    let mut projects: Vec<_> = projects.into_iter().map(|it| (it, it)).collect();
    projects.sort_by_key(|(it, _)| !it.eq_ignore_ascii_case(parent_project));
    let after: Vec<_> = subtask.after.iter().map(u32::to_string).collect();
    let lines = |field: &str, label: &str, hint: &str, text: &str| {
        html! {
            label.field {
                span { (label) }
                textarea name=(name(field)) rows="3" dir="auto" placeholder=(hint) { (text) }
            }
        }
    };
    let criteria = subtask.criteria.join("\n");
    html! {
        li.plan-row id=(name("subtask")) {
            fieldset aria-label=(strings::subtask(number)) {
                span.plan-number aria-hidden="true" { (number) }
                textarea.plan-title name=(name("title")) rows="1" dir="auto"
                    aria-label=(words::title_field()) placeholder=(strings::add_subtask()) {
                    (subtask.title)
                }
                details.plan-more open[subtask.title.is_empty()] {
                    summary.icon-button title=(strings::all_fields())
                        aria-label=(strings::all_fields()) { (ui::icon(lucide::LuChevronDown)) }
                }
                label.icon-button.plan-remove title=(strings::remove_or_restore()) {
                    input type="checkbox" name=(name("remove")) aria-label=(strings::remove());
                    (ui::icon(lucide::LuTrash2)) (ui::icon(lucide::LuUndo2))
                }
                div.plan-fields {
                    (lines("text", words::description(), strings::optional(), &subtask.text))
                    (lines("criteria", strings::criteria(), strings::one_per_line(), &criteria))
                    label.field {
                        span { (strings::after()) }
                        input name=(name("after")) value=(after.join(", ")) autocomplete="off"
                            placeholder=(strings::after_example());
                    }
                    (ui::select_field(&name("project"), strings::repository(), project, &projects))
                }
            }
        }
    }
}

/// Confirms the plan as edited, unless the agent has proposed another one since.
pub(super) async fn confirm(visit: &Visit<'_>, form: &Form, id: &str) -> Result<(), ApiError> {
    let invalid = |text: String| ApiError::new(ErrorCode::BadRequest, text);
    let revision = form.number("revision")?;
    let subtasks = parse(form).map_err(|FormError { field, text }| {
        visit.invalid_field.get_or_init(|| field);
        invalid(text)
    })?;
    let input = BoardInput {
        action: Action::Confirm,
        task_id: Some(id.to_owned()),
        revision: Some(revision.ok_or_else(|| invalid(strings::outdated_form().to_owned()))?),
        subtasks: Some(subtasks),
        ..BoardInput::default()
    };
    let Err(error) = visit.call::<Board>(form.request_id("confirm"), &input).await else {
        return Ok(());
    };
    let Some((row, field)) = error.field().and_then(|field| shown_field(form, field)) else {
        return Err(error);
    };
    let name = match field.split(' ').nth(2) {
        Some("text") => "text",
        Some("criterion") => "criteria",
        Some(_) | None => "title",
    };
    visit.invalid_field.get_or_init(|| format!("{name}-{row}"));
    Err(error.with_field(&field))
}

/// Returns the row of an error's field, such as "subtask 2, title", and that field with the row's
/// number in place of the position.
fn shown_field(form: &Form, field: &str) -> Option<(u32, String)> {
    let number = field.strip_prefix("subtask ")?.split(',').next()?;
    let wanted: u32 = number.parse().ok()?;
    let (row, _) = filled_rows(form).1.into_iter().find(|(_, position)| *position == wanted)?;
    Some((row, field.replacen(number, &row.to_string(), 1)))
}

/// Returns the numbers of the filled rows, and the position in the plan of each that is kept.
fn filled_rows(form: &Form) -> (BTreeSet<u32>, BTreeMap<u32, u32>) {
    let field = |name: &str, row: u32| form.get(&format!("{name}-{row}")).trim();
    let is_filled = |row: &u32| {
        ["title", "text", "criteria", "after"].iter().any(|name| !field(name, *row).is_empty())
    };
    let rows = form.names().filter_map(|name| name.strip_prefix("title-")?.parse::<u32>().ok());
    let rows: BTreeSet<u32> = rows.filter(is_filled).collect();
    let kept = rows.iter().copied().filter(|row| field("remove", *row).is_empty());
    let positions: BTreeMap<u32, u32> = kept.zip(1..).collect();
    (rows, positions)
}

/// Returns the subtasks of a form. An error has the numbers that the form shows.
fn parse(form: &Form) -> Result<Vec<Subtask>, FormError> {
    let error = |name: &str, row: u32, text| FormError { field: format!("{name}-{row}"), text };
    let field = |name: &str, row: u32| form.get(&format!("{name}-{row}")).trim();
    let (rows, positions) = filled_rows(form);
    if rows.len() > ROWS || !(1..=SUBTASKS_MAX).contains(&positions.len()) {
        let text = strings::subtask_limit(positions.len(), SUBTASKS_MAX);
        return Err(FormError { field: String::new(), text });
    }
    let mut edges = BTreeSet::new();
    for &row in &rows {
        for word in forms::numbers(form, &format!("after-{row}")) {
            if let Some(other) = word.parse::<u32>().ok().filter(|other| rows.contains(other)) {
                edges.insert((row, other));
            } else if positions.contains_key(&row) {
                return Err(error("after", row, strings::unknown_subtask(row, word)));
            }
        }
    }
    let subtask = |&row: &u32| {
        if field("title", row).is_empty() {
            return Err(error("title", row, strings::needs_title(row)));
        }
        let leads_back = |other: &u32| dependencies(&edges, *other, |_| true).contains(&row);
        if let Some(other) = dependencies(&edges, row, |_| false).into_iter().find(leads_back) {
            return Err(error("after", row, strings::cycle(row, other)));
        }
        // Removing the middle of a chain must not let its end start before its beginning.
        let after = dependencies(&edges, row, |other| !positions.contains_key(&other));
        Ok(Subtask {
            title: form.lines(&format!("title-{row}")).join(" "),
            text: field("text", row).to_owned(),
            criteria: form.lines(&format!("criteria-{row}")),
            project: field("project", row).to_owned(),
            after: after.iter().filter_map(|other| positions.get(other).copied()).collect(),
        })
    };
    positions.keys().map(subtask).collect()
}

/// Returns the rows for which a row waits: directly, or through rows that `follows` accepts.
fn dependencies(
    edges: &BTreeSet<(u32, u32)>,
    row: u32,
    follows: impl Fn(u32) -> bool,
) -> BTreeSet<u32> {
    let mut found = BTreeSet::new();
    let mut open = vec![row];
    while let Some(from) = open.pop() {
        for &(_, other) in edges.range((from, 0)..=(from, u32::MAX)) {
            if found.insert(other) && follows(other) {
                open.push(other);
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{any, proptest};

    use super::*;

    fn parsed(body: &str) -> Result<Vec<Subtask>, FormError> {
        parse(&Form::parse(body.as_bytes()))
    }

    #[test]
    fn removed_row_passes_its_dependencies_on() {
        let body = "title-1=a&title-2=b&after-2=1&remove-2=on&title-3=c&after-3=2&title-4=\
                    &project-4=shop&title-10=d&after-10=%233，1";
        let plan = parsed(body).unwrap();
        let rows: Vec<_> = plan.iter().map(|it| (it.title.as_str(), it.after.clone())).collect();
        assert_eq!(rows, [("a", vec![]), ("c", vec![1]), ("d", vec![1, 2])]);
    }

    #[test]
    fn line_break_in_a_title_becomes_a_space() {
        assert_eq!(parsed("title-1=a%0D%0Ab%0A").unwrap()[0].title, "a b");
    }

    #[test]
    fn errors_have_the_numbers_of_the_form() {
        let many: Vec<_> = (2..502).map(|row| format!("title-{row}=a")).collect();
        for (rest, field, expected) in [
            ("", "", "has 0 subtasks"),
            (many.join("&").as_str(), "", "has 500 subtasks"),
            ("title-2=&text-2=words", "title-2", "subtask 2 has no title"),
            ("title-2=b&after-2=7", "after-2", "subtask 2 waits for “7”"),
            ("title-2=b&after-2=2", "after-2", "subtask 2 form a cycle"),
            ("title-2=b&after-2=1,3&title-3=c&after-3=2", "after-2", "a cycle: remove 3"),
        ] {
            let error = parsed(&format!("title-1=a&remove-1=on&{rest}")).unwrap_err();
            assert!(error.field == field && error.text.contains(expected), "{error:?}");
        }
    }

    proptest! {
        #[test]
        fn chain_stays_a_chain_whichever_rows_are_removed(removed in any::<[bool; 12]>()) {
            let rows = removed.into_iter().zip(2_u32..).map(|(is_removed, row)| {
                let mark = if is_removed { "on" } else { "" };
                format!("title-{row}=a&after-{row}={}&remove-{row}={mark}", row - 1)
            });
            let plan = parsed(&format!("title-1=a&{}", Vec::from_iter(rows).join("&"))).unwrap();
            assert_eq!(plan.len(), 1 + removed.iter().filter(|it| !**it).count());
            for (subtask, before) in plan.iter().skip(1).zip(1_u32..) {
                assert_eq!(subtask.after, [before]);
            }
        }
    }
}
