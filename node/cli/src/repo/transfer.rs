//! Waits for requests that copy a history, and shows their progress.
//!
//! No timeout fits every history. Instead, the node must keep answering requests for progress.

use std::pin::pin;
use std::time::Duration;

use bytesize::ByteSize;
use nexus_adapter::{ClientError, LocalNode};
use nexus_contract::repos::{PATH_REPO_PROGRESS, Progress};

use crate::out::Out;

/// The interval between notes. Shorter requests print none.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);
/// The timeout of a request whose node keeps answering. The node gives up much earlier.
const TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// Returns the client for a request that is passed to [`follow`].
pub(super) fn patient(node: &LocalNode) -> LocalNode {
    node.clone().with_timeout(TIMEOUT)
}

/// Waits for a request, unless the node stops answering.
pub(super) async fn follow<T>(
    node: &LocalNode,
    out: &mut Out,
    request: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    let mut request = pin!(request);
    loop {
        let next_progress = async {
            tokio::time::sleep(PROGRESS_INTERVAL).await;
            node.get::<Progress>(PATH_REPO_PROGRESS).await
        };
        let progress = tokio::select! {
            biased;
            result = &mut request => return result,
            progress = next_progress => progress,
        };
        match progress {
            Ok(Progress { is_preparing_image: true, .. }) => {
                out.note("Preparing the image for its first start, which can take minutes …");
            }
            Ok(Progress { repository: Some(name), bytes, .. }) => {
                out.note(&format!("Copying {name}: {}", ByteSize(bytes).display().iec()));
            }
            Ok(_) | Err(ClientError::Refused(_)) => out.note("Waiting for the other machines …"),
            Err(mut error) => {
                if let ClientError::NotReachable { maybe_executed, .. } = &mut error {
                    *maybe_executed = true;
                }
                return Err(error);
            }
        }
    }
}
