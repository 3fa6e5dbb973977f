//! The table of pages: the module that shows each section and handles its forms.

use maud::Markup;
use nexus_contract::{ApiError, ErrorCode};

use crate::address::{Address, Form};
use crate::strings::{errors as strings, layout};
use crate::view::View;
use crate::visit::Visit;
use crate::{
    activity, agents, chat, demo, documents, inbox, machines, more, notifications, pause,
    permissions, projects, repositories, review, search, tasks, usage,
};

/// The first path segments of all pages. Up to two more segments may follow.
pub(crate) const SECTIONS: [&str; 13] = [
    "agents",
    "tasks",
    "chat",
    "documents",
    "search",
    "more",
    "activity",
    "projects",
    "repositories",
    "machines",
    "permissions",
    "usage",
    "notifications",
];

/// The response to a form.
pub(crate) enum Outcome {
    /// Redirect to this path, or to the one in the form's field `back`.
    Redirect(String),
    /// Show the same page with a notice.
    Notice(Markup),
    /// Show this view instead of the page.
    Page(Box<View>),
}

/// Renders the page of a request.
pub(crate) async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    match visit.address.parts().as_slice() {
        [] => Box::pin(inbox::view(visit)).await,
        ["agents", rest @ ..] => Box::pin(agents::view(visit, rest)).await,
        ["tasks", id, "review"] => Box::pin(review::view(visit, id)).await,
        ["tasks", rest @ ..] => Box::pin(tasks::view(visit, rest)).await,
        ["chat", rest @ ..] => Box::pin(chat::view(visit, rest)).await,
        ["documents", rest @ ..] => Box::pin(documents::view(visit, rest)).await,
        ["machines"] => Box::pin(machines::view(visit)).await,
        ["search"] => Box::pin(search::view(visit)).await,
        ["notifications"] => Box::pin(notifications::view(visit)).await,
        ["more"] => Box::pin(more::view(visit)).await,
        ["activity"] => Box::pin(activity::view(visit)).await.map(under_more),
        ["projects"] => Box::pin(projects::list(visit)).await.map(under_more),
        ["projects", id] => Box::pin(projects::one(visit, id)).await,
        ["repositories"] => Box::pin(repositories::view(visit)).await.map(under_more),
        ["permissions"] => Box::pin(permissions::view(visit)).await.map(under_more),
        ["usage"] => Box::pin(usage::view(visit)).await.map(under_more),
        _ => Err(not_found()),
    }
}

/// Links a page back to "More", through which a phone reaches it.
fn under_more(view: View) -> View {
    view.parent(layout::more(), "/more")
}

/// Performs the action of a form.
pub(crate) async fn submit(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    match visit.address.parts().as_slice() {
        [] if form.get("do") == demo::ACTION => Box::pin(demo::submit(visit, form)).await,
        [] if form.get("do") == pause::ACTION => Box::pin(pause::submit(visit, form)).await,
        [] => Box::pin(inbox::submit(visit, form)).await,
        ["agents", rest @ ..] => Box::pin(agents::submit(visit, form, rest)).await,
        ["tasks", id, "review"] => Box::pin(review::submit(visit, form, id)).await,
        ["tasks", rest @ ..] => Box::pin(tasks::submit(visit, form, rest)).await,
        ["chat", rest @ ..] => Box::pin(chat::submit(visit, form, rest)).await,
        ["documents", rest @ ..] => Box::pin(documents::submit(visit, form, rest)).await,
        ["machines"] => Box::pin(machines::submit(visit, form)).await,
        ["notifications"] => Box::pin(notifications::submit(visit, form)).await,
        ["repositories"] => Box::pin(repositories::submit(visit, form)).await,
        ["permissions"] => Box::pin(permissions::submit(visit, form)).await,
        _ => Err(unknown_action(form.get("do"))),
    }
}

/// Returns the label of the form control from which a page fills a tool's argument.
pub(crate) fn field_label(address: &Address, field: &str) -> Option<&'static str> {
    match address.parts().as_slice() {
        ["tasks", rest @ ..] => tasks::field_label(rest, field),
        ["chat", rest @ ..] => chat::field_label(rest, field),
        ["documents", ..] => documents::field_label(field),
        ["machines"] if field == "host" => Some(crate::strings::machines::phone_host()),
        ["notifications"] => notifications::field_label(field),
        ["repositories"] => repositories::field_label(field),
        ["permissions"] => permissions::field_label(field),
        _ => None,
    }
}

/// Returns the error for a path without a page.
pub(crate) fn not_found() -> ApiError {
    ApiError::new(ErrorCode::NotFound, strings::no_such_page())
}

/// Returns the error for a form that a page does not have.
pub(crate) fn unknown_action(action: &str) -> ApiError {
    let action: String = action.chars().take(32).collect();
    ApiError::new(ErrorCode::BadRequest, strings::unknown_action(format!("{action:?}")))
}
