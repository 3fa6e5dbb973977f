//! `nexus token`: creates, lists and revokes the tokens of agents that have no node of their own.

use std::time::Duration;

use nexus_contract::client_url::ENV_URL;
use nexus_contract::http::Done;
use nexus_contract::tokens::{
    Mount, NewToken, PATH_TOKENS, TokenList, TokenRequest, TokenState, TokenView,
};
use nexus_node_format::time::local_text;
use nexus_node_format::when;
use nexus_rt::boxed;

use crate::out::{Out, age_cell, date_cell};
use crate::{Exit, Failure, LocalArgs, percent_encoded};

/// The timeout for creating a token, which includes opening the listeners.
const CREATE_TIMEOUT: Duration = Duration::from_secs(60);

const AFTER_HELP: &str = "\
An agent token lets an agent in a container or on another computer send messages and work on tasks,
under the token's name. It cannot act as a person, approve, start agents, invite or administer. It
sees the list of agents, the global chat, its own tasks, and the meetings to which it is invited.

With --repo, its agents also see and claim that repository's tasks. While they have one in progress,
they can clone its target branch and push to its own branch, with `nexus-client clone` and `push`.
With --room, they can read and join that room, and claim the tasks that are offered there.

Without --lan, a token works only on the Unix socket of a node. While a token with --lan is valid,
every machine listens on TCP port 5691 (setting agentPort), and announces that by multicast DNS.

To replace a secret, revoke the token and create one with the same name: its agents keep their
inboxes.

Examples:
  nexus token create sandbox             create a token for a container on this machine
  nexus token create ci --lan --for 7d   create one that works over the LAN for a week
  nexus token create box --repo shop     create one that can deliver the tasks of shop
  nexus token list                       show the tokens, and their agents
  nexus token revoke ci                  revoke a token on all machines";

/// Arguments of `nexus token`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP, args_conflicts_with_subcommands = true)]
pub struct TokenArgs {
    #[command(subcommand)]
    verb: Option<TokenVerb>,
    #[command(flatten)]
    list: ListArgs,
    /// Print the result as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

#[derive(Debug, clap::Subcommand)]
enum TokenVerb {
    /// Create a token, and print the URL that connects an agent with it
    Create(CreateArgs),
    /// List the tokens, and their agents that are online
    List(ListArgs),
    /// Revoke a token, and disconnect its agents
    Revoke(RevokeArgs),
}

#[derive(Debug, clap::Args)]
struct CreateArgs {
    /// The name of the token and of its agents: a-z, 0-9, - and _
    name: String,
    /// Let the token expire after this time, such as 2h or 90d [default: never]
    #[arg(long = "for", value_name = "TIME", value_parser = lifetime)]
    seconds: Option<u64>,
    /// Also accept the token over the LAN, with TLS, on every machine
    #[arg(long)]
    lan: bool,
    /// Let its agents claim, clone and push the tasks of this repository (repeatable)
    #[arg(long = "repo", value_name = "NAME")]
    repos: Vec<String>,
    /// Let its agents read and join this room (repeatable)
    #[arg(long = "room", value_name = "NAME")]
    rooms: Vec<String>,
    #[command(flatten)]
    local: LocalArgs,
}

#[derive(Debug, clap::Args)]
struct ListArgs {
    /// Also list revoked and expired tokens, and those of this machine's runs in containers
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    local: LocalArgs,
}

#[derive(Debug, clap::Args)]
struct RevokeArgs {
    /// The token's name
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    name: String,
    #[command(flatten)]
    local: LocalArgs,
}

/// Parses a lifetime into seconds.
fn lifetime(text: &str) -> Result<u64, String> {
    const SECONDS_MAX: u64 = 365 * 24 * 3_600;
    let seconds = when::millis(text).map(|millis| millis / 1_000);
    let expected = || "use a value from 1s to 365d, such as 30m or 7d".to_owned();
    seconds.filter(|seconds| (1..=SECONDS_MAX).contains(seconds)).ok_or_else(expected)
}

/// Creates, lists or revokes agent tokens.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: TokenArgs, out: &mut Out) -> Result<Exit, Failure> {
    match args.verb.unwrap_or(TokenVerb::List(args.list)) {
        TokenVerb::Create(args) => create(args, out).await?,
        TokenVerb::List(args) => list(&args, out).await?,
        TokenVerb::Revoke(args) => revoke(&args, out).await?,
    }
    Ok(Exit::Done)
}

async fn create(args: CreateArgs, out: &mut Out) -> Result<(), Failure> {
    let node = args.local.node()?.with_timeout(CREATE_TIMEOUT);
    let CreateArgs { name, seconds: ttl_seconds, lan, repos, rooms, .. } = args;
    let request = TokenRequest { name, ttl_seconds, lan, repos, rooms };
    let made: NewToken = node.post(PATH_TOKENS, &request).await?;
    if out.is_json() {
        out.value(&made);
    } else {
        show(&made, &request, out);
    }
    Ok(())
}

