//! `nexus chat`: reads and posts messages in the global chat, a room or a meeting.

use nexus_contract::chat::{
    GLOBAL, ReadMessages, ReadMessagesInput, SendMessage, SendMessageInput,
};
use nexus_node_format::time::local_text;

use crate::out::Out;
use crate::person::PersonArgs;
use crate::{Exit, Failure, LocalArgs, call, send, words};

const AFTER_HELP: &str = "\
Examples:
  nexus chat                               the latest messages
  nexus chat list                          the same
  nexus chat -- list                       post the word \"list\"
  nexus chat \"lunch is here\"
  nexus chat --meeting ID \"I am for the second draft\"";

/// Arguments of `nexus chat`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct ChatArgs {
    /// What to say; without it, the latest messages are shown. `-` reads it from standard input
    words: Vec<String>,
    /// Text to post as it is, even if it looks like a subcommand
    #[arg(last = true, value_name = "TEXT")]
    literal: Vec<String>,
    /// A meeting or room, instead of the chat of all
    #[arg(long, visible_alias = "room", value_name = "ID")]
    meeting: Option<String>,
    /// How many messages to show
    #[arg(long, short = 'n', default_value_t = 20)]
    count: u32,
    #[command(flatten)]
    person: PersonArgs,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the answer as JSON
    #[arg(long)]
    pub json: bool,
}

/// Shows messages, or posts one.
///
/// # Errors
/// If the node is unreachable or refuses the request.
pub async fn run(args: ChatArgs, out: &mut Out) -> Result<Exit, Failure> {
    let meeting_id = Some(args.meeting.unwrap_or_else(|| GLOBAL.to_owned()));
    let words = message_words(args.words, args.literal)?;
    if words.is_empty() {
        let input = ReadMessagesInput {
            count: args.count,
            latest: Some(true),
            meeting_id,
            ..ReadMessagesInput::default()
        };
        let (read, result) = args.person.call::<ReadMessages>(&args.local, &input).await?;
        if out.is_json() {
            out.value(&result);
            return Ok(Exit::Done);
        }
        if read.messages.is_empty() {
            out.line("no messages yet");
        }
        for message in &read.messages {
            let name = message.sender_name.as_ref().filter(|name| !name.is_empty());
            let at = local_text(&message.timestamp);
            out.line(&format!("{}, {at}", name.unwrap_or(&message.from)));
            message.text.lines().for_each(|line| out.line(&format!("  {line}")));
        }
        call::show_marks(&result, out);
        return Ok(Exit::Done);
    }
    let message = send::text(words)?;
    let input = SendMessageInput { message, category: None, meeting_id, draft: None };
    let (sent, result) = args.person.call::<SendMessage>(&args.local, &input).await?;
    if out.is_json() {
        out.value(&result);
        return Ok(Exit::Done);
    }
    out.line(&sent.message);
    call::show_marks(&result, out);
    Ok(Exit::Done)
}

/// Returns the words to post; none if the command asks for the latest messages.
fn message_words(given: Vec<String>, literal: Vec<String>) -> Result<Vec<String>, Failure> {
    let is_ambiguous = match given.as_slice() {
        _ if !literal.is_empty() => false,
        [word] if words::means_list(word) => return Ok(Vec::new()),
        [word] => words::means_help(word),
        [word, _room] => word.eq_ignore_ascii_case("list"),
        _ => false,
    };
    if is_ambiguous {
        return Err(Failure::Usage(format!(
            "nothing was posted: see `nexus chat --help`, read a room with `nexus chat --room \
             NAME`, or post these words with `nexus chat -- {}`",
            given.join(" ")
        )));
    }
    Ok([given, literal].concat())
}
