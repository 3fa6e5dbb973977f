//! The language of the state machine's test scripts, which [`Runner`] describes.

mod agents;
mod base;
mod changes;
mod consent;
mod histories;
mod meetings;
mod notifications;
mod openings;
mod profiles;
mod project_queries;
mod projects;
mod queries;
mod repos;
mod retention;
mod team;
mod team_queries;
mod tokens;
mod work;

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;

use goldenscript::ArgumentConsumer;
use nexus_domain::command::{ClusterCommand, Command, SystemCommand};
use nexus_domain::{
    Actor, Answered, Clock, Entry, Event, MemoryStore, NodeId, Overlay, Proposal, RequestId,
    STATE_VERSION, Stamp, apply, cluster, codec, digest, due, invariants, limits,
};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The number of an entry's events that are shown.
const HINTS_MAX: usize = 3;

/// Runs scripts.
///
/// A command of the state machine is written as `name arguments`. These keys change its defaults:
/// `node=` (1), `as=` (the caller; `node` for the node itself), `req=` (a client's request id),
/// `boot=` and `n=` (a node's request id; by default its current boot and the next counter),
/// `below=` (up to which counter of `abboot=` requests are answered), `until=` (the
/// tick after which it is too late), `index=`. Time only moves with `pass`. Messages go to the
/// global chat unless `in=` names a meeting. After each command the invariants must hold, and a
/// refusal must not have changed the content.
///
/// # The first line
///
/// - `no-cluster` creates nothing, for scripts about `found`.
/// - `cluster` creates a cluster of the machine alpha (node 1).
/// - `team` adds the person pia, and the conversations ada, bob and cy in `/shop`.
/// - `two-workers` adds the machine beta (node 50), its person pat, and the repository shop on both
///   machines.
/// - `one-worker` has shop only on alpha, and `tasks=` (1) started tasks.
///
/// From `team` on, `as=` takes names too, each answer follows its command's word, and in the place
/// of hints (unless `hints` asks for them) come the first lines of the cluster's notifications.
///
/// Queries show the state version as `current`, and `started` takes `supports=current`. The first
/// line takes these keys:
///
/// - `trusting=true`: every permanent machine trusts all others, so no task waits for consent.
/// - `skip=N`: alpha starts a second time, and N log indexes stay unused. Ids of machines, meetings
///   and uploads are log indexes, which a script's lines may name. A new script needs no `skip=`.
#[derive(Debug)]
pub struct Runner {
    is_trusting: bool,
    store: MemoryStore,
    index: u64,
    tick: u64,
    at: u64,
    counter: u64,
    repeating: bool,
    is_team: bool,
    shows_hints: bool,
    /// The entries so far, if they are recorded instead of checked.
    recorded: Option<Vec<Entry>>,
    /// The latest refusal.
    refusal: Option<String>,
}

impl Default for Runner {
    fn default() -> Self {
        Self {
            is_trusting: false,
            store: MemoryStore::default(),
            index: 2,
            tick: 0,
            at: 1_000_000,
            counter: 0,
            repeating: false,
            is_team: false,
            shows_hints: true,
            recorded: None,
            refusal: None,
        }
    }
}

impl goldenscript::Runner for Runner {
    type Command = goldenscript::Command;

    fn run(
        &mut self,
        command: &goldenscript::Command,
        _context: &goldenscript::Context,
    ) -> Result<String> {
        let mut args = command.consume_args();
        for query in [
            repos::query,
            changes::query,
            consent::query,
            histories::query,
            notifications::query,
            profiles::query,
            tokens::query,
            team_queries::run,
            queries::run,
        ] {
            if let Some(output) = query(&self.store, &command.name, &mut args)? {
                args.reject_next()?;
                return Ok(output);
            }
        }
        let output = match command.name.as_str() {
            "pass" => {
                let millis: u64 = position(&mut args, "milliseconds")?;
                self.tick = self.tick.saturating_add(millis);
                self.at = self.at.saturating_add(millis);
                String::new()
            }
            "clock-back" => {
                self.tick = self.tick.saturating_sub(1_000);
                self.at = self.at.saturating_sub(1_000);
                String::new()
            }
            word @ ("no-cluster" | "cluster" | "team" | "two-workers" | "one-worker") => {
                self.open(word, &mut args)?
            }
            "deliver" => self.deliver(&mut args)?,
            "hints" => {
                self.shows_hints = true;
                String::new()
            }
            "expired" => retention::preview(&self.store, Clock { tick: self.tick, at: self.at })?,
            "talk" => self.talk(&mut args)?,
            "finish" => self.finish(position(&mut args, "task")?)?,
            "times" => self.times(&mut args)?,
            "fire-due" => self.fire_due()?,
            name => {
                let entry = self.entry(name, &mut args)?;
                self.apply(&entry)?
            }
        };
        args.reject_next()?;
        if self.is_team && !output.is_empty() && command.name != "fire-due" {
            return Ok(format!("{}: {output}", command.name));
        }
        Ok(output)
    }
}

