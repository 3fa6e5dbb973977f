//! `nexus search`: one search over tasks, chat, documents, projects and sessions.

use nexus_contract::inbox::{EarlierMessage, EarlierMessages};
use nexus_contract::search::{
    Cause, Excerpt, HITS_DEFAULT, HITS_MAX, Hit, Kind, PATH_SEARCH_ALL, QUERY_CHARS_MAX, Results,
};
use nexus_node_config::value;
use nexus_node_format::time;
use nexus_rt::boxed;

use crate::earlier_messages::Mailbox;
use crate::meeting::lookup::{room_id, short_id};
use crate::out::{Out, age_cell};
use crate::person::PersonArgs;
use crate::{Exit, Failure, LocalArgs, earlier_messages, percent_encoded};

const AFTER_HELP: &str = "\
Words match in any order, and the last one may be incomplete. Case, accents and English word endings
do not matter. If nothing matches every word, partial matches are shown.
Sessions are searched on every machine whose agents you may see, commands included. Your own direct
messages are searched too; those of others are not.

Examples:
  nexus search coupon expiry
  nexus search '\"staging is slow\"' --in chat
  nexus search refund --with codex@api
  nexus search deploy --room backend
  nexus search cart api --in decisions
  nexus search src/cart.py --in sessions";

/// Arguments of `nexus search`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct SearchArgs {
    /// The words to find; put a phrase in double quotes
    #[arg(required = true)]
    words: Vec<String>,
    /// Search only tasks, chat, decisions, docs, projects or sessions
    #[arg(long = "in", value_name = "KIND", value_parser = str::parse::<Kind>)]
    kind: Option<Kind>,
    /// Search only your direct messages with this agent or person
    #[arg(long, value_name = "NAME", conflicts_with = "kind")]
    with: Option<String>,
    /// Search only the messages of this room or meeting, or `global` for the global chat
    #[arg(long, visible_alias = "meeting", value_name = "NAME", conflicts_with = "with")]
    room: Option<String>,
    /// The maximum number of results, up to 200
    #[arg(short = 'n', long, value_name = "COUNT", default_value_t = HITS_DEFAULT)]
    #[arg(value_parser = parse_limit)]
    limit: usize,
    #[command(flatten)]
    person: PersonArgs,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Searches, and prints the hits, best first.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: SearchArgs, out: &mut Out) -> Result<Exit, Failure> {
    let words: String = args.words.join(" ").trim().chars().take(QUERY_CHARS_MAX).collect();
    if words.is_empty() {
        return Err(Failure::Usage("the search is empty: give at least one word".to_owned()));
    }
    // Each request first waits for its own index to catch up.
    let own = Box::pin(own_messages(&args, &words));
    let others = Box::pin(other_hits(&args, &words));
    let (own, mut results) = tokio::try_join!(own, others)?;
    results.more |= own.more;
    if own.indexing {
        out.warning("the index of your direct messages is being built: search again soon");
    }
    let messages: Vec<_> = own.messages.into_iter().rev().collect();
    if out.is_json() {
        out.value(&Found { results, direct_messages: messages });
        return Ok(Exit::Done);
    }

    for message in &messages {
        earlier_messages::print(message, out);
    }
    if results.hits.is_empty() && messages.is_empty() {
        out.line(if results.gaps.is_empty() && !own.indexing {
            "No matches."
        } else {
            "No matches, but not everything could be searched."
        });
    }
    if results.partial {
        out.line("Nothing matches every word. Partial matches:");
    }
    for hit in &results.hits {
        print_hit(hit, out);
    }
    for gap in &results.gaps {
        if gap.cause == Cause::Refused {
            out.hint(&gap.message);
        } else {
            out.warning(&gap.message);
        }
    }
    if let Some(as_of) = &results.as_of {
        out.warning(&time::stale_notice(Some(as_of.as_str())));
    }
    if results.more {
        out.hint(&if args.limit < HITS_MAX {
            format!("add `--limit {}` for more", HITS_MAX.min(args.limit * 5))
        } else {
            "there are more matches: add a word, or use --in".to_owned()
        });
    }
    Ok(Exit::Done)
}

/// The output of `--json`.
#[derive(serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct Found {
    #[serde(flatten)]
    results: Results,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    direct_messages: Vec<EarlierMessage>,
}

/// Returns the person's direct messages that match.
async fn own_messages(args: &SearchArgs, words: &str) -> Result<EarlierMessages, Failure> {
    if args.room.is_some() || args.kind.is_some_and(|kind| kind != Kind::Chat) {
        return Ok(EarlierMessages::default());
    }
    let with = args.with.as_deref().map(|name| name.trim_start_matches('@'));
    Mailbox { person: &args.person, local: &args.local, with }.search(words, args.limit).await
}

/// Returns the hits in everything but direct messages.
async fn other_hits(args: &SearchArgs, words: &str) -> Result<Results, Failure> {
    if args.with.is_some() {
        return Ok(Results::default());
    }
    let words = percent_encoded(words);
    let by = percent_encoded(&args.person.id(&args.local));
    let kind = args.kind.map(|kind| format!("&in={}", kind.as_str())).unwrap_or_default();
    let mut path = format!("{PATH_SEARCH_ALL}?words={words}&limit={}&by={by}{kind}", args.limit);
    if let Some(given) = &args.room {
        let room = room_id(&args.person, &args.local, given).await?;
        path = format!("{path}&room={}", percent_encoded(&room));
    }
    Ok(args.local.node()?.get(&path).await?)
}

/// Prints a hit under the id that the command of its kind accepts.
fn print_hit(hit: &Hit, out: &mut Out) {
    let machine = hit.machine.as_deref().map(|name| format!("@{name}")).unwrap_or_default();
    let id = if hit.kind == Kind::Chat { short_id(&hit.id) } else { &hit.id };
    let label = format!("{} {id}{machine}  ", hit.shown_kind().as_str(),);
    // The title of a room is its id.
    let title = Some(&hit.title).filter(|title| title.text != hit.id && !title.text.is_empty());
    let age = format!("{}({})", if title.is_some() { "  " } else { "" }, age_cell(&hit.at));
    let mut line = vec![(label.as_str(), false)];
    line.extend(title.into_iter().flat_map(Excerpt::parts));
    line.push((age.as_str(), false));
    out.highlighted(&line);
    if !hit.snippet.text.is_empty() {
        let author = hit.author.as_deref().map(|name| format!("{name}: ")).unwrap_or_default();
        let mut line = vec![("  ", false), (author.as_str(), false)];
        line.extend(hit.snippet.parts());
        out.highlighted(&line);
    }
}

fn parse_limit(text: &str) -> Result<usize, String> {
    let limit = value::count(text)?;
    if (1..=HITS_MAX).contains(&limit) {
        Ok(limit)
    } else {
        Err(format!("use a number from 1 to {HITS_MAX}"))
    }
}
