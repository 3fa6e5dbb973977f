//! The language of the scripts: commands of the first families, and finding the family of any
//! other.

use goldenscript::ArgumentConsumer;
use nexus_domain::command::Confirmation;
use nexus_domain::command::{
    Change, ChatCommand, Client, ClusterCommand, Command, ConversationCommand, DueKind, Reuse,
    Role, Status, SystemCommand, Timing,
};
use nexus_domain::{MemoryStore, due};

use super::{
    Result, agents, found, key, meetings, notifications, position, projects, repos, team, text,
    tokens, work,
};

/// Parses a command of the state machine; `None` if the word is not one.
pub(super) fn command(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<Command>> {
    if let Some(command) = system(state, name, args)? {
        return Ok(Some(Command::System(command)));
    }
    if let Some(command) = cluster_command(name, args)? {
        return Ok(Some(command));
    }
    if let Some(command) = conversation(name, args)? {
        return Ok(Some(Command::Conversation(command)));
    }
    if let Some(command) = projects::command(name, args)? {
        return Ok(Some(command));
    }
    if let Some(command) = team::command(state, name, args)? {
        return Ok(Some(command));
    }
    if let Some(command) = repos::command(state, name, args)? {
        return Ok(Some(Command::Repo(command)));
    }
    if let Some(command) = notifications::command(name, args)? {
        return Ok(Some(Command::Notification(command)));
    }
    if let Some(command) = super::profiles::command(state, name, args)? {
        return Ok(Some(Command::Profile(command)));
    }
    if let Some(command) = super::consent::command(state, name, args)? {
        return Ok(Some(Command::Consent(command)));
    }
    if let Some(command) = tokens::command(name, args)? {
        return Ok(Some(Command::Token(command)));
    }
    if let Some(command) = super::retention::command(name, args)? {
        return Ok(Some(Command::Retention(command)));
    }
    if let Some(command) = work::command(name, args)? {
        return Ok(Some(command));
    }
    if let Some(command) = agents::command(name, args)? {
        return Ok(Some(Command::Agents(command)));
    }
    if let Some(command) = meetings::command(state, name, args)? {
        return Ok(Some(Command::Meeting(command)));
    }
    // This comes last, because it takes `in=` before it checks the word.
    Ok(chat(state, name, args)?.map(Command::Chat))
}

/// Returns the kind of timer for a word.
fn due_kind(word: Option<&str>) -> DueKind {
    match word {
        Some("invite") => DueKind::Invite,
        Some("removal") => DueKind::Removal,
        Some("upload") => DueKind::Upload,
        Some("sweep") => DueKind::Sweep,
        Some("reminder") => DueKind::Reminder,
        Some("task") => DueKind::Task,
        Some("unread") => DueKind::Unread,
        Some("mail") => DueKind::Mail,
        Some("watch") => DueKind::Watch,
        Some("turns") => DueKind::Turns,
        Some("chat") => DueKind::Chat,
        Some("closed") => DueKind::Closed,
        Some("node-down") => DueKind::NodeDown,
        Some("approval") => DueKind::Approval,
        Some("hand-out") => DueKind::AssignTasks,
        Some("decision") => DueKind::Decision,
        Some("alarm") => DueKind::Alarm,
        _ => DueKind::Requests,
    }
}

fn system(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<SystemCommand>> {
    Ok(Some(match name {
        "started" => SystemCommand::Started {
            boot: position(args, "boot")?,
            nonce: position(args, "nonce")?,
            supports: match args.take_key("supports") {
                Some("current") => nexus_domain::system::state_version(state)?,
                Some(version) => version.parse()?,
                None => 1,
            },
            software: text(args.take_key("software").unwrap_or("0.1.0")),
        },
        "clock-step" => SystemCommand::ClockStep { at: position(args, "time")? },
        // Without arguments it fires the first timer.
        "fire" => match args.next_pos() {
            Some(due) => SystemCommand::Fire {
                due: due.parse()?,
                kind: due_kind(args.next_pos()),
                id: position(args, "id")?,
                generation: position(args, "generation")?,
            },
            None => {
                let first = due::first(state)?.ok_or("nothing is due")?;
                let due = first.due;
                let kind = first.kind;
                let id = first.id;
                let generation = first.generation;
                SystemCommand::Fire { due, kind, id, generation }
            }
        },
        _ => return Ok(None),
    }))
}

fn cluster_command(name: &str, args: &mut ArgumentConsumer<'_>) -> Result<Option<Command>> {
    Ok(Some(Command::Cluster(match name {
        "found" => {
            let cluster = text(args.next_pos().unwrap_or("c1"));
            let name = text(args.take_key("name").unwrap_or("alpha"));
            return Ok(Some(found(&cluster, &name)));
        }
        "invite" => ClusterCommand::Invite {
            id: text(args.next_pos().unwrap_or_default()),
            secret_hash: vec![7; key(args, "hash")?.unwrap_or(32)],
            role: match args.take_key("role") {
                Some("voter") => Role::Voter,
                Some("learner") => Role::Learner,
                _ => Role::Auto,
            },
            ttl: key(args, "ttl")?.unwrap_or(60_000),
        },
        "invite-reusable" => reusable_invite(args)?,
        "expire-member" => ClusterCommand::Expire { node: position(args, "node")? },
        "withdraw" => ClusterCommand::Withdraw { id: position(args, "id")? },
        "burn" => ClusterCommand::Burn { id: position(args, "id")? },
        "admit" => ClusterCommand::Admit {
            invite: position(args, "invite")?,
            public_key: text(args.take_key("key").unwrap_or("key")).into_bytes(),
            name: text(args.take_key("name").unwrap_or("beta")),
            host: text(args.take_key("host").unwrap_or("machine")),
        },
        "describe" => ClusterCommand::Describe {
            name: text(args.take_key("name").unwrap_or_default()),
            host: text(args.take_key("host").unwrap_or("machine")),
            addresses: {
                let mut addresses = Vec::new();
                while let Some(address) = args.next_pos() {
                    addresses.push(text(address));
                }
                addresses
            },
        },
        "voters" => ClusterCommand::Voters {
            voters: {
                let mut voters = Vec::new();
                while let Some(node) = args.next_pos() {
                    voters.push(node.parse()?);
                }
                voters
            },
        },
        "remove" => ClusterCommand::Remove { node: position(args, "node")? },
        "set-owner" => ClusterCommand::SetOwner {
            node: position(args, "node")?,
            person: position(args, "person")?,
        },
        "away" => match args.next_pos() {
            Some("off") => ClusterCommand::EndTrip,
            _ => ClusterCommand::BeginTrip { millis: 60_000 },
        },
        "appoint" => ClusterCommand::Appoint { node: position(args, "node")? },
        "hold-key" => ClusterCommand::HoldKey { generation: position(args, "generation")? },
        "replace-authority" => ClusterCommand::ReplaceAuthority {
            generation: position(args, "generation")?,
            authority: text(args.next_pos().unwrap_or_default()).into_bytes(),
            link: text(args.take_key("link").unwrap_or("link")).into_bytes(),
        },
        "timing" => ClusterCommand::SetTiming {
            timing: match args.next_pos() {
                Some("wifi") => Timing::Wifi,
                Some("relaxed") => Timing::Relaxed,
                _ => Timing::Wired,
            },
        },
        _ => return Ok(None),
    })))
}

fn reusable_invite(args: &mut ArgumentConsumer<'_>) -> Result<ClusterCommand> {
    Ok(ClusterCommand::InviteReusable {
        id: position(args, "id")?,
        secret_hash: vec![7; 32],
        ttl: key(args, "ttl")?.unwrap_or(60_000),
        reuse: Reuse {
            absence_ticks_max: key(args, "absence")?.unwrap_or(10_000),
            uses_max: key(args, "uses")?,
        },
    })
}

pub(super) fn status(word: &str) -> Status {
    match word {
        "idle" => Status::Idle,
        "listening" => Status::Listening,
        "offline" => Status::Offline,
        _ => Status::Working,
    }
}

fn conversation(
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<ConversationCommand>> {
    Ok(Some(match name {
        "register" => ConversationCommand::Register {
            client: match args.next_pos() {
                Some("claude") => Client::Claude,
                Some("codex") => Client::Codex,
                Some("other") => Client::Other,
                _ => Client::Instance,
            },
            cwd: text(args.take_key("cwd").unwrap_or_default()),
            incarnation: key(args, "inc")?.unwrap_or(1),
        },
        // `id,status` or `id,status,title`, as many as needed.
        "transition" => {
            let mut changes = Vec::new();
            let fill: usize = key(args, "fill")?.unwrap_or(0);
            while let Some(word) = args.next_pos() {
                let (id, rest) = word.split_once(',').unwrap_or((word, "working"));
                let (word, title) = rest.split_once(',').unwrap_or((rest, ""));
                let title = text(title);
                changes.push(Change { id: id.into(), status: status(word), title });
            }
            let one = Change { id: "claude:x".into(), status: Status::Idle, title: String::new() };
            changes.extend(vec![one; fill]);
            ConversationCommand::Transition { changes }
        }
        "appear" => ConversationCommand::Appear { name: text(args.next_pos().unwrap_or_default()) },
        "profile" => ConversationCommand::SetProfile {
            name: args.take_key("name").map(text),
            note: args.take_key("note").map(text),
            title: args.take_key("title").map(text),
        },
        _ => return Ok(None),
    }))
}

fn chat(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<ChatCommand>> {
    let room = meetings::room(state, args)?;
    Ok(Some(match name {
        "send" => ChatCommand::Send {
            room,
            text: text(args.next_pos().unwrap_or_default()),
            category: meetings::category(args.take_key("category")),
        },
        "take" => {
            let limit = key(args, "limit")?.unwrap_or(10);
            ChatCommand::Take { room, limit, confirmation: confirmation(args)? }
        }
        _ => return Ok(None),
    }))
}

/// Parses `confirm=ID`, or `confirm=missing` for a reader without hooks that names no message.
pub(crate) fn confirmation(args: &mut ArgumentConsumer<'_>) -> Result<Option<Confirmation>> {
    Ok(match args.take_key("confirm") {
        Some("missing") => Some(Confirmation::Missing),
        Some(id) => Some(Confirmation::Upto(id.parse()?)),
        None => None,
    })
}
