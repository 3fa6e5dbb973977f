//! Tools for conversations: `peers`, `set_profile` and `listen`.

use std::collections::{BTreeMap, BTreeSet};

use nexus_contract::conversations::{
    ListenInput, ListenOutput, NEEDS_APPROVAL, Peers, PeersInput, PeersOutput, Profile, Program,
    SetProfileInput, SetProfileOutput, Status,
};
use nexus_contract::directory::State;
use nexus_contract::tool::Tool as _;
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::{self, Client, ConversationCommand};
use nexus_domain::conversations::{self, CallerRow};
use nexus_domain::{Command, Fault, NodeId, Read, Reply, agents, clock, limits};
use nexus_node_core::caller::{Caller, CallerState};
use nexus_node_core::machines::Machines;
use nexus_node_core::{
    AfterWrite, Call, Context, ToolResult, clients, errors, with_note, write_marks,
};
use nexus_node_format::time;
use nexus_raft::View;
use nexus_rt::boxed;

use super::local_mail::LocalInbox;

/// The time for which offline conversations stay listed, by the cluster's clock.
const OFFLINE_LISTED_MILLIS: u64 = 24 * 60 * 60 * 1_000;

/// The maximum size of a list of conversations. The list says if it was truncated.
const PEERS_BYTES_MAX: usize = 1024 * 1024;

/// The note of `peers` for a client that names no session.
const NO_SESSION_NOTE: &str = "This client is no peer, so it is not listed. A client with a name \
                               becomes one with send or read; over MCP, add ?instance=NAME to the \
                               URL.";

/// `peers`: a read, open to every client.
pub(crate) async fn peers(context: &Context, call: &Call<'_>, input: PeersInput) -> ToolResult {
    let caller = match require_peer(call) {
        Ok(caller) => caller,
        // An agent whose hook was late must not conclude that it has no session.
        Err(error) if matches!(call.caller, CallerState::LostSession(_)) => return Err(error),
        Err(_no_session) => {
            let list = list_peers(context, call, None, &input).await?;
            return Ok(with_note(list, Some(NO_SESSION_NOTE.to_owned())));
        }
    };

    // Registers the caller so that others can see it. Without a quorum, the list is still returned.
    match context.ensure_registered(call, caller).await {
        Ok(()) => {}
        Err(error) if error.code == ErrorCode::NoQuorum => {}
        Err(error) => return Err(error),
    }
    let list = list_peers(context, call, Some(&caller.id), &input).await?;
    Ok(with_note(list, profiles_note(context)))
}

/// Returns a note that lists the profiles. They are not peers, because they run only on request.
fn profiles_note(context: &Context) -> Option<String> {
    let all = context.cluster.read_local(|view| nexus_domain::profiles::all(view)).ok()?;
    let names: Vec<_> =
        all.iter().filter(|it| it.settings.host.is_some()).map(|it| it.name.as_str()).collect();
    (!names.is_empty()).then(|| {
        format!(
            "A mention in a room, or start_meeting, starts these profiles: {}.",
            names.join(", ")
        )
    })
}

/// The same list for `nexus peers`, which is not called by a conversation.
///
/// # Errors
/// If the local state cannot be read.
#[boxed]
pub async fn list_for_people(context: &Context, include_offline: bool) -> ToolResult {
    let input = &PeersInput { include_offline };
    let call = Call::new(Peers::NAME, CallerState::Anonymous);
    let mut result = list_peers(context, &call, None, input).await?;
    let AwaitedApprovals(blocked) = AwaitedApprovals::load(context)?;
    if !blocked.is_empty() {
        result.insert(NEEDS_APPROVAL.to_owned(), blocked.into());
    }
    Ok(result)
}

/// The ids of the agents and sessions that wait for a person's approval or answer, as this node
/// knows them.
#[derive(Debug)]
pub(crate) struct AwaitedApprovals(Vec<String>);

impl AwaitedApprovals {
    pub(crate) fn load(context: &Context) -> Result<Self, ApiError> {
        let waiting = context.cluster.read_local(|view| agents::waiting(view));
        let waiting = waiting.map_err(errors::read_failed)?;
        Ok(Self(waiting.iter().map(|it| format!("{}:{}", it.agent, it.session)).collect()))
    }

    /// Returns the state of the agent with these ids. `known` is its state apart from approvals.
    pub(crate) fn state(&self, ids: &[&str], known: State) -> State {
        let is_waiting = self.0.iter().any(|id| ids.contains(&id.as_str()));
        if is_waiting && known != State::Asleep { State::Waiting } else { known }
    }
}

