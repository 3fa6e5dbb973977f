//! The list of lessons and principles, with buttons to pin and retire them.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::principles::{Principles, PrinciplesInput, Rank};

use crate::address::{Form, link};
use crate::ui;
use crate::visit::Visit;

/// Renders the list, principles first.
pub(crate) async fn list(visit: &Visit<'_>) -> Result<Markup, ApiError> {
    let mut lessons = visit.query::<Principles>(&PrinciplesInput::default()).await?.lessons;
    lessons.sort_by_key(|lesson| lesson.rank != Rank::Principle);
    Ok(html! {
        section #principles {
            h2 { "Principles" }
            p.quiet {
                "Agents record lessons from their tasks, such as “Run the migrations first”. A "
                "lesson that two approved tasks record becomes a principle, which new agents see."
            }
            @for lesson in &lessons {
                @let (class, word, action, label) = match lesson.rank {
                    Rank::Principle => ("good", "principle", "retire", "Retire"),
                    Rank::Lesson => ("fair", "lesson", "pin", "Make it a principle"),
                    Rank::Retired => ("away", "retired", "pin", "Restore"),
                };
                form.card id={ "lesson-" (lesson.id) } method="post" action="/decisions" {
                    input type="hidden" name="lesson" value=(lesson.id);
                    bdi { (lesson.text) }
                    div.row {
                        (ui::badge(class, word))
                        bdi.quiet { (lesson.project.as_deref().unwrap_or("everywhere")) }
                        @for id in &lesson.tasks { a href=(link(&["tasks", id])) { "#" (id) } }
                        button name="do" value=(action) { (label) }
                    }
                }
            }
        }
    })
}

/// Pins or retires a lesson.
pub(crate) async fn submit(visit: &Visit<'_>, form: &Form) -> Result<(), ApiError> {
    let input = PrinciplesInput {
        action: form.action()?,
        id: form.number("lesson")?,
        ..PrinciplesInput::default()
    };
    visit.call::<Principles>(form.request_id("rank"), &input).await.map(drop)
}
