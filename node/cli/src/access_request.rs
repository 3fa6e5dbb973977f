//! Keeps an access request open while a person waits in a terminal, and continues after a yes.

use std::time::Duration;

use nexus_adapter::LocalNode;
use nexus_contract::agents::Run;
use nexus_contract::coding::{PATH_SEND, SendRequest};

use crate::out::Out;
use crate::{Failure, prompt};

/// The interval at which a refused prompt is sent again, which renews its request.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Gives an agent a prompt. A script gets the refusal at once.
pub(crate) async fn send_prompt(
    node: &LocalNode,
    request: &SendRequest,
    out: &mut Out,
) -> Result<Run, Failure> {
    let mut is_announced = false;
    loop {
        let error = match node.post(PATH_SEND, request).await {
            Ok(run) => return Ok(run),
            Err(error) => error.into_api_error(None),
        };
        if !error.awaits_approval() || !prompt::is_interactive(out) {
            return Err(error.into());
        }
        if !is_announced {
            out.warning(&error.to_string());
            out.note("Waiting for the answer. Press Ctrl-C to give up.");
            is_announced = true;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