/// Returns the text of each script below a folder, by the script's relative path.
///
/// # Errors
/// If a script cannot be read.
pub fn scripts(folder: &Path) -> Result<BTreeMap<String, String>> {
    let mut scripts = BTreeMap::new();
    let mut paths = vec![folder.to_owned()];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            for entry in std::fs::read_dir(&path)? {
                paths.push(entry?.path());
            }
        } else {
            let name = path.strip_prefix(folder)?.display().to_string();
            scripts.insert(name, std::fs::read_to_string(&path)?);
        }
    }
    Ok(scripts)
}

/// Returns a script's entries.
///
/// # Errors
/// If a line is no valid command.
pub fn log(script: &str) -> Result<Vec<Entry>> {
    let mut runner = Runner { recorded: Some(Vec::new()), ..Runner::default() };
    goldenscript::generate(&mut runner, script)?;
    Ok(runner.recorded.unwrap_or_default())
}

/// Returns the state after some lines of a script.
///
/// # Errors
/// If a line is no valid command, or is refused.
pub fn state<'a>(lines: impl IntoIterator<Item = &'a str>) -> Result<MemoryStore> {
    let mut runner = Runner::default();
    for line in lines {
        goldenscript::generate(&mut runner, &format!("{line}\n---\n"))?;
        if let Some(refusal) = runner.refusal {
            return Err(format!("{line}: {refusal}").into());
        }
    }
    Ok(runner.store)
}

impl Runner {
    /// Applies a command that is generated here.
    fn line(&mut self, line: &str) -> Result<String> {
        let parsed = parse(line)?;
        let entry = self.entry(&parsed.name, &mut parsed.consume_args())?;
        self.apply(&entry)
    }

    /// Repeats a command; shows the last answer.
    fn times(&mut self, args: &mut ArgumentConsumer<'_>) -> Result<String> {
        let count: u64 = position(args, "count")?;
        let name = args.next_pos().ok_or("a command must be given")?;
        let all: Vec<_> = args.collect();
        let mut output = String::new();
        for number in 0..count {
            let mut words = vec![name.to_string()];
            words.extend(all.iter().map(|word| word.to_string().replace('%', &number.to_string())));
            let parsed = parse(&words.join(" "))?;
            let mut args = parsed.consume_args();
            let entry = self.entry(name, &mut args)?;
            // Checking after each of thousands would take minutes.
            self.repeating = number + 1 < count;
            output = self.apply(&entry)?;
        }
        Ok(output)
    }

    /// Fires all timers that are due now, and those that become due by that; shows each answer.
    fn fire_due(&mut self) -> Result<String> {
        let mut output = String::new();
        while let Some(first) = due::first(&self.store)?.filter(|first| first.due <= self.tick) {
            let due = first.due;
            let kind = first.kind;
            let id = first.id;
            let generation = first.generation;
            write!(output, "{kind:?} {id}: ")?;
            let fire = SystemCommand::Fire { due, kind, id, generation };
            let entry = self.propose(Command::System(fire))?;
            output.push_str(&self.apply(&entry)?);
        }
        Ok(output)
    }

    fn propose(&mut self, command: Command) -> Result<Entry> {
        self.wrap(command, &mut parse("x")?.consume_args())
    }

    /// Parses a command with the keys that every command has.
    fn entry(&mut self, name: &str, args: &mut ArgumentConsumer<'_>) -> Result<Entry> {
        let mut speaker = args.take_key("as").map(str::to_string);
        if self.is_team {
            speaker = speaker.map(|name| team::id_of(&self.store, &name)).transpose()?;
        }
        let Some(command) = base::command(&self.store, name, args)? else {
            return Err(format!("{name} is no command").into());
        };
        let mut entry = self.wrap(command, args)?;
        match speaker.as_deref() {
            Some("node") => entry.proposal.actor = Actor::Node,
            Some(id) => entry.proposal.actor = Actor::Caller(id.into()),
            None => {}
        }
        Ok(entry)
    }

    fn wrap(&mut self, command: Command, args: &mut ArgumentConsumer<'_>) -> Result<Entry> {
        let node = key(args, "node")?.unwrap_or(1);
        let known =
            cluster::member(&self.store, NodeId(node))?.map_or(1, |member| member.boot.max(1));
        let boot = key(args, "boot")?.unwrap_or(known);
        let counter = match key(args, "n")? {
            Some(counter) => counter,
            None => {
                self.counter += 1;
                1_000_000 + self.counter
            }
        };
        let request = match args.take_key("req") {
            Some(id) => RequestId::Client(id.into()),
            None => {
                RequestId::Node { node: key(args, "of")?.unwrap_or(NodeId(node)), boot, counter }
            }
        };
        let answered = Answered {
            boot: key(args, "abboot")?.unwrap_or(boot),
            below: key(args, "below")?.unwrap_or(0),
        };
        let proposal = Proposal {
            version: STATE_VERSION,
            request,
            actor: Actor::Node,
            answered,
            not_after: key(args, "until")?.unwrap_or(u64::MAX),
            command,
        };
        let index = key(args, "index")?.unwrap_or(self.index);
        self.index = self.index.max(index) + 1;
        Ok(Entry {
            index,
            stamp: Stamp { tick: self.tick, at: self.at, node: NodeId(node) },
            proposal,
        })
    }

