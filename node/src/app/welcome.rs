//! Tells a machine that has just joined what its person has to know.

use nexus_node_cli::out::Out;
use nexus_node_core::{keys, owner};
use nexus_node_format::offline;
use nexus_node_http::node::Node;
use nexus_raft::MemberState;

/// Prints the machine's owner, an old entry that has the `wanted` name, and the machine that has to
/// stay on.
pub(super) async fn print(node: &Node, wanted: &str, out: &mut Out) {
    if let Some(name) = owner::wait_after_join(&node.context).await {
        out.note(&format!(
            "You are {name} in this cluster. To change that, run `nexus machine owner NAME`."
        ));
    }

    // The inviting machine passes the key on, and may be closed as soon as the join has ended.
    keys::wait(&node.context).await;
    if let Some(warning) = keys::warning(&node.context) {
        out.warning(&warning);
    }

    let status = node.cluster.status().await;
    let namesake = status.members.iter().find(|it| it.name == wanted && it.id != status.node);
    if namesake.is_some_and(|member| member.state != MemberState::Up) {
        out.note(&format!(
            "This machine is called {}, because an offline machine is called {wanted}. If that is \
             its own old entry, run `nexus machine replace {wanted}`.",
            status.name_of(status.node)
        ));
    }
    if let Some(id) = status.always_on {
        out.note(&offline::describe_always_on(&status.name_of(id)));
    }
}
