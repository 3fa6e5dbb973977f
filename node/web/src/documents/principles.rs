//! The list of principles and lessons, with buttons to pin and retire them.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::principles::{Lesson, Principles, PrinciplesInput, Rank};

use crate::address::{Form, link};
use crate::markdown;
use crate::pages::Outcome;
use crate::strings::chat::documents as strings;
use crate::strings::layout;
use crate::ui::{self, Tone, lucide};
use crate::view::View;
use crate::visit::Visit;

/// The page of principles.
const PATH: &str = "/documents?view=principles";

/// Renders the page, principles first.
pub(super) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let mut lessons = visit.query::<Principles>(&PrinciplesInput::default()).await?.lessons;
    lessons.sort_by_key(|lesson| (lesson.rank != Rank::Principle, lesson.rank == Rank::Retired));
    let body = html! {
        @if lessons.is_empty() {
            (ui::empty(lucide::LuLightbulb, strings::no_principles(), strings::principles_hint(),
                &html! { a.button href="/tasks" { (strings::view_tasks()) } }))
        } @else {
            p.muted { (strings::principles_hint()) }
            ul #principles.rows.boxed { @for lesson in &lessons { (row(lesson)) } }
        }
    };
    let view = View::new(layout::docs(), body).toolbar(super::tabs("principles"));
    Ok(if lessons.is_empty() { view.full_width() } else { view })
}

fn row(lesson: &Lesson) -> Markup {
    let (tone, rank, action, label) = match lesson.rank {
        Rank::Principle => (Tone::Success, strings::principle(), "retire", strings::retire()),
        Rank::Lesson => (Tone::Neutral, strings::lesson(), "pin", strings::pin()),
        Rank::Retired => (Tone::Neutral, strings::retired(), "pin", strings::restore()),
    };
    html! {
        li.row.principle id={ "lesson-" (lesson.id) } data-row {
            div.principle-text {
                (markdown::render(&lesson.text))
                div.actions.small {
                    (ui::badge(tone, rank))
                    @let project = lesson.project.as_deref().unwrap_or(strings::all_projects());
                    (ui::chip(lucide::LuFolder, project))
                    @for id in &lesson.tasks { a href=(link(&["tasks", id])) { "#" (id) } }
                }
            }
            form method="post" action=(PATH) {
                (ui::hidden("lesson", &lesson.id.to_string()))
                button.small name="do" value=(action) { (label) }
            }
        }
    }
}

/// Pins or retires a lesson.
pub(super) async fn submit(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let input = PrinciplesInput {
        action: form.action()?,
        id: form.number("lesson")?,
        ..PrinciplesInput::default()
    };
    visit.call::<Principles>(form.request_id("rank"), &input).await?;
    Ok(Outcome::Redirect(PATH.to_owned()))
}
