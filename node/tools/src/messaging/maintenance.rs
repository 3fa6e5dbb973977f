//! Maintenance of the global chat. Deleted messages are gone for every reader once the entry is
//! applied. Message numbers continue, so no reader loses its place.

use nexus_contract::maintenance::{HostMaintenanceInput, HostMaintenanceOutput, MaintenanceAction};
use nexus_domain::command::ChatCommand;
use nexus_domain::{Command, Reply};
use nexus_node_core::{Call, Context, ToolResult, errors, write_marks};

/// `host_maintenance`.
pub(crate) async fn host_maintenance(
    context: &Context,
    call: &Call<'_>,
    input: HostMaintenanceInput,
) -> ToolResult {
    let command = match input.action {
        // The contract has checked that there is a count.
        MaintenanceAction::Prune => ChatCommand::Prune { count: input.count.unwrap_or_default() },
        MaintenanceAction::Clear => ChatCommand::Clear,
    };
    let committed = context.propose(call, Command::Chat(command)).await?;
    let Reply::Pruned { removed, remaining } = committed.reply else {
        return Err(errors::unexpected_reply(call.tool));
    };
    write_marks(&committed).stamp(&HostMaintenanceOutput { ok: true, removed, remaining })
}
