//! `nexus receipts`: shows the delivery status of sent direct messages.

use nexus_adapter::LocalNode;
use nexus_contract::CallerId as _;
use nexus_contract::http::{PATH_RECEIPTS, ReceiptList, ReceiptView};
use nexus_contract::mail::Receipt;
use nexus_rt::boxed;
use serde_json::{Map, Value};

use crate::address::Lookup;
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
        None => args.person.id(&args.local),
        Some(id) if id.caller_kind().is_conversation() => id,
        Some(name) => sender(&node, name).await?,
    };
    let of = percent_encoded(&of);
    let limit = args.limit;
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

/// Returns the id of the agent or person with this name. If several have had the name, returns the
/// name, for which the node lists the messages of them all.
async fn sender(node: &LocalNode, name: String) -> Result<String, Failure> {
    let lookup = Lookup::fetch(node, &name).await?;
    match lookup.holders.as_slice() {
        [] => {
            let advice = lookup.suggestion(&name);
            let advice = advice.as_deref().unwrap_or("`nexus peers --all` shows the names");
            Err(Failure::Usage(format!("no agent or person is called {name}: {advice}")))
        }
        [only] => Ok(only.clone()),
        _ => Ok(name),
    }
}

fn row(receipt: &ReceiptView, names: &Names) -> Vec<String> {
    let state = match receipt.state {
        _ if receipt.unread => "unread for a day",
        Receipt::Queued => "queued",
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
