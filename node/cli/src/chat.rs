//! `nexus chat`: reads and posts messages in the global chat, a room or a meeting.

use std::mem::take;

use nexus_contract::chat::{
    GLOBAL, Message, ReadMessages, ReadMessagesInput, SendMessage, SendMessageInput,
};
use nexus_contract::inbox::EarlierMessage;
use nexus_contract::rooms::{Action, Rooms, RoomsInput};
use nexus_node_format::names::shown_name;
use nexus_node_format::time::local_text;
use nexus_rt::boxed;

use crate::meeting::drafts::Drafts;
use crate::meeting::lookup;
use crate::out::Out;
use crate::person::PersonArgs;
use crate::{Exit, Failure, LocalArgs, call, earlier_messages, send, words};

const AFTER_HELP: &str = "\
Examples:
  nexus chat                         show the latest messages
  nexus chat \"lunch is here\"         post to the global chat
  nexus chat --room backend \"hello\"  post to a room
  nexus chat codex@api               show your direct messages with an agent
  nexus chat -- list                 post the word \"list\"";

/// Arguments of `nexus chat`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct ChatArgs {
    /// The message, or `-` for standard input [default: show the latest messages]
    words: Vec<String>,
    /// A message to post even if it looks like a subcommand
    #[arg(last = true, value_name = "TEXT")]
    literal: Vec<String>,
    /// Use this room or meeting instead of the global chat
    #[arg(long, visible_alias = "meeting", value_name = "NAME")]
    room: Option<String>,
    /// Show your direct messages with this agent or person
    #[arg(long, value_name = "NAME", conflicts_with_all = ["room", "words", "literal"])]
    with: Option<String>,
    /// Show this many messages
    #[arg(long, short = 'n', default_value_t = 20)]
    count: u32,
    #[command(flatten)]
    person: PersonArgs,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Shows messages, or posts one.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(mut args: ChatArgs, out: &mut Out) -> Result<Exit, Failure> {
    if let Some(exchange) = exchange(&args).await? {
        show_exchange(&exchange, args.count, out);
        return Ok(Exit::Done);
    }

    let may_name_room = args.room.is_none() && args.words.len() > 1 && !out.is_json();
    let first_word = if may_name_room { args.words.first().cloned() } else { None };
    let words = message_words(take(&mut args.words), take(&mut args.literal))?;
    let room = match args.room.take() {
        None => GLOBAL.to_owned(),
        // The name of a room starts with a letter, so this is a meeting.
        Some(id) if id.starts_with(|first: char| first.is_ascii_digit()) => {
            lookup::full_id(&args.person, &args.local, &id).await?
        }
        Some(room) => room,
    };
    if words.is_empty() {
        return read(&args, &room, out).await;
    }
    let exit = post(&args, &room, send::text(words)?, out).await?;
    if let Some(word) = first_word
        && is_room(&args, &word).await
    {
        out.hint(&format!("to post to room {word}, use `nexus chat --room {word} TEXT`"));
    }
    Ok(exit)
}

/// Returns the direct messages that the command asks for, if it does. A name alone does so if there
/// are any, because nobody means to post it.
async fn exchange(args: &ChatArgs) -> Result<Option<Vec<EarlierMessage>>, Failure> {
    let is_bare = args.room.is_none() && args.literal.is_empty();
    let address = match (&args.with, args.words.as_slice()) {
        (Some(name), _) => name.trim_start_matches('@'),
        (None, [word]) if is_bare && !word.contains(char::is_whitespace) => word,
        (None, _) => return Ok(None),
    };
    let mut messages = match earlier_messages::load(None, &args.person, &args.local).await {
        Ok(messages) => messages,
        // An agent token can still post the word.
        Err(_) if args.with.is_none() => return Ok(None),
        Err(failure) => return Err(failure),
    };
    messages.retain(|message| earlier_messages::is_with(message, address));
    Ok((args.with.is_some() || !messages.is_empty()).then_some(messages))
}

fn show_exchange(messages: &[EarlierMessage], count: u32, out: &mut Out) {
    let skipped = messages.len().saturating_sub(usize::try_from(count).unwrap_or(usize::MAX));
    let shown = messages.get(skipped..).unwrap_or_default();
    if out.is_json() {
        return out.value(&serde_json::json!({"messages": shown}));
    }

    if shown.is_empty() {
        out.line("No direct messages with that name in the last 30 days.");
        out.hint("`nexus peers --all` lists the names");
    }
    for message in shown {
        earlier_messages::print(message, out);
    }
    if skipped > 0 {
        out.hint(&format!("add `--count {}` for all of them", messages.len()));
    }
}

/// Returns whether a word is the name of a room; `false` if the node cannot tell.
async fn is_room(args: &ChatArgs, word: &str) -> bool {
    let input = RoomsInput { action: Action::List, name: None, wake: false };
    let found = args.person.call::<Rooms>(&args.local, &input).await;
    word != GLOBAL && found.is_ok_and(|(found, _)| found.rooms.iter().any(|room| room.name == word))
}

async fn read(args: &ChatArgs, room: &str, out: &mut Out) -> Result<Exit, Failure> {
    let input = latest(room, args.count);
    let (read, result) = args.person.call::<ReadMessages>(&args.local, &input).await?;
    if out.is_json() {
        out.value(&result);
    } else {
        let drafts = Drafts::load(&args.person, &args.local, room).await;
        show_messages(&read.messages, &drafts, out);
        call::show_marks(&result, out);
    }
    Ok(Exit::Done)
}

async fn post(
    args: &ChatArgs,
    room: &str,
    message: String,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let meeting_id = Some(room.to_owned());
    let input = SendMessageInput { message, category: None, meeting_id, draft: None };
    let (sent, result) = args.person.call::<SendMessage>(&args.local, &input).await?;
    if out.is_json() {
        out.value(&result);
    } else {
        out.line(&sent.message);
        call::show_marks(&result, out);
    }
    Ok(Exit::Done)
}

/// Returns the arguments that read the latest messages of a room or meeting.
pub(crate) fn latest(room: &str, count: u32) -> ReadMessagesInput {
    let meeting_id = Some(room.to_owned());
    ReadMessagesInput { count, latest: Some(true), meeting_id, ..ReadMessagesInput::default() }
}

/// Returns the arguments that read the messages after a number.
pub(crate) fn after(room: &str, number: u64, count: u32) -> ReadMessagesInput {
    ReadMessagesInput { latest: None, after_id: Some(number), ..latest(room, count) }
}

/// Prints messages with their senders and times.
fn show_messages(messages: &[Message], drafts: &Drafts, out: &mut Out) {
    if messages.is_empty() {
        out.line("No messages yet.");
    }
    for message in messages {
        let name = shown_name(&message.from, message.sender_name.as_deref().unwrap_or_default());
        out.line(&format!("{name}, {}", local_text(&message.timestamp)));
        drafts.text_of(message).lines().for_each(|line| out.line(&format!("  {line}")));
    }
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