async fn list_peers(
    context: &Context,
    call: &Call<'_>,
    own: Option<&str>,
    input: &PeersInput,
) -> ToolResult {
    let fresh = context
        .read(|view| {
            let since = clock::clock(view)?.at.saturating_sub(OFFLINE_LISTED_MILLIS);
            let since = input.include_offline.then_some(since);
            let mut all = addressed_peers(view, since)?;
            if let Some(scope) = call.scope {
                all.iter_mut().try_for_each(|(_, row)| scope.redact_agent(view, row))?;
            }
            let own = own.map(|id| OwnConversation::load(context, view, id)).transpose()?;
            Ok((all, own.flatten(), Machines::load(view)?, since))
        })
        .await?;

    let marks = context.marks(call, &fresh);
    let is_stale = fresh.stale.is_some();
    let (mut all, own_row, mut machines, since) = fresh.value;
    if is_stale {
        machines.mark_down(&context.cluster.local_status().members);
        let known = all.len();
        add_unreported(context, &mut all);
        if call.scope.is_some() {
            all.iter_mut().skip(known).for_each(|(_, row)| row.cwd.clear());
        }
    }

    let mut list = PeerList::new(all.len());
    for (address, row) in all.into_iter().filter(|(_, row)| Some(row.id.as_str()) != own) {
        let Some(profile) = profile(&row, &machines) else { continue };
        let profile = Profile { address, ..profile };
        // A conversation on an offline machine is listed like any other offline conversation.
        let is_recent = since.is_some_and(|since| row.last_active_at >= since);
        if (profile.status != Status::Offline || is_recent) && !list.add(profile) {
            break;
        }
    }
    let own = own_row.and_then(|own| own.profile(&machines));
    marks.stamp(&PeersOutput { own, peers: list.peers, more: list.more })
}

/// Adds the hook events that wait for a quorum to a list of addresses and conversations. Only the
/// log can assign a unique name, so an agent that has just started is listed by its id.
fn add_unreported(context: &Context, all: &mut Vec<(Option<String>, CallerRow)>) {
    let home = context.cluster.node();
    let now = context.clock.wall_millis();
    for (id, cwd, status) in context.presence.unreported() {
        if let Some((_, row)) = all.iter_mut().find(|(_, row)| row.id == id) {
            if row.home == home {
                row.status = status;
            }
            continue;
        }
        let row = CallerRow {
            client: clients::client_of(&id),
            name: id.clone(),
            id,
            title: String::new(),
            own_title: None,
            note: String::new(),
            cwd,
            status,
            home,
            incarnation: 0,
            registered_at: now,
            last_active_at: now,
            last_active_tick: 0,
            listens: false,
            first_home: None,
            alias_of: None,
            first_session: None,
        };
        all.push((None, row));
    }
}

/// A list of conversations with a bounded length.
struct PeerList {
    peers: Vec<Profile>,
    bytes: usize,
    more: bool,
}

impl PeerList {
    /// Creates the list for this many rows; the state returns at most a thousand.
    fn new(rows: usize) -> Self {
        let more = rows >= limits::CONVERSATIONS_LIST_MAX;
        Self { peers: Vec::new(), bytes: 0, more }
    }

    /// Adds a conversation. Returns `false` if the list is full.
    fn add(&mut self, profile: Profile) -> bool {
        let texts = [
            &profile.id,
            &profile.name,
            &profile.title,
            &profile.node,
            &profile.cwd,
            &profile.note,
            &profile.last_active_at,
        ];
        let bytes = texts.iter().map(|text| text.len()).fold(self.bytes, usize::saturating_add);
        if bytes > PEERS_BYTES_MAX {
            self.more = true;
            return false;
        }
        self.bytes = bytes;
        self.peers.push(profile);
        true
    }
}

/// The caller's own conversation, with its unread count.
struct OwnConversation {
    row: CallerRow,
    unread: u64,
}

impl OwnConversation {
    fn load(context: &Context, view: &View<'_>, id: &str) -> Result<Option<Self>, Fault> {
        let Some(row) = conversations::caller_row(view, id)? else { return Ok(None) };
        let inbox = LocalInbox::load(view, &context.outbox, context.cluster.node(), id)?;
        Ok(Some(Self { row, unread: inbox.unread(view)? }))
    }

    fn profile(&self, machines: &Machines) -> Option<Profile> {
        let mut profile = profile(&self.row, machines)?;
        profile.unread = Some(self.unread);
        profile.listening = Some(self.row.listens);
        Some(profile)
    }
}

