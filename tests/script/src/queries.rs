//! Queries of the state in scripts.

use std::fmt::Write as _;

use goldenscript::ArgumentConsumer;
use nexus_domain::command::presence::NodeState;
use nexus_domain::reply::IdRange;
use nexus_domain::{
    Actor, Direction, KeyRange, MemoryStore, NodeId, Read, RequestId, chat, clock, cluster,
    conversations, digest, due, events, requests,
};

use super::{Result, agents, key, meetings, position, project_queries, work};

/// A state version, shown so that a script's output stays the same when a version is added.
struct Version(u32);

impl std::fmt::Debug for Version {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            nexus_domain::STATE_VERSION => write!(formatter, "current"),
            number => write!(formatter, "{number}"),
        }
    }
}

/// Answers a query; `None` if the word is not one.
pub(super) fn run(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<String>> {
    let mut out = String::new();
    match name {
        "info" => {
            let shown = cluster::info(state)?.map(|info| {
                (info.cluster, info.timing, Version(info.state_version), info.founded_at)
            });
            writeln!(out, "{shown:?}")?;
        }
        "clock" => writeln!(out, "{:?}", clock::clock(state)?)?,
        "due" => writeln!(out, "{:?}", due::first(state)?)?,
        "members" => {
            for member in cluster::members(state)? {
                let public_key = String::from_utf8_lossy(&member.public_key);
                writeln!(
                    out,
                    "{} {} {:?} key={public_key} supports={:?} boot={}/{} by={:?} {:?}",
                    member.id,
                    member.name,
                    member.role,
                    Version(member.supports),
                    member.boot,
                    member.nonce,
                    member.invited_by,
                    member.addresses
                )?;
            }
        }
        "walk" => {
            let after = args.take_key("after").unwrap_or_default();
            let limit = key(args, "limit")?.unwrap_or(usize::MAX);
            for row in conversations::walk(state, after, limit)? {
                writeln!(out, "{} home={} {:?}", row.id, row.home, row.status)?;
            }
        }
        "who-is-away" => {
            let record = conversations::nodes(state)?.into_iter();
            let away = record.filter(|record| record.state != NodeState::Up);
            let away: Vec<_> =
                away.map(|record| (record.node, record.state, record.since)).collect();
            writeln!(out, "{away:?}")?;
        }
        "who-votes" => writeln!(out, "{:?}", cluster::voters(state)?)?,
        "who-signs" => writeln!(out, "{}", who_signs(state)?)?,
        "invites" => {
            for invite in cluster::invites(state)? {
                writeln!(
                    out,
                    "{} {:?} {:?} until {}/{} by={} burned-by={:?}",
                    invite.id,
                    invite.state,
                    invite.role,
                    invite.expires_tick,
                    invite.expires_at,
                    invite.by,
                    invite.used_by
                )?;
            }
        }
        _ => return state_query(state, name, args),
    }
    Ok(Some(out))
}

fn state_query(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<String>> {
    let mut out = String::new();
    match name {
        "records" => {
            for (table, word) in [(3u8, "node"), (5, "client"), (4, "floors"), (7, "hours")] {
                let rows = state.scan(KeyRange::prefix(&[table]), Direction::Forward).count();
                write!(out, "{word}={rows} ")?;
            }
            out.push('\n');
        }
        // Whether the answer to a client's request id is recorded.
        "is-answered" => {
            let request = RequestId::Client(position(args, "id")?);
            let actor = match args.take_key("as") {
                Some(id) => Actor::Caller(id.into()),
                None => Actor::Node,
            };
            let node = key(args, "node")?.unwrap_or(1);
            writeln!(out, "{}", requests::is_answered(state, &actor, NodeId(node), &request)?)?;
        }
        "history" => {
            let indexes: Vec<_> = digest::history(state)?.iter().map(|mark| mark.index).collect();
            writeln!(out, "{indexes:?}")?;
        }
        "events" => {
            let action = args.take_key("action");
            for event in events::list(state, action, key(args, "limit")?.unwrap_or(20))? {
                let target = event.target.as_deref();
                let detail = event.detail.as_deref();
                let target = target.unwrap_or("-");
                let detail = detail.unwrap_or("-");
                let at = event.at;
                let actor = event.actor;
                let action = event.action;
                let node = event.node;
                writeln!(out, "{at} {actor} {action} {target} {detail} node={node}")?;
            }
        }
        "event-count" => {
            let rows = state.scan(KeyRange::prefix(&[0x28]), Direction::Forward).count();
            writeln!(out, "{rows}")?;
        }
        "peers" => {
            for row in conversations::list(state, 100)? {
                writeln!(
                    out,
                    "{} name={:?} title={:?} note={:?} cwd={:?} {:?} home={} inc={} active={}",
                    row.id,
                    row.name,
                    row.shown_title(),
                    row.note,
                    row.cwd,
                    row.status,
                    row.home,
                    row.incarnation,
                    row.last_active_tick
                )?;
            }
        }
        "candidates" => out = candidates(state, args)?,
        "by-name" => {
            let found = conversations::by_name(state, args.next_pos().unwrap_or_default())?;
            writeln!(out, "{:?}", found.map(|row| row.id))?;
        }
        _ => return chat_query(state, name, args),
    }
    Ok(Some(out))
}

fn chat_query(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<String>> {
    if let Some(answer) = agents::query(state, name, args)? {
        return Ok(Some(answer));
    }
    if let Some(answer) = meetings::query(state, name, args)? {
        return Ok(Some(answer));
    }
    let mut out = String::new();
    let words = ["latest", "after", "load", "unread", "cursor", "last-id"];
    if !words.contains(&name) {
        return match project_queries::run(state, name, args)? {
            Some(answer) => Ok(Some(answer)),
            None => work::query(state, name, args),
        };
    }
    let room = meetings::room(state, args)?;
    let found = match name {
        "latest" => chat::latest(state, &room, position(args, "count")?)?,
        "after" => {
            let id = position(args, "id")?;
            chat::after(state, &room, id, position(args, "count")?)?
        }
        "load" => {
            let range = IdRange { after: position(args, "after")?, upto: position(args, "up to")? };
            let skip = args.take_key("skip").unwrap_or_default();
            chat::load(state, &room, range, skip, key(args, "limit")?.unwrap_or(10))?
        }
        "unread" => {
            let reader = args.next_pos().unwrap_or_default();
            writeln!(out, "{}", chat::unread(state, &room, reader)?)?;
            return Ok(Some(out));
        }
        "cursor" => {
            let reader = args.next_pos().unwrap_or_default();
            writeln!(out, "{:?}", chat::cursor(state, &room, reader)?)?;
            return Ok(Some(out));
        }
        "last-id" => {
            writeln!(out, "{}", chat::last_id(state, &room)?)?;
            return Ok(Some(out));
        }
        _ => return Ok(None),
    };
    for message in found {
        let shown = if message.about.is_some() { 200 } else { 20 };
        let text: String = message.text.chars().take(shown).collect();
        write!(
            out,
            "{} {} ({:?}) {:?}: {text} at={} node={}",
            message.id,
            message.from,
            message.sender_name,
            message.category,
            message.at,
            message.node
        )?;
        if let Some(about) = message.about {
            write!(out, " about={about}")?;
        }
        out.push('\n');
    }
    Ok(Some(out))
}

fn who_signs(state: &MemoryStore) -> Result<String> {
    let signers = cluster::signers(state)?;
    let before: Vec<_> = signers.former.iter().map(|it| it.authority.len()).collect();
    Ok(format!(
        "{:?} of {:?}, generation {}, exposed {}, before it {before:?}",
        signers.holders, signers.appointed, signers.generation, signers.exposed
    ))
}

/// Shows whom each address may mean: the id, the shown address and the full address.
fn candidates(state: &MemoryStore, args: &mut ArgumentConsumer<'_>) -> Result<String> {
    let mut out = String::new();
    while let Some(address) = args.next_pos() {
        write!(out, "{address} ->")?;
        for row in conversations::candidates(state, address)? {
            let shown = conversations::shown_address(state, &row)?;
            write!(out, " ({} {shown} {})", row.id, conversations::full_address(state, &row)?)?;
        }
        writeln!(out)?;
    }
    Ok(out)
}
