//! `nexus receipts`: shows the delivery status of a conversation's sent direct messages.

use nexus_contract::conversations::PeersOutput;
use nexus_contract::http::{PATH_PEERS, PATH_RECEIPTS, ReceiptList, ReceiptView};
use nexus_contract::mail::Receipt;
use nexus_node_format::time::local_text;
use serde_json::{Map, Value};

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, call, percent_encoded};

/// Arguments of `nexus receipts`.
#[derive(Debug, clap::Args)]
pub struct ReceiptsArgs {
    /// The conversation that sent them: its name or id, as `nexus peers` shows it
    #[arg(value_name = "CONVERSATION")]
    of: String,
    /// How many messages to list, from 1 to 200
    #[arg(long, value_name = "N", default_value_t = 20)]
    limit: u32,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the answer as JSON
    #[arg(long)]
    pub json: bool,
}

/// Shows the receipts.
///
/// # Errors
/// If the node is unreachable or refuses the request.
pub async fn run(args: ReceiptsArgs, out: &mut Out) -> Result<Exit, Failure> {
    let node = args.local.node()?;
    let mut of = args.of;
    if !of.contains(':') {
        let peers: PeersOutput = node.get(&format!("{PATH_PEERS}?includeOffline=true")).await?;
        let named = peers.peers.into_iter().find(|peer| peer.name == of);
        let known = named.ok_or_else(|| {
            Failure::Usage(format!("no conversation is called {of}; nexus peers --all shows them"))
        })?;
        of = known.id;
    }
    let (of, limit) = (percent_encoded(&of), args.limit);
    let result: Map<String, Value> =
        node.get(&format!("{PATH_RECEIPTS}?of={of}&limit={limit}")).await?;
    if out.is_json() {
        out.value(&result);
        return Ok(Exit::Done);
    }
    let list: ReceiptList = serde_json::from_value(Value::Object(result.clone()))
        .map_err(|error| anyhow::Error::new(error).context("the node's answer cannot be read"))?;
    if list.receipts.is_empty() {
        out.line("it has sent no direct messages");
    } else {
        let rows = list.receipts.iter().map(row).collect();
        out.table(&["MESSAGE", "TO", "SENT", "STATE", "ANSWERED BY"], rows);
        for (receipt, note) in list.receipts.iter().filter_map(|it| Some((it, it.note.as_ref()?))) {
            out.hint(&format!("{}: {note}", receipt.message_id));
        }
    }
    call::show_marks(&result, out);
    Ok(Exit::Done)
}

fn row(receipt: &ReceiptView) -> Vec<String> {
    let state = match receipt.state {
        _ if receipt.unread => "unread for a day",
        Receipt::Queued => "queued here",
        Receipt::Expired => "expired",
        Receipt::Refused => "refused",
        Receipt::Accepted => "accepted",
        Receipt::Announced => "announced",
        Receipt::Taken => "taken",
        Receipt::Seen => "seen",
        Receipt::Answered => "answered",
    };
    vec![
        receipt.message_id.clone(),
        receipt.to.clone(),
        local_text(&receipt.created_at),
        state.to_owned(),
        receipt.answered_by.clone().unwrap_or_default(),
    ]
}
