//! `nexus send`: sends a direct message to a conversation or a person.

use std::io::{IsTerminal as _, Read as _};

use nexus_contract::mail::{Reply, ReplyInput, Send, SendInput};

use crate::out::Out;
use crate::person::PersonArgs;
use crate::{Exit, Failure, LocalArgs, call};

const AFTER_HELP: &str = "\
Examples:
  nexus send codex@shop \"are the tests green?\"
  nexus send anna \"the release is out\" --no-answer
  nexus send --answer dm-000000000012 \"yes, since this morning\"
  git diff | nexus send claude@shop

`nexus peers` shows to whom you can write, and `nexus inbox` what they answer.";

/// Arguments of `nexus send`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct SendArgs {
    /// The name or id of a conversation or person; then the message, else it is read from standard
    /// input
    #[arg(value_name = "TO | MESSAGE", required = true)]
    words: Vec<String>,
    /// Answer this message instead of writing to somebody
    #[arg(long, value_name = "ID")]
    answer: Option<String>,
    /// Say that you want no answer
    #[arg(long)]
    no_answer: bool,
    #[command(flatten)]
    person: PersonArgs,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the answer as JSON
    #[arg(long)]
    pub json: bool,
}

/// Sends the message.
///
/// # Errors
/// If the node is unreachable or refuses the request.
pub async fn run(args: SendArgs, out: &mut Out) -> Result<Exit, Failure> {
    let expects_reply = !args.no_answer;
    let mut words = args.words.into_iter();
    let (sent, result) = if let Some(message_id) = args.answer {
        let text = text(words.collect())?;
        let input = ReplyInput { message_id, text, expects_reply: false, wake: true };
        args.person.call::<Reply>(&args.local, &input).await?
    } else {
        let to = words.next().unwrap_or_default();
        let text = text(words.collect())?;
        let input = SendInput { to, text, notify_when_idle: false, expects_reply, wake: true };
        args.person.call::<Send>(&args.local, &input).await?
    };
    if out.is_json() {
        out.value(&result);
        return Ok(Exit::Done);
    }
    let to = if sent.to.name.is_empty() { &sent.to.id } else { &sent.to.name };
    out.line(&format!("{} is for {to}, who gets it {}", sent.message_id, sent.delivery));
    call::show_marks(&result, out);
    Ok(Exit::Done)
}

/// Returns the message from the arguments, or else from standard input.
pub(super) fn text(words: Vec<String>) -> Result<String, Failure> {
    if !words.is_empty() && words != ["-"] {
        return Ok(words.join(" "));
    }
    let mut input = std::io::stdin();
    if words.is_empty() && input.is_terminal() {
        return Err(Failure::Usage("the message is missing: type it after the name".to_owned()));
    }
    let mut text = String::new();
    input
        .read_to_string(&mut text)
        .map_err(|error| Failure::Usage(format!("standard input cannot be read: {error}")))?;
    Ok(text.trim_end().to_owned())
}
