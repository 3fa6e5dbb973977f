//! `nexus receipts`: shows the delivery status of sent direct messages.

use nexus_adapter::LocalNode;
use nexus_contract::conversations::PeersOutput;
use nexus_contract::http::{PATH_PEERS, PATH_RECEIPTS, ReceiptList, ReceiptView};
use nexus_contract::mail::Receipt;
use nexus_contract::spelling;
use nexus_rt::boxed;
use serde_json::{Map, Value};

use crate::out::{Out, age_cell};
use crate::peers::Names;
use crate::person::PersonArgs;
use crate::{Exit, Failure, LocalArgs, call, percent_encoded};

/// Arguments of `nexus receipts`.
#[derive(Debug, clap::Args)]
pub struct ReceiptsArgs {
    /// The agent or person that sent the messages [default: you]
    #[arg(value_name = "SENDER")]
    of: Option<String>,
    /// List this many messages, from 1 to 200
    #[arg(long, value_name = "N", default_value_t = 20)]
    limit: u32,
    #[command(flatten)]
    person: PersonArgs,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Shows the receipts.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: ReceiptsArgs, out: &mut Out) -> Result<Exit, Failure> {
    let node = args.local.node()?;
    let of = match args.of {
        None => args.person.id(),
        Some(id) if id.contains(':') => id,
        Some(name) => id_of(&node, &name).await?,
    };
    let (of, limit) = (percent_encoded(&of), args.limit);
    let result: Map<String, Value> =
        node.get(&format!("{PATH_RECEIPTS}?of={of}&limit={limit}")).await?;
    if out.is_json() {
        out.value(&result);
        return Ok(Exit::Done);
    }
    let list: ReceiptList = serde_json::from_value(Value::Object(result.clone()))
        .map_err(|error| anyhow::Error::new(error).context("cannot read the node's response"))?;
    if list.receipts.is_empty() {
        out.line("No direct messages were sent.");
    } else {
        let names = Names::load(&node).await?;
        let rows = list.receipts.iter().map(|receipt| row(receipt, &names)).collect();
        out.table(&["MESSAGE", "TO", "SENT", "STATE", "REPLY"], rows);
        for (receipt, note) in list.receipts.iter().filter_map(|it| Some((it, it.note.as_ref()?))) {
            out.hint(&format!("{}: {note}", receipt.message_id));
        }
    }
    call::show_marks(&result, out);
    Ok(Exit::Done)
}

/// Returns the id of the agent or person with this name.
async fn id_of(node: &LocalNode, name: &str) -> Result<String, Failure> {
    let PeersOutput { peers, .. } = node.get(&format!("{PATH_PEERS}?includeOffline=true")).await?;
    if let Some(peer) = peers.iter().find(|peer| peer.name == name) {
        return Ok(peer.id.clone());
    }
    let advice = match spelling::nearest(name, peers.iter().map(|peer| peer.name.as_str())) {
        Some(nearest) => format!("did you mean {nearest}?"),
        None => "`nexus peers --all` shows the names".to_owned(),
    };
    Err(Failure::Usage(format!("no agent or person is called {name}: {advice}")))
}

fn row(receipt: &ReceiptView, names: &Names) -> Vec<String> {
    let state = match receipt.state {
        _ if receipt.unread => "unread for a day",
        Receipt::Queued => "queued",
        Receipt::Expired => "expired",
        Receipt::Refused => "refused",
        Receipt::Accepted => "in inbox",
        Receipt::Announced => "notified",
        Receipt::Taken => "fetched",
        Receipt::Seen => "seen",
        Receipt::Answered => "answered",
    };
    vec![
        receipt.message_id.clone(),
        names.of(&receipt.to).to_owned(),
        age_cell(&receipt.created_at),
        state.to_owned(),
        receipt.answered_by.clone().unwrap_or_default(),
    ]
}
