//! `nexus chat`: reads and posts messages in the global chat, a room or a meeting.

use std::mem::take;

use nexus_contract::chat::{
    GLOBAL, Message, ReadMessages, ReadMessagesInput, SendMessage, SendMessageInput,
};
use nexus_contract::inbox::EarlierMessages;
use nexus_contract::rooms::{Action, Rooms, RoomsInput};
use nexus_node_format::names::{MESSAGE_ID_PREFIX, shown_name};
use nexus_node_format::time::local_text;
use nexus_rt::boxed;

use crate::earlier_messages::Mailbox;
use crate::meeting::drafts::Drafts;
use crate::meeting::lookup;
use crate::out::Out;
use crate::person::PersonArgs;
use crate::{Exit, Failure, LocalArgs, call, earlier_messages, prompt, send, words};

/// The number of posts that one call reads.
const PAGE_MAX: u32 = 500;

const AFTER_HELP: &str = "\
Messages are kept until you delete them. --delete removes direct messages for you alone: another
person keeps them, and an agent still gets those that it has not read.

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
    #[arg(group = "target")]
    with: Option<String>,
    /// Show this many messages
    #[arg(long, short = 'n', default_value_t = 20)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    count: u32,
    /// Show or delete only the messages before this one
    #[arg(long, value_name = "ID", value_parser = parse_id)]
    #[arg(conflicts_with_all = ["words", "literal"])]
    before: Option<u64>,
    /// Delete your direct messages with the agent or person of --with
    #[arg(long, requires = "target", conflicts_with = "count")]
    delete: bool,
    /// With --delete: delete the unread messages of agents that have been gone for 30 days
    #[arg(long, group = "target", requires = "delete")]
    #[arg(conflicts_with_all = ["room", "words", "literal", "before"])]
    abandoned: bool,
    /// Delete without asking
    #[arg(long, short = 'y', requires = "delete")]
    yes: bool,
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
    if args.abandoned {
        return delete_abandoned(&args, out).await;
    }
    if args.delete {
        return delete(&args, out).await;
    }
    if let Some((name, exchange)) = exchange(&args).await? {
        show_exchange(name, &exchange, out);
        return Ok(Exit::Done);
    }

    let may_name_room = args.room.is_none() && args.words.len() > 1 && !out.is_json();
    let first_word = if may_name_room { args.words.first().cloned() } else { None };
    let words = message_words(take(&mut args.words), take(&mut args.literal))?;
    let room = match args.room.take() {
        None => GLOBAL.to_owned(),
        Some(given) => lookup::room_id(&args.person, &args.local, &given).await?,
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
async fn exchange(args: &ChatArgs) -> Result<Option<(&str, EarlierMessages)>, Failure> {
    let is_bare = args.room.is_none() && args.literal.is_empty();
    let address = match (&args.with, args.words.as_slice()) {
        (Some(name), _) => name.trim_start_matches('@'),
        (None, [word]) if is_bare && !word.contains(char::is_whitespace) => word,
        (None, _) => return Ok(None),
    };
    let mailbox = Mailbox { person: &args.person, local: &args.local, with: Some(address) };
    let before = args.before.map(|id| id.to_string());
    let count = usize::try_from(args.count).unwrap_or(usize::MAX);
    let found = match mailbox.load(before.as_deref(), count).await {
        Ok(found) => found,
        // An agent token can still post the word.
        Err(_) if args.with.is_none() => return Ok(None),
        Err(failure) => return Err(failure),
    };
    Ok((args.with.is_some() || !found.messages.is_empty()).then_some((address, found)))
}

fn show_exchange(name: &str, found: &EarlierMessages, out: &mut Out) {
    if out.is_json() {
        return out.value(found);
    }

    if found.messages.is_empty() {
        out.line("No direct messages with that name.");
        out.hint("`nexus peers --all` lists the names");
    }
    for message in &found.messages {
        earlier_messages::print(message, out);
    }
    if let Some(before) = &found.before {
        out.hint(&format!("for earlier ones, run `nexus chat --with {name} --before {before}`"));
    }
}

/// Deletes the direct messages with an agent or person. Those that arrive meanwhile stay.
async fn delete(args: &ChatArgs, out: &mut Out) -> Result<Exit, Failure> {
    let name = args.with.as_deref().unwrap_or_default().trim_start_matches('@');
    let mailbox = Mailbox { person: &args.person, local: &args.local, with: Some(name) };
    let before = args.before.map(|id| id.to_string());
    let newest = mailbox.load(before.as_deref(), 1).await?.messages;
    let Some((id, last)) = newest.iter().find_map(|it| Some((parse_id(&it.id).ok()?, it))) else {
        let text = format!("no direct messages with {name}: `nexus peers --all` lists the names");
        return Err(Failure::Usage(text));
    };

    let what = format!("your direct messages with {name}, up to {}", local_text(&last.at));
    if !confirm_deletion(args, &what, out)? {
        return Ok(Exit::Done);
    }

    let deleted = mailbox.delete(&(id + 1).to_string()).await?;
    if out.is_json() {
        out.value(&serde_json::json!({"deleted": deleted}));
    } else {
        out.line(&format!("Deleted {deleted} of your direct messages with {name}."));
    }
    Ok(Exit::Done)
}

/// Deletes the messages that wait for agents which the cluster has removed.
async fn delete_abandoned(args: &ChatArgs, out: &mut Out) -> Result<Exit, Failure> {
    let what = "the unread messages of all agents that have been gone for 30 days";
    if !confirm_deletion(args, what, out)? {
        return Ok(Exit::Done);
    }

    let mailbox = Mailbox { person: &args.person, local: &args.local, with: None };
    let deleted = mailbox.delete_abandoned().await?;
    if out.is_json() {
        out.value(&serde_json::json!({"deleted": deleted}));
    } else {
        out.line(&format!("Deleted {deleted} of their unread messages."));
        out.hint(
            "a person's message and the later ones to that agent stay, until the person runs \
             `nexus chat --with NAME --delete`",
        );
    }
    Ok(Exit::Done)
}

fn confirm_deletion(args: &ChatArgs, what: &str, out: &mut Out) -> Result<bool, Failure> {
    if args.yes {
        return Ok(true);
    }
    if !prompt::is_interactive(out) {
        return Err(Failure::Usage(format!("this deletes {what}: add --yes to confirm")));
    }
    let is_confirmed = prompt::confirm(&format!("Delete {what}?"), false, out)?;
    if !is_confirmed {
        out.line("Nothing was deleted.");
    }
    Ok(is_confirmed)
}

/// Parses the number of a post, or the id of a direct message.
fn parse_id(text: &str) -> Result<u64, &'static str> {
    let number = text.strip_prefix(MESSAGE_ID_PREFIX).unwrap_or(text);
    number.parse().or(Err("give the id of a message, such as 120 or dm-000000000120"))
}

