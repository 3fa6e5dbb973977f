//! The summary at the top of the Inbox.

use nexus_contract::ApiError;
use nexus_contract::inbox::{FinishedTask, Summary};
use nexus_domain::visits;
use nexus_node_core::{Context, errors};
use nexus_node_format::time;

use super::Inbox;
use crate::work::tasks::failovers;

impl Inbox {
    /// Returns the work since the person last looked.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn summary(&self, context: &Context) -> Result<Summary, ApiError> {
        let now = context.clock.wall_millis();
        let read = context.cluster.read_local(|view| visits::summary(view, &self.person, now));
        let visits::Summary { since, work, is_cost_incomplete, tasks } =
            read.map_err(errors::read_failed)?;
        let recent = context.cluster.read_local(|view| failovers::since(view, since.unwrap_or(0)));
        let recent = recent.map_err(errors::read_failed)?;
        let tasks = tasks.into_iter().map(|task| FinishedTask {
            id: task.id.to_string(),
            title: task.title.unwrap_or_default(),
        });
        Ok(Summary {
            since: since.map(time::text),
            finished: work.done,
            tasks: tasks.collect(),
            failed: work.failed,
            waiting: self.count(),
            tokens: work.tokens,
            tokens_incomplete: is_cost_incomplete && work.tokens > 0,
            duration_ms: work.worked_millis,
            failovers: recent.failovers,
            more_failovers: recent.has_more,
        })
    }
}