fn show(made: &NewToken, request: &TokenRequest, out: &mut Out) {
    let repos = &request.repos;
    let name = &made.name;
    let until = made.expires_at.as_deref().map_or_else(|| "you revoke it".to_owned(), local_text);
    out.note(&format!("Created the token {name}. It is valid until {until}."));
    out.note(&describe_scope(request));
    out.note("Keep this URL as secret as a password. It is shown only once:\n");
    out.line(&format!("export {ENV_URL}='{}'", made.url));
    for note in access_notes(made, nexus_rt::platform::HAS_NATIVE_CONTAINERS) {
        out.note(&note);
    }
    out.note(&format!(
        "\nWhere the agent runs, with {ENV_URL} set, connect it once:\n\n  nexus-client install\n"
    ));
    out.note(&format!(
        "In a shell that exports {ENV_URL}, `nexus` acts as the token instead of you.\n"
    ));
    if !repos.is_empty() {
        out.note(&format!(
            "Its agents can read the history of {}. Workers check the code that they push as if \
             this machine had pushed it.",
            repos.join(", ")
        ));
    }
    out.hint(&format!("`nexus token revoke {name}` revokes the token"));
}

/// Says what a new token sees.
fn describe_scope(request: &TokenRequest) -> String {
    let repos = request.repos.iter().map(|repo| format!("the tasks of {repo}, "));
    let rooms = request.rooms.iter().map(|room| format!("the room {room}, "));
    let given: String = repos.chain(rooms).collect();
    format!(
        "It sees {given}its own tasks, the global chat, the list of agents, and meetings to which \
         it is invited."
    )
}

/// Explains how containers and other computers reach the node.
fn access_notes(made: &NewToken, has_native_containers: bool) -> Vec<String> {
    let mut notes = Vec::new();
    if has_native_containers && let Some(mount) = made.mount.as_ref() {
        let text =
            "\nFor a container on this machine, pass it on and mount the socket read-only:\n";
        notes.push(text.to_owned());
        notes.push(format!("  docker run -e {ENV_URL} -v {} IMAGE", volume(mount)));
    }
    if !made.addresses.is_empty() {
        let local = if has_native_containers { "without the mount" } else { "in containers" };
        let addresses = made.addresses.join(", ");
        notes.push(format!("\nIt also works {local}, and on other computers, at {addresses}."));
    } else if !has_native_containers {
        let text = "\nContainers on macOS run in a virtual machine, and cannot use this token's \
                    socket. For a container, create a token with --lan.";
        notes.push(text.to_owned());
    }
    notes
}

/// Returns a mount as the argument of `-v`, quoted for a shell.
fn volume(Mount { source, target }: &Mount) -> String {
    let volume = format!("{}:{}:ro", source.display(), target.display());
    format!("'{}'", volume.replace('\'', "'\\''"))
}

async fn list(args: &ListArgs, out: &mut Out) -> Result<(), Failure> {
    let node = args.local.node()?;
    let path = format!("{PATH_TOKENS}?all={}", args.all);
    let list: TokenList = node.get(&path).await?;
    if out.is_json() {
        out.value(&list);
    } else if list.tokens.is_empty() {
        out.line("No agent tokens.");
        out.hint("to connect an agent in a container, run `nexus token create NAME`");
    } else {
        let header = ["NAME", "STATE", "ACCESS", "MACHINE", "CREATED", "EXPIRES", "ONLINE"];
        out.table(&header, list.tokens.iter().map(row).collect());
        if list.tokens.iter().any(|token| token.lan && token.state == TokenState::Valid) {
            out.note(&format!("Over the LAN, {ENV_URL} needs ca={}", list.ca));
        }
    }
    Ok(())
}

fn row(token: &TokenView) -> Vec<String> {
    let state = match token.state {
        TokenState::Valid => "valid",
        TokenState::Revoked => "revoked",
        TokenState::Expired => "expired",
    };
    let access = match (token.run, token.lan) {
        (true, _) => "one run",
        (false, true) => "socket, LAN",
        (false, false) => "socket",
    };
    let repos = token.repos.iter().map(|repo| format!(", repo {repo}"));
    let rooms = token.rooms.iter().map(|room| format!(", room {room}"));
    vec![
        token.name.clone(),
        state.to_owned(),
        std::iter::once(access.to_owned()).chain(repos).chain(rooms).collect(),
        token.machine.clone(),
        age_cell(&token.created_at),
        token.expires_at.as_deref().map_or_else(|| "never".to_owned(), date_cell),
        if token.agents.is_empty() { "-".to_owned() } else { token.agents.join(", ") },
    ]
}

async fn revoke(args: &RevokeArgs, out: &mut Out) -> Result<(), Failure> {
    let node = args.local.node()?;
    let path = format!("{PATH_TOKENS}/{}", percent_encoded(&args.name));
    let done: Done = node.delete(&path).await?;
    if out.is_json() {
        out.value(&done);
    } else {
        out.line(&done.message);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn creation_names_the_repositories_and_rooms_that_the_token_sees() {
        let plain = TokenRequest::default();
        assert!(describe_scope(&plain).starts_with("It sees its own tasks, "));
        let given = TokenRequest { repos: vec!["shop".into()], rooms: vec!["dev".into()], ..plain };
        assert!(describe_scope(&given).starts_with("It sees the tasks of shop, the room dev, its"));
    }

    #[test]
    fn macos_suggests_lan_instead_of_a_mount() {
        let made = NewToken {
            name: "box".to_owned(),
            url: String::new(),
            expires_at: None,
            addresses: Vec::new(),
            mount: Some(Mount { source: "/a".into(), target: "/a".into() }),
        };
        let [linux, macos] = [true, false].map(|is_native| access_notes(&made, is_native).concat());
        assert!(linux.contains("-v '/a:/a:ro'") && !linux.contains("--lan"), "{linux}");
        assert!(macos.contains("--lan") && !macos.contains("docker"), "{macos}");
    }
}