/// Returns whether a word is the name of a room; `false` if the node cannot tell.
async fn is_room(args: &ChatArgs, word: &str) -> bool {
    let input = RoomsInput { action: Action::List, name: None, wake: false };
    let found = args.person.call::<Rooms>(&args.local, &input).await;
    word != GLOBAL && found.is_ok_and(|(found, _)| found.rooms.iter().any(|room| room.name == word))
}

async fn read(args: &ChatArgs, room: &str, out: &mut Out) -> Result<Exit, Failure> {
    let input = latest(room, if args.before.is_some() { 1 } else { args.count.min(PAGE_MAX) });
    let (read, mut result) = args.person.call::<ReadMessages>(&args.local, &input).await?;
    let end = read.messages.last().map_or(0, |newest| newest.id + 1);
    let end = args.before.map_or(end, |before| before.min(end));
    let first = end.saturating_sub(args.count.into()).max(1);

    // One call returns only 500 messages, or fewer long ones.
    let newest = if args.before.is_some() { Vec::new() } else { read.messages };
    let missing_before = newest.first().map_or(end, |message| message.id);
    let mut messages = read_range(args, room, first, missing_before).await?;
    if args.before.is_some() || !messages.is_empty() {
        messages.extend(newest);
        result.insert("messages".to_owned(), serde_json::json!(messages));
        result.insert("count".to_owned(), messages.len().into());
        result.remove("note");
    } else {
        messages = newest;
    }

    if out.is_json() {
        out.value(&result);
        return Ok(Exit::Done);
    }
    let drafts = Drafts::load(&args.person, &args.local, room).await;
    show_messages(&messages, &drafts, out);
    if first > 1 && messages.first().is_some_and(|oldest| oldest.id == first) {
        out.hint(&format!("for earlier ones, use `--before {first}`"));
    }
    call::show_marks(&result, out);
    Ok(Exit::Done)
}

/// Returns the messages from the number `first` up to the one before `end`.
async fn read_range(
    args: &ChatArgs,
    room: &str,
    mut first: u64,
    end: u64,
) -> Result<Vec<Message>, Failure> {
    let mut messages = Vec::new();
    while first < end {
        let count = u32::try_from(end - first).map_or(PAGE_MAX, |count| count.min(PAGE_MAX));
        let input = after(room, first - 1, count);
        let (read, _result) = args.person.call::<ReadMessages>(&args.local, &input).await?;
        first = read.messages.last().map_or(end, |last| last.id + 1);
        messages.extend(read.messages.into_iter().filter(|message| message.id < end));
    }
    Ok(messages)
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
