//! The language of the scripts: coding agents.
//!
//! A grantee is written as `everybody`, a node's number, a person's id, or `ID/NODE` for a person
//! on one machine.

use std::fmt::Write as _;

use goldenscript::ArgumentConsumer;
use nexus_domain::command::agents::{
    AgentCommand, End, Grantee, Level, Outcome, Right, Terms, Verdict,
};
use nexus_domain::{MemoryStore, NodeId, agents};

use super::{Result, key, position, text};

/// Parses a command; `None` if the word is not one of these.
pub(super) fn command(name: &str, args: &mut ArgumentConsumer<'_>) -> Result<Option<AgentCommand>> {
    let mut agent = || text(args.take_key("agent").unwrap_or("claude"));
    Ok(Some(match name {
        "allow" => AgentCommand::Allow {
            who: who(&position::<String>(args, "who")?),
            level: match args.next_pos() {
                Some("steer") => Level::Steer,
                _ => Level::Read,
            },
        },
        // The grantee and the rights. Lists are comma-separated.
        "permit" => AgentCommand::Permit {
            who: who(&position::<String>(args, "who")?),
            terms: Terms {
                agents: list(args.take_key("agents")).map(text).collect(),
                folders: list(args.take_key("folders")).map(text).collect(),
                rights: list(args.next_pos()).map(right).collect::<Result<_>>()?,
            },
        },
        // The grantee, the rights, and the milliseconds.
        "allow-for" => AgentCommand::AllowFor {
            who: who(&position::<String>(args, "who")?),
            terms: unlimited(&position::<String>(args, "rights")?)?,
            millis: position(args, "milliseconds")?,
            deadline: key(args, "deadline")?.unwrap_or(9_000_000_000),
            afterwards: args.take_key("afterwards").map(unlimited).transpose()?,
        },
        "deny" => AgentCommand::Deny { who: who(&position::<String>(args, "who")?) },
        "ask" => AgentCommand::Ask {
            agent: agent(),
            session: text(args.take_key("session").unwrap_or("s1")),
            tool: text(args.take_key("tool").unwrap_or("Bash")),
            id: text(args.next_pos().unwrap_or_default()),
        },
        // The machine, the approval, the verdict.
        "answer" => AgentCommand::Answer {
            node: position(args, "machine")?,
            id: position(args, "id")?,
            verdict: match args.next_pos() {
                Some("allow") => Verdict::Allow,
                Some("deny") => Verdict::Deny,
                _ => Verdict::Answered,
            },
        },
        "close" => AgentCommand::Close {
            id: position(args, "id")?,
            end: match args.next_pos() {
                Some("keyboard") => End::Keyboard,
                _ => End::Gone,
            },
        },
        "run-began" => AgentCommand::RunStarted {
            agent: agent(),
            session: text(args.take_key("session").unwrap_or_default()),
            by: text(args.take_key("by").unwrap_or("person:anna")),
            run: text(args.next_pos().unwrap_or_default()),
        },
        "run-ended" => AgentCommand::RunEnded {
            agent: agent(),
            run: text(args.next_pos().unwrap_or_default()),
            outcome: match args.next_pos() {
                Some("failed") => Outcome::Failed,
                Some("stopped") => Outcome::Stopped,
                _ => Outcome::Done,
            },
        },
        // The session, the machines.
        "hand-over" => AgentCommand::MoveSession {
            agent: agent(),
            session: position(args, "session")?,
            from: position(args, "from")?,
            to: position(args, "to")?,
            is_undo: None,
        },
        _ => return Ok(None),
    }))
}

fn list(words: Option<&str>) -> impl Iterator<Item = &str> {
    words.unwrap_or_default().split_terminator(',')
}

fn unlimited(rights: &str) -> Result<Terms> {
    let rights = list(Some(rights)).map(right).collect::<Result<_>>()?;
    Ok(Terms { rights, agents: Vec::new(), folders: Vec::new() })
}

fn right(word: &str) -> Result<Right> {
    Ok(match word {
        "read" => Right::Read,
        "send" => Right::Send,
        "stop" => Right::Stop,
        "full" => Right::Full,
        "approve" => Right::Approve,
        "steer" => Right::Steer,
        _ => return Err(format!("{word} is no right").into()),
    })
}

fn who(word: &str) -> Grantee {
    if let Some((person, node)) = word.split_once('/')
        && let Ok(node) = node.parse()
    {
        return Grantee::PersonAt(text(person), node);
    }
    match word.parse() {
        Ok(node) => Grantee::Member(node),
        Err(_) if word == "everybody" => Grantee::Everybody,
        Err(_) => Grantee::Person(text(word)),
    }
}

/// Answers a query; `None` if the word is not one of these.
pub(super) fn query(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<String>> {
    let mut out = String::new();
    let found = match name {
        "allowed" => {
            let allowed = agents::access_levels(state, position(args, "machine")?)?;
            writeln!(out, "{allowed:?}")?;
            return Ok(Some(out));
        }
        "permits" => {
            for (who, terms) in agents::permanent_grants(state, position(args, "machine")?)? {
                writeln!(out, "{who:?}: {terms:?}")?;
            }
            return Ok(Some(if out.is_empty() { "none\n".into() } else { out }));
        }
        // The grants in force on a machine whose own clock shows `wall`.
        "grants" => {
            let machine = position(args, "machine")?;
            let wall = key(args, "wall")?.unwrap_or(0);
            for (who, grant) in agents::grants(state, machine, wall)? {
                writeln!(out, "{who:?}: {:?} until {:?}", grant.terms.rights, grant.deadline)?;
            }
            return Ok(Some(if out.is_empty() { "none\n".into() } else { out }));
        }
        // The access level for a machine's agents of a caller that comes `through` a member.
        "may" => {
            let machine = position(args, "machine")?;
            let through = key(args, "through")?.unwrap_or(1);
            writeln!(
                out,
                "{:?}",
                agents::level(state, machine, NodeId(through), args.next_pos())?
            )?;
            return Ok(Some(out));
        }
        "holder" => {
            let session: String = position(args, "session")?;
            writeln!(out, "{:?}", agents::session_owner(state, "claude", &session)?)?;
            return Ok(Some(out));
        }
        "all-waiting" => agents::waiting(state)?,
        "waiting-on" => agents::approvals(state, position(args, "machine")?)?,
        "waiting-for" => {
            let machine = position(args, "machine")?;
            let id: String = position(args, "id")?;
            agents::approval(state, machine, &id)?.into_iter().collect()
        }
        _ => return Ok(None),
    };
    if found.is_empty() {
        out.push_str("none\n");
    }
    for approval in found {
        writeln!(
            out,
            "{} on {}: {} of {} in {} since {}, {:?}",
            approval.id,
            approval.node,
            approval.tool,
            approval.agent,
            approval.session,
            approval.asked_at,
            approval.answer
        )?;
    }
    Ok(Some(out))
}
