//! `nexus remind`: schedules a direct message for a later time.

use nexus_contract::reminders::{Remind, RemindInput, Reminder};
use nexus_node_format::time::{local_text, local_times};
use nexus_node_format::when;

use crate::out::Out;
use crate::person::CallerArgs;
use crate::{Exit, Failure};

const AFTER_HELP: &str = "\
Examples:
  nexus remind                     list your reminders
  nexus remind me at 15:30 call the printer
  nexus remind codex@shop in 20m look at the build
  nexus remind anna tomorrow 9:00 the release
  nexus remind me friday pay rent  a day without a time means 9:00
  nexus remind --cancel 3";

/// Arguments of `nexus remind`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct RemindArgs {
    /// A name or "me", then a time such as 20m, 15:30 or tomorrow, then the text
    #[arg(value_name = "WHO WHEN TEXT")]
    words: Vec<String>,
    /// Cancel a reminder
    #[arg(long, value_name = "ID", conflicts_with = "words")]
    cancel: Option<u64>,
    /// The acting person and the output format.
    #[command(flatten)]
    pub caller: CallerArgs,
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
pub async fn run(mut args: RemindArgs, out: &mut Out) -> Result<Exit, Failure> {
    if matches!(args.words.as_slice(), [word] if crate::words::means_list(word)) {
        args.words.clear();
    }
    let lists = args.words.is_empty() && args.cancel.is_none();
    let input = RemindInput { cancel: args.cancel, ..parse(&args.words)? };
    args.caller
        .call::<Remind>(&input, out, |found, out| {
            if !lists {
                return out.line(&local_times(&found.message));
            }
            if found.reminders.is_empty() {
                return out.line("No reminders.");
            }
            let row =
                |it: Reminder| vec![it.id.to_string(), local_text(&it.at), it.to.name, it.text];
            out.table(
                &["ID", "WHEN", "FOR", "TEXT"],
                found.reminders.into_iter().map(row).collect(),
            );
        })
        .await
}

/// Parses the recipient, the time and the text. The time is the longest valid run of words.
fn parse(words: &[String]) -> Result<RemindInput, Failure> {
    let Some((recipient, rest)) = words.split_first() else { return Ok(RemindInput::default()) };
    let parts = (1..rest.len()).rev().map(|count| rest.split_at(count));
    let ends_well = |at: &[String]| at.last().is_some_and(|last| !when::FILLERS.contains(&&**last));
    let found = parts.filter(|(at, _)| ends_well(at)).find(|(at, _)| when::is_valid(&at.join(" ")));
    let found = found.filter(|(at, text)| !when::is_cut_short(&at.join(" "), &text.join(" ")));
    let Some((at, text)) = found else {
        let usage = "expected a name, a time and a text, as in `nexus remind me at 15:30 call Ben`";
        return Err(Failure::Usage(usage.to_owned()));
    };
    let to = Some(recipient.clone()).filter(|recipient| !recipient.eq_ignore_ascii_case("me"));
    Ok(RemindInput { at: Some(at.join(" ")), text: Some(text.join(" ")), to, cancel: None })
}
