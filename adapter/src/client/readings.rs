//! Reports the revisions that a command has printed.

use std::sync::Arc;

use nexus_contract::ApiError;
use nexus_contract::http::{Done, PATH_READINGS, PrintedReadings};
use nexus_rt::{Jobs, boxed};

use super::LocalNode;
use crate::remote::{Request, Unanswered};

impl LocalNode {
    /// Has the node count revisions as read. This also works with an agent token.
    ///
    /// # Errors
    /// Fails if the node is not reachable, or refuses the request.
    #[boxed]
    pub async fn report_printed(&self, printed: &PrintedReadings) -> Result<(), ApiError> {
        let Some(remote) = self.source.remote.as_ref().map(Arc::clone) else {
            let answer = self.post::<_, Done>(PATH_READINGS, printed).await;
            return answer.map(drop).map_err(|error| error.into_api_error(None));
        };

        let body = serde_json::to_vec(printed).map_err(ApiError::internal)?;
        let timeout = self.timeout;
        let send = move || {
            remote.send(&Request {
                path: PATH_READINGS,
                body: Some(body.as_slice()),
                timeout,
                is_repeatable: true,
                is_abandoned: &|| false,
            })
        };
        let jobs = Jobs::new();
        let answer = jobs.blocking("readings", send).await.map_err(ApiError::internal)?;
        answer.map_err(Unanswered::into_api_error)?.response.into_body().map(drop)
    }
}
