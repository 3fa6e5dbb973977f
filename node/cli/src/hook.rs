//! `nexus hook`: what clients run at each step of a turn. It needs no runtime and no log, and a
//! client never learns that it failed.

use nexus_adapter::hook::{Mode, Start};
use nexus_contract::conversations::ClientKind;

use crate::Local;

/// Arguments of `nexus hook`.
#[derive(Debug, clap::Args)]
pub struct HookArgs {
    /// The client whose hook this is
    #[arg(value_enum)]
    client: Client,
    /// Wait for news after the end of a turn, and open the next one with it
    #[arg(long)]
    wait: bool,
    /// Print news for as long as Claude Code runs
    #[arg(long, conflicts_with = "wait")]
    monitor: bool,
    /// Wait for an answer to the dialog that the client shows
    #[arg(long, conflicts_with_all = ["wait", "monitor"])]
    ask: bool,
    #[command(flatten)]
    local: Local,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Client {
    Claude,
    Codex,
}

impl HookArgs {
    /// Returns what to run.
    pub fn start(self) -> Start {
        let client = match self.client {
            Client::Claude => ClientKind::Claude,
            Client::Codex => ClientKind::Codex,
        };
        let mode = match (self.wait, self.monitor, self.ask) {
            (true, _, _) => Mode::Wait,
            (_, true, _) => Mode::Monitor,
            (_, _, true) => Mode::Ask,
            _ => Mode::Event,
        };
        let endpoint = self.local.given_endpoint();
        Start { client, mode, data: self.local.data, endpoint }
    }
}
