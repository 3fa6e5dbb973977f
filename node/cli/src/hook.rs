//! `nexus hook`: the command that clients run at each step of a turn. It needs no async runtime and
//! no logging, and never reports a failure to the client.

use nexus_adapter::hook::{Invocation, Mode};
use nexus_client::install::options::agent_parser;
use nexus_contract::agents::AgentKind;

use crate::LocalArgs;

/// Arguments of `nexus hook`.
#[derive(Debug, clap::Args)]
pub struct HookArgs {
    /// Agent that runs the hook
    #[arg(value_parser = agent_parser(|vendor| vendor.hooks().is_some()))]
    client: AgentKind,
    /// Wait for messages after a turn ends, and start the next turn with them
    #[arg(long)]
    wait: bool,
    /// Print new messages for as long as the agent runs
    #[arg(long, conflicts_with = "wait")]
    monitor: bool,
    /// Wait for a remote answer to the agent's permission prompt or question
    #[arg(long, conflicts_with_all = ["wait", "monitor"])]
    ask: bool,
    #[command(flatten)]
    local: LocalArgs,
}

impl HookArgs {
    /// Converts the arguments to the hook's options.
    pub fn start(self) -> Invocation {
        let mode = match (self.wait, self.monitor, self.ask) {
            (true, _, _) => Mode::Wait,
            (_, true, _) => Mode::Monitor,
            (_, _, true) => Mode::Ask,
            _ => Mode::Event,
        };
        let endpoint = self.local.given_endpoint();
        Invocation { client: self.client, mode, data: self.local.data, endpoint }
    }
}