    /// Applies an entry as a batch of its own, after encoding and decoding it.
    fn apply(&mut self, entry: &Entry) -> Result<String> {
        let bytes = codec::encode_entry(&entry.stamp, &entry.proposal);
        assert_eq!(&codec::decode_entry(entry.index, &bytes)?, entry);
        let before = digest::read(&self.store)?;
        let mut overlay = Overlay::new(&self.store);
        let mut events = Vec::new();
        let outcome = apply(&mut overlay, entry, &mut events)?;
        digest::seal(&mut overlay, entry.index)?;
        let changes = overlay.into_changes();
        // Request records are swept besides, and the digests are nobody's rows.
        let rows = changes.keys().filter(|key| matches!(key.first(), Some(0x08 | 0x10..)));
        check_bounds(entry, rows.count(), &outcome);
        let last_notification = team_queries::last_notification(&self.store)?;
        self.store.absorb(changes);
        if let Some(recorded) = &mut self.recorded {
            recorded.push(entry.clone());
        } else if !self.repeating {
            let found = invariants::check(&self.store)?;
            assert!(found.is_empty(), "after {entry:?}: {found:#?}");
        }
        let same = digest::read(&self.store)?.content == before.content;
        let mut output = String::new();
        match &outcome {
            Ok(reply) => {
                write!(output, "{reply:?}")?;
                if same {
                    output.push_str(" (no content changed)");
                }
            }
            Err(refusal) => {
                // A refusal may set no timer but that of its record.
                let silent = events.iter().all(|event| *event == Event::Due);
                assert!(same && silent, "{refusal} left a trace: {events:?}");
                write!(output, "{}: {refusal}", refusal.code())?;
                self.refusal = Some(refusal.to_string());
            }
        }
        output.push_str(&team_queries::notifications_after(&self.store, last_notification)?);
        events.retain(|_| self.shows_hints);
        for event in events.iter().take(HINTS_MAX) {
            write!(output, "\n  hint {event:?}")?;
        }
        if events.len() > HINTS_MAX {
            write!(output, "\n  and {} hints more", events.len() - HINTS_MAX)?;
        }
        output.push('\n');
        if outcome.is_ok() {
            self.follow_up(entry)?;
        }
        Ok(output)
    }
}

/// Checks that an entry changes no more rows than allowed, and that its answer can be recorded.
fn check_bounds(
    entry: &Entry,
    rows: usize,
    outcome: &std::result::Result<nexus_domain::Reply, nexus_domain::Rejection>,
) {
    let fires = matches!(entry.proposal.command, Command::System(SystemCommand::Fire { .. }));
    let most = if fires { limits::FIRE_ROWS_MAX } else { limits::COMMAND_ROWS_MAX };
    assert!(rows <= most, "{rows} rows are changed by {entry:?}");
    let kept = match outcome {
        Ok(reply) => codec::encode_value(reply),
        Err(refusal) => codec::encode_value(refusal),
    };
    assert!(kept.len() <= limits::OUTCOME_BYTES_MAX, "{outcome:?} has {} bytes", kept.len());
}

/// Parses a line as a command, for those that are generated here.
fn parse(line: &str) -> Result<goldenscript::Command> {
    struct Catch(Option<goldenscript::Command>);
    impl goldenscript::Runner for Catch {
        type Command = goldenscript::Command;
        fn run(
            &mut self,
            command: &goldenscript::Command,
            _context: &goldenscript::Context,
        ) -> Result<String> {
            self.0 = Some(command.clone());
            Ok(String::new())
        }
    }
    let mut catch = Catch(None);
    goldenscript::generate(&mut catch, &format!("{line}\n---\n"))?;
    catch.0.ok_or_else(|| format!("{line} is no command").into())
}

/// Returns the value of a key.
pub(crate) fn key<T: std::str::FromStr>(
    args: &mut ArgumentConsumer<'_>,
    name: &str,
) -> Result<Option<T>>
where
    T::Err: Error + 'static,
{
    Ok(args.take_key(name).map(str::parse).transpose()?)
}

/// Returns the next argument without a key.
pub(crate) fn position<T: std::str::FromStr>(
    args: &mut ArgumentConsumer<'_>,
    name: &str,
) -> Result<T>
where
    T::Err: Error + 'static,
{
    Ok(args.next_pos().ok_or_else(|| format!("{name} must be given"))?.parse()?)
}

/// Expands the short form of a long text: `ü*300` is three hundred of them.
fn text(word: &str) -> String {
    match word.rsplit_once('*') {
        Some((part, count)) => {
            count.parse().map_or_else(|_| word.into(), |count| part.repeat(count))
        }
        None => word.into(),
    }
}

fn found(cluster: &str, name: &str) -> Command {
    Command::Cluster(ClusterCommand::Found {
        cluster: cluster.into(),
        authority: vec![1; 9],
        public_key: b"first key".into(),
        name: name.into(),
        host: "machine".into(),
    })
}
