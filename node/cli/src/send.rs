//! `nexus send`: sends a direct message to an agent or a person.

mod wait;

use std::io::{IsTerminal as _, Read as _};
use std::time::Duration;

use nexus_contract::CallerId as _;
use nexus_contract::conversations::{Peers, PeersInput, Profile, Status};
use nexus_contract::mail::{Receipt, Reply, ReplyInput, Send, SendInput, SentOutput};
use nexus_node_config::value;
use nexus_node_format::names::shown_name;
use nexus_rt::boxed;
use serde_json::json;
use wait::Wait;

use crate::out::Out;
use crate::person::PersonArgs;
use crate::{Exit, Failure, LocalArgs, call};

const USAGE: &str = "\
nexus send [OPTIONS] <TO> [MESSAGE]...
       nexus send [OPTIONS] --answer <ID> [MESSAGE]...";

const AFTER_HELP: &str = "\
Examples:
  nexus send codex@shop \"are the tests green?\" --wait
  nexus send anna \"the release is out\" --no-answer
  nexus send --answer dm-000000000012 \"yes, since this morning\"
  git diff | nexus send claude@shop

`nexus peers` lists the recipients, and `nexus inbox` shows their replies.";

/// Arguments of `nexus send`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP, override_usage = USAGE)]
pub struct SendArgs {
    /// The agent or person, then the message [default message: standard input]
    #[arg(value_name = "TO | MESSAGE", required = true)]
    words: Vec<String>,
    /// Reply to the message with this id, instead of naming a recipient
    #[arg(long, value_name = "ID")]
    answer: Option<String>,
    /// Tell the recipient that no reply is needed
    #[arg(long)]
    no_answer: bool,
    /// Wait for the reply, and print it
    #[arg(long, conflicts_with = "no_answer")]
    wait: bool,
    /// Stop waiting after this time
    #[arg(long, value_name = "DURATION", value_parser = value::seconds)]
    #[arg(default_value = "10m", requires = "wait")]
    timeout: u64,
    #[command(flatten)]
    person: PersonArgs,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Sends the message, and with `--wait` prints the reply.
///
/// # Errors
/// If the node is unreachable or refuses the request, or the wait times out.
#[boxed]
pub async fn run(args: SendArgs, out: &mut Out) -> Result<Exit, Failure> {
    let expects_reply = if args.no_answer { Some(false) } else { args.wait.then_some(true) };
    let mut words = args.words.into_iter();
    let (sent, mut result) = if let Some(message_id) = args.answer {
        let text = text(words.collect())?;
        let mut input = ReplyInput::of_person(message_id, text);
        input.expects_reply = expects_reply.or(input.expects_reply);
        args.person.call::<Reply>(&args.local, &input).await?
    } else {
        let to = words.next().unwrap_or_default();
        let words: Vec<_> = words.collect();
        check_one_recipient(&args.person, &args.local, &words).await?;
        let text = text(words)?;
        let input = SendInput { to, text, notify_when_idle: false, expects_reply, wake: true };
        args.person.call::<Send>(&args.local, &input).await?
    };
    if args.wait {
        if sent.to.status == Status::Offline {
            out.note(&describe(&sent));
        }
        let wait = Wait::new(&args.person, &args.local, &sent);
        let reply = wait.reply(Duration::from_secs(args.timeout), out).await?;
        if out.is_json() {
            result.insert("reply".to_owned(), json!(reply));
            out.value(&result);
        } else {
            reply.text.lines().for_each(|line| out.line(line));
        }
        if out.has_lost_data() {
            return Ok(Exit::Done);
        }
        if wait::mark_read(&args.person, &args.local, &reply.message_id, out).await.is_err() {
            out.warning("cannot mark the reply as read: `nexus inbox` may show it again");
        }
        return Ok(Exit::Done);
    }
    if out.is_json() {
        out.value(&result);
        return Ok(Exit::Done);
    }
    out.line(&describe(&sent));
    call::show_marks(&result, out);
    Ok(Exit::Done)
}

/// Refuses a line such as `send ann ben "see you"`, whose text begins with another recipient.
async fn check_one_recipient(
    person: &PersonArgs,
    local: &LocalArgs,
    words: &[String],
) -> Result<(), Failure> {
    let [first, .., last] = words else { return Ok(()) };
    if first.contains(' ') || !last.contains(' ') {
        return Ok(());
    }
    let (found, _) = person.call::<Peers>(local, &PeersInput { include_offline: true }).await?;
    let name = first.trim_start_matches('@');
    let is_named = |peer: &Profile| peer.id == name || peer.name.eq_ignore_ascii_case(name);
    if !found.peers.iter().any(is_named) {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "{first:?} may be a second recipient or a part of the message, so nothing was sent: send \
         one message to each, or put the whole message in quotes"
    )))
}

/// Returns the line that says whether a message was sent or queued.
pub(crate) fn describe(sent: &SentOutput) -> String {
    let to = shown_name(&sent.to.id, &sent.to.name);
    if sent.state == Receipt::Queued {
        format!("Queued for {to}. It arrives {}.", sent.delivery)
    } else if sent.to.id.caller_kind().is_person() {
        format!("Sent to {to}.")
    } else {
        format!("Sent to {to}. It arrives {}.", sent.delivery)
    }
}

/// Returns the message from the arguments, or else from standard input.
pub(super) fn text(words: Vec<String>) -> Result<String, Failure> {
    if !words.is_empty() && words != ["-"] {
        return Ok(words.join(" "));
    }
    let mut input = std::io::stdin();
    if words.is_empty() && input.is_terminal() {
        return Err(Failure::Usage(
            "the text is missing: add it to the command, or pipe it in".to_owned(),
        ));
    }
    let mut text = String::new();
    input
        .read_to_string(&mut text)
        .map_err(|error| Failure::Usage(format!("cannot read standard input: {error}")))?;
    Ok(text.trim_end().to_owned())
}
