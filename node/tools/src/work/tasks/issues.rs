//! Fills in a new task from an issue on its repository's forge.

use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::board::Plan;
use nexus_domain::repos;
use nexus_node_core::Context;
use nexus_node_repos::PullRequests;

/// The acceptance criterion of a task whose author gives none.
const CRITERION: &str = "The change resolves the issue.";

/// Adds an issue's text to a plan. The plan's own title and criteria stay, if it has any.
pub(super) async fn import(
    context: &Context,
    pull_requests: &PullRequests,
    url: &str,
    plan: &mut Plan,
) -> Result<(), ApiError> {
    let found = context.read(|view| repos::by_name(view, &plan.project)).await?;
    let repo = found.value.ok_or_else(|| {
        let rule = "needs a repository: set the project to a name from `nexus repo list`";
        ApiError::of_field(ErrorCode::InvalidArguments, "issue", rule)
    })?;
    let issue = pull_requests.issue(&repo.id, url.trim()).await?;
    if plan.title.is_empty() {
        plan.title = issue.title;
    }
    if plan.criteria.is_empty() {
        plan.criteria.push(CRITERION.to_owned());
    }
    let paragraphs: Vec<_> = plan.text.take().into_iter().chain([issue.text]).collect();
    plan.text = Some(paragraphs.join("\n\n"));
    plan.change.get_or_insert_default().issue = Some(issue.url);
    Ok(())
}
