//! `nexus remind`: schedules a direct message for a later time.

use nexus_contract::reminders::{Remind, RemindInput, Reminder};
use nexus_node_format::time::local_times;
use nexus_node_format::when;
use nexus_rt::boxed;

use crate::out::{Out, date_cell};
use crate::person::CallerArgs;
use crate::{Exit, Failure};

const AFTER_HELP: &str = "\
Examples:
  nexus remind                     list your reminders
  nexus remind at 15:30 call the bank
  nexus remind codex@shop in 20m look at the build
  nexus remind anna tomorrow 9:00 the release
  nexus remind me friday pay rent  a day without a time means 9:00
  nexus remind --cancel 3";

/// Arguments of `nexus remind`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct RemindArgs {
    /// A name (default: me), then a time such as 20m, 15:30 or tomorrow, then the text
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
#[boxed]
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
                |it: Reminder| vec![it.id.to_string(), date_cell(&it.at), it.to.name, it.text];
            out.table(
                &["ID", "WHEN", "FOR", "TEXT"],
                found.reminders.into_iter().map(row).collect(),
            );
        })
        .await
}

/// Parses the recipient, the time and the text. The time is the longest valid run of words.
fn parse(words: &[String]) -> Result<RemindInput, Failure> {
    let (recipient, rest) = match words.split_first() {
        None => return Ok(RemindInput::default()),
        Some((first, _)) if starts_time(first) => ("me", words),
        Some((first, rest)) => (first.as_str(), rest),
    };
    let parts = (1..rest.len()).rev().map(|count| rest.split_at(count));
    let ends_well = |at: &[String]| at.last().is_some_and(|last| !when::FILLERS.contains(&&**last));
    let found = parts.filter(|(at, _)| ends_well(at)).find(|(at, _)| when::is_valid(&at.join(" ")));
    let found = found.filter(|(at, text)| !when::is_cut_short(&at.join(" "), &text.join(" ")));
    let Some((at, text)) = found else {
        let usage = "expected a name, a time and a text, as in `nexus remind me at 15:30 call Ben`";
        return Err(Failure::Usage(usage.to_owned()));
    };
    let to = Some(recipient.to_owned()).filter(|recipient| !recipient.eq_ignore_ascii_case("me"));
    Ok(RemindInput { at: Some(at.join(" ")), text: Some(text.join(" ")), to, cancel: None })
}

/// Returns whether a word starts a time. A weekday does not, because it may be a name, such as sun.
fn starts_time(word: &str) -> bool {
    let has_digit = word.contains(|letter: char| letter.is_ascii_digit());
    when::FILLERS.contains(&word) || word == "tomorrow" || (has_digit && when::is_valid(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recipient_defaults_to_the_caller() {
        for (line, to) in [("in 5m tea", None), ("5m tea", None), ("ben in 5m tea", Some("ben"))] {
            let words: Vec<_> = line.split(' ').map(str::to_owned).collect();
            let input = parse(&words).unwrap();
            assert_eq!((input.to.as_deref(), input.text.as_deref()), (to, Some("tea")), "{line}");
        }
    }
}
