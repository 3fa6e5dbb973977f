//! The quota for assets. There is one for the whole cluster, in its log, because every node holds
//! all assets (decision 121).

use nexus_contract::http::{QuotaRequest, QuotaView};
use nexus_contract::{ApiError, Hint, Violation};
use nexus_domain::command::{Command, ProjectCommand};
use nexus_domain::{Actor, bodies, limits};
use nexus_node_core::errors;
use nexus_node_format::time;
use nexus_raft::{Cluster, Request};
use nexus_rt::boxed;

/// The hint for a quota change with an unknown outcome. Repeating it is harmless.
const HOW_TO_CHECK: &str = "check `nexus quota`, and repeat the command if needed";

/// Returns the quota, and how much of it is used.
///
/// # Errors
/// If the local state cannot be read.
#[boxed]
pub async fn view(handle: &Cluster) -> Result<QuotaView, ApiError> {
    let fresh = handle.read(|view| bodies::storage(view)).await;
    let fresh = fresh.map_err(errors::read_failed)?;
    Ok(QuotaView {
        bytes: fresh.value.quota,
        used: fresh.value.asset_bytes,
        coming: fresh.value.asset_bytes_reserved,
        stale: fresh.stale.is_some().then_some(true),
        as_of: fresh.stale.and_then(|stale| stale.as_of).map(time::text),
    })
}

/// Sets the quota. If it is below what is used, nothing is deleted, but no new files are accepted.
///
/// # Errors
/// If the log refuses the command, or no quorum answers.
#[boxed]
pub async fn set(handle: &Cluster, request: &QuotaRequest) -> Result<QuotaView, ApiError> {
    let bytes_max = limits::ASSETS_QUOTA_MAX;
    if request.bytes > bytes_max {
        let given = request.bytes;
        let text = format!(
            "is {given}; give 0 to {bytes_max} (64 GiB), because every machine stores all files"
        );
        return Err(ApiError::invalid_arguments("quota", Violation::new("bytes", text)));
    }
    let command = Command::Project(ProjectCommand::SetQuota { bytes: request.bytes });
    let committed = handle.propose(Request { actor: Actor::Node, id: None, command }).await;
    committed
        .map_err(|error| errors::admin_write_failed("quota", error, Hint::text(HOW_TO_CHECK)))?;
    view(handle).await
}