/// `set_profile`.
pub(crate) async fn set_profile(
    context: &Context,
    call: &Call<'_>,
    input: SetProfileInput,
) -> ToolResult {
    let caller = require_peer(call)?;
    let SetProfileInput { name, note, title } = input;
    let change = ConversationCommand::SetProfile { name, note, title };
    let committed = context.propose(call, Command::Conversation(change.clone())).await?;
    let Reply::Named { name } = &committed.reply else {
        return Err(errors::unexpected_reply(call.tool));
    };

    let query = |view: &View<'_>| {
        Ok((OwnConversation::load(context, view, &caller.id)?, Machines::load(view)?))
    };
    let AfterWrite { value: (own, machines), includes_write, marks } =
        context.read_after_write(call, &committed, query).await?;
    let mut own = own.ok_or_else(|| {
        let text = format!(
            "the profile is set, and the name is {name}; this machine is too far behind to show \
             the rest"
        );
        errors::visible_later(&text, call.request_id, Peers::NAME)
    })?;

    if !includes_write {
        apply_change(&mut own.row, name, &change);
    }
    let profile = own.profile(&machines).ok_or_else(|| errors::unexpected_reply(call.tool))?;
    marks.stamp(&SetProfileOutput { profile })
}

/// Applies a profile change to this node's stale copy of a conversation.
fn apply_change(row: &mut CallerRow, named: &str, change: &ConversationCommand) {
    let ConversationCommand::SetProfile { note, title, .. } = change else { return };
    named.clone_into(&mut row.name);
    if let Some(note) = note {
        row.note.clone_from(note);
    }
    if let Some(title) = title {
        row.own_title = Some(title.clone()).filter(|title| !title.is_empty());
    }
    if row.status == command::Status::Offline {
        row.status = command::Status::Working;
    }
}

/// `listen`: sets the flag on which hooks act.
pub(crate) async fn listen(context: &Context, call: &Call<'_>, input: ListenInput) -> ToolResult {
    clients::check_can_listen(&require_peer(call)?.id)?;
    let command = ConversationCommand::Listen { on: input.on };
    let committed = context.propose(call, Command::Conversation(command)).await?;
    write_marks(&committed).stamp(&ListenOutput { listening: input.on })
}

/// Returns the caller, or an error if it is not a peer.
pub(crate) fn require_peer<'a>(call: &'a Call<'_>) -> Result<&'a Caller, ApiError> {
    if matches!(call.caller, CallerState::LostSession(_)) {
        return call.require_caller();
    }
    let is_peer =
        |caller: &&Caller| caller.client != Client::Instance || call.is_from_instance_peer;
    call.known_caller().filter(is_peer).ok_or_else(|| {
        let text = format!(
            "This call names no agent session and no client, and {} needs one. Add ?instance=NAME \
             to the URL of /mcp, or instanceId to a call of the HTTP API. People can run `nexus \
             send`, and `nexus peers` to see who is online",
            call.tool
        );
        ApiError::new(ErrorCode::Unidentified, text)
    })
}

/// Returns the value of [`Profile::address`], which [`profile`] leaves out.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn address(state: &dyn Read, row: &CallerRow) -> Result<Option<String>, Fault> {
    let shown = conversations::shown_address(state, row)?;
    Ok((shown != row.name).then_some(shown))
}

/// Returns the rows of [`conversations::peers`], each with its [`address`].
///
/// An address takes many reads, so it is looked up only where it can differ from the name: for the
/// agent of a task, and for namesakes on several machines.
pub(crate) fn addressed_peers(
    state: &dyn Read,
    offline_since: Option<u64>,
) -> Result<Vec<(Option<String>, CallerRow)>, Fault> {
    let rows = conversations::peers(state, offline_since, usize::MAX)?;
    let may_lack_namesakes = rows.len() >= limits::CONVERSATIONS_LIST_MAX;
    let mut homes = BTreeMap::<String, BTreeSet<NodeId>>::new();
    for row in rows.iter().filter(|row| row.status != command::Status::Offline) {
        homes.entry(stem(&row.name).to_owned()).or_default().insert(row.home);
    }
    let addressed = rows.into_iter().map(|row| {
        let may_differ = may_lack_namesakes
            || conversations::workspace_task(&row).is_some()
            || homes.get(stem(&row.name)).is_some_and(|homes| homes.len() > 1);
        Ok((if may_differ { address(state, &row)? } else { None }, row))
    });
    addressed.collect()
}

