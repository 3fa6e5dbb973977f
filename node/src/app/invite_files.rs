//! `--invite-file`: writes invite codes for machines that wait for them with `--join-file`.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nexus_contract::ApiError;
use nexus_contract::http::{InviteRequest, Role};
use nexus_node_admin::invites;
use nexus_node_config::folder::replace_file;
use nexus_node_core::owner;
use nexus_node_http::node::Node;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// The delay before an invite is requested again.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// The wait for this machine's owner.
const OWNER_TIMEOUT: Duration = Duration::from_secs(10);
/// The poll interval during that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Writes a voter's code to each of the files that does not exist.
pub(super) async fn write(node: Arc<Node>, files: Vec<PathBuf>, token: CancellationToken) {
    let work = async {
        for file in &files {
            if file.exists() {
                continue;
            }
            let code = loop {
                match create(&node).await {
                    Ok(code) => break code,
                    Err(error) => tracing::warn!("--invite-file: no invite yet: {error}"),
                }
                tokio::time::sleep(RETRY_DELAY).await;
            };
            match replace_file(file, format!("{code}\n").as_bytes(), 0o600) {
                Ok(()) => tracing::info!(file = %file.display(), "wrote an invite code"),
                Err(error) => tracing::error!("--invite-file: {}", nexus_rt::error_chain(&error)),
            }
        }
    };
    token.run_until_cancelled(Box::pin(work)).await;
}

/// Creates the code for a machine of this machine's owner. It grants no permission.
async fn create(node: &Node) -> Result<String, ApiError> {
    // A new cluster needs a moment to record its first owner.
    let is_ready = || owner::recorded(&node.context, node.cluster.node()).is_some();
    let since = Instant::now();
    while !is_ready() && since.elapsed() < OWNER_TIMEOUT {
        tokio::time::sleep(POLL_INTERVAL).await;
    }

    let request = InviteRequest { role: Some(Role::Voter), ..InviteRequest::default() };
    let invite = invites::create(&node.cluster, &node.lan, &request).await?;
    invites::share_owner(&node.cluster, &invite.id).await?;
    Ok(invite.code)
}