/// Returns a prefix that all namesakes share: `codex@shop` for `codex@shop#2`.
fn stem(name: &str) -> &str {
    name.split('#').next().unwrap_or(name)
}

/// Returns the profile of a peer; `None` for an instance that is not one.
pub fn profile(row: &CallerRow, machines: &Machines) -> Option<Profile> {
    if !row.is_peer() {
        return None;
    }
    // The id of an instance may be any word, such as `claude`.
    let client = if row.client == Client::Instance { Program::Other } else { Program::of(&row.id) };
    let status = machines.status(row);
    // A person's activity is unknown.
    let is_unknown = client == Program::Person && status == Status::Working;
    Some(Profile {
        id: row.id.clone(),
        name: row.name.clone(),
        address: None,
        title: row.shown_title().to_owned(),
        client,
        node: machines.name(row.home),
        cwd: row.cwd.clone(),
        note: row.note.clone(),
        status: if is_unknown { Status::Idle } else { status },
        last_active_at: time::text(row.last_active_at),
        unread: None,
        listening: None,
    })
}

#[cfg(test)]
mod tests {
    use nexus_domain::NodeId;
    use std::collections::BTreeMap;

    use super::*;
    use nexus_domain::command::presence::NodeState;

    fn known() -> CallerRow {
        CallerRow {
            id: "codex:a".into(),
            client: Client::Codex,
            name: "codex@app".into(),
            title: "from the client".into(),
            own_title: Some("own".into()),
            note: "before".into(),
            cwd: "/app".into(),
            status: command::Status::Offline,
            home: NodeId(2),
            incarnation: 1,
            registered_at: 0,
            last_active_at: 1_000,
            last_active_tick: 0,
            listens: true,
            first_home: None,
            alias_of: None,
            first_session: None,
        }
    }

    fn change(note: Option<&str>, title: Option<&str>) -> ConversationCommand {
        let note = note.map(str::to_owned);
        let title = title.map(str::to_owned);
        ConversationCommand::SetProfile { name: None, note, title }
    }

    #[test]
    fn unapplied_profile_change_is_merged_locally() {
        let states = BTreeMap::from([(NodeId(2), NodeState::Up)]);
        let machines = Machines::new(BTreeMap::from([(NodeId(2), "desk".into())]), states);
        let mut own = OwnConversation { row: known(), unread: 3 };
        apply_change(&mut own.row, "codex@app#2", &change(Some("after"), Some("")));
        let shown = serde_json::to_value(own.profile(&machines).unwrap()).unwrap();
        let expected = serde_json::json!({
            "id": "codex:a", "name": "codex@app#2", "title": "from the client", "client": "codex",
            "node": "desk", "cwd": "/app", "note": "after", "status": "working",
            "lastActiveAt": "1970-01-01T00:00:01.000Z", "unread": 3, "listening": true,
        });
        assert_eq!(shown, expected);
        apply_change(&mut own.row, "codex@app#2", &change(None, Some("new")));
        assert_eq!((own.row.shown_title(), own.row.note.as_str()), ("new", "after"));
    }

    #[test]
    fn conversation_status_follows_its_machine() {
        use command::Status as Own;
        for (own, state, shown) in [
            (Own::Working, NodeState::Up, Status::Working),
            (Own::Listening, NodeState::Up, Status::Listening),
            (Own::Idle, NodeState::Asleep, Status::Asleep),
            (Own::Offline, NodeState::Asleep, Status::Offline),
            (Own::Working, NodeState::Down, Status::Offline),
            (Own::Offline, NodeState::Up, Status::Offline),
        ] {
            let states = BTreeMap::from([(NodeId(2), state)]);
            let machines = Machines::new(BTreeMap::new(), states);
            let row = CallerRow { status: own, ..known() };
            assert_eq!(machines.status(&row), shown, "{own:?} on one that is {state:?}");
            assert_eq!(machines.name(NodeId(2)), "node 2");
        }
    }

    #[test]
    fn peer_list_is_truncated_and_flagged() {
        let machines = Machines::default();
        let row = CallerRow { cwd: "x".repeat(4_000), ..known() };
        let mut list = PeerList::new(5);
        let mut added = 0;
        while list.add(profile(&row, &machines).unwrap()) {
            added += 1;
            assert!(added < 1_000 && !list.more);
        }
        assert!(list.more && list.peers.len() == added);
        let whole = serde_json::to_vec(&list.peers).unwrap().len();
        assert!((900_000..1_200_000).contains(&whole), "{whole}");
        assert!(PeerList::new(limits::CONVERSATIONS_LIST_MAX).more);
    }
}
