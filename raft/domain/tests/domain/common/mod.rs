//! Generators of arbitrary commands and entries, including those that no honest program would make.

mod agents;
mod consent;
mod meetings;
mod notifications;
mod profiles;
mod projects;
mod repos;
pub(crate) mod team;
mod tokens;
mod work;

use nexus_domain::command::PauseCommand;
use nexus_domain::command::retention::{Periods, RetentionCommand};
use nexus_domain::command::{
    Category, Change, ChatCommand, Client, ClusterCommand, Command, ConversationCommand, DueKind,
    Reuse, Role, Room, Status, SystemCommand, Timing,
};
use nexus_domain::{Actor, Answered, Entry, NodeId, Proposal, RequestId, Stamp};
use proptest::collection::vec;
use proptest::prelude::*;

/// Generates texts: ids that exist, empty ones, zero bytes, long ones.
///
/// Parts and families are boxed: together in one type they would overflow a test's stack in an
/// unoptimised build.
pub(crate) fn text() -> BoxedStrategy<String> {
    prop_oneof![
        3 => "(claude:[0-3]|person:[0-2]|codex:[0-3]|mcp-[0-3]|code[0-3]|node-[0-3]|[0-9]{1,3})",
        2 => any::<String>(),
        1 => Just(String::new()),
        1 => "\\PC{0,400}",
        1 => Just("\0".repeat(300)),
        1 => Just("x".repeat(40_000)),
    ]
    .boxed()
}

/// Generates numbers: small ones, and those at the limits.
pub(crate) fn number() -> BoxedStrategy<u64> {
    prop_oneof![0..5u64, any::<u64>(), Just(u64::MAX), Just(u64::MAX - 1)].boxed()
}

pub(crate) fn bytes() -> BoxedStrategy<Vec<u8>> {
    prop_oneof![vec(any::<u8>(), 0..80), Just(vec![7; 32]), Just(vec![0; 9_000])].boxed()
}

fn system() -> BoxedStrategy<SystemCommand> {
    let kind = prop_oneof![
        Just(DueKind::Invite),
        Just(DueKind::Requests),
        Just(DueKind::Upload),
        Just(DueKind::Sweep),
        Just(DueKind::Reminder),
        Just(DueKind::MeetingCleanup),
        Just(DueKind::Task),
        Just(DueKind::Unread),
        Just(DueKind::Mail),
        Just(DueKind::Watch),
        Just(DueKind::Turns),
        Just(DueKind::Chat),
        Just(DueKind::Closed),
        Just(DueKind::NodeDown),
        Just(DueKind::Approval),
        Just(DueKind::AssignTasks),
        Just(DueKind::Decision),
        Just(DueKind::Alarm),
        Just(DueKind::Failover),
        Just(DueKind::Mention),
        Just(DueKind::Agenda),
        Just(DueKind::Question),
        Just(DueKind::Pause),
    ];
    prop_oneof![
        (number(), number(), any::<u32>(), text()).prop_map(|(boot, nonce, supports, software)| {
            SystemCommand::Started { boot, nonce, supports, software }
        }),
        number().prop_map(|at| SystemCommand::ClockStep { at }),
        (number(), kind, text(), number()).prop_map(|(due, kind, id, generation)| {
            SystemCommand::Fire { due, kind, id, generation }
        }),
    ]
    .boxed()
}

fn cluster() -> BoxedStrategy<ClusterCommand> {
    let role = prop_oneof![Just(Role::Auto), Just(Role::Voter), Just(Role::Learner)];
    let timing = prop_oneof![Just(Timing::Wifi), Just(Timing::Wired), Just(Timing::Relaxed)];
    prop_oneof![
        (text(), bytes(), bytes(), text(), text()).prop_map(
            |(cluster, authority, public_key, name, host)| ClusterCommand::Found {
                cluster,
                authority,
                public_key,
                name,
                host
            }
        ),
        (text(), bytes(), role, number()).prop_map(|(id, secret_hash, role, ttl)| {
            ClusterCommand::Invite { id, secret_hash, role, ttl }
        }),
        (text(), bytes(), number(), number(), any::<Option<u32>>()).prop_map(
            |(id, secret_hash, ttl, absence_ticks_max, uses_max)| {
                let reuse = Reuse { absence_ticks_max, uses_max };
                ClusterCommand::InviteReusable { id, secret_hash, ttl, reuse }
            }
        ),
        number().prop_map(|node| ClusterCommand::Expire { node: NodeId(node) }),
        text().prop_map(|id| ClusterCommand::Withdraw { id }),
        text().prop_map(|id| ClusterCommand::Burn { id }),
        (text(), bytes(), text(), text()).prop_map(|(invite, public_key, name, host)| {
            ClusterCommand::Admit { invite, public_key, name, host }
        }),
        (text(), text(), vec(text(), 0..20)).prop_map(|(name, host, addresses)| {
            ClusterCommand::Describe { name, host, addresses }
        }),
        number().prop_map(|node| ClusterCommand::Remove { node: NodeId(node) }),
        number().prop_map(|node| ClusterCommand::RemoveLost { node: NodeId(node) }),
        Just(ClusterCommand::EndTrip),
        (0..4u8, proptest::option::of(0..4u8), vec((0..4u8, 0..4u8), 0..4)).prop_map(
            |(machine, new_key, copies)| {
                ClusterCommand::UpdateKeys(crate::logs::keys::key_update(machine, new_key, &copies))
            }
        ),
        number().prop_map(|millis| ClusterCommand::BeginTrip { millis }),
        number().prop_map(|node| ClusterCommand::SetAlwaysOn { node: NodeId(node) }),
        text().prop_map(|invite| ClusterCommand::ShareOwner { invite }),
        text().prop_map(|person| ClusterCommand::ClaimOwner { person }),
        (number(), text())
            .prop_map(|(node, person)| ClusterCommand::SetOwner { node: NodeId(node), person }),
        vec(number(), 0..20).prop_map(|voters| ClusterCommand::Voters {
            voters: voters.into_iter().map(NodeId).collect()
        }),
        timing.prop_map(|timing| ClusterCommand::SetTiming { timing }),
        number().prop_map(|node| ClusterCommand::Appoint { node: NodeId(node) }),
        any::<u32>().prop_map(|generation| ClusterCommand::HoldKey { generation }),
        (any::<u32>(), bytes(), bytes()).prop_map(|(generation, authority, link)| {
            ClusterCommand::ReplaceAuthority { generation, authority, link }
        }),
    ]
    .boxed()
}

fn conversation() -> BoxedStrategy<ConversationCommand> {
    let client = prop_oneof![
        Just(Client::Claude),
        Just(Client::Codex),
        Just(Client::Instance),
        Just(Client::Other)
    ];
    let status = prop_oneof![Just(Status::Working), Just(Status::Idle), Just(Status::Offline)];
    let change =
        (text(), status, text()).prop_map(|(id, status, title)| Change { id, status, title });
    let option = || proptest::option::of(text());
    prop_oneof![
        (client, text(), number()).prop_map(|(client, cwd, incarnation)| {
            ConversationCommand::Register { client, cwd, incarnation }
        }),
        vec(change, 0..260).prop_map(|changes| ConversationCommand::Transition { changes }),
        (option(), option(), option()).prop_map(|(name, note, title)| {
            ConversationCommand::SetProfile { name, note, title }
        }),
        text().prop_map(|name| ConversationCommand::Appear { name }),
        (text(), text())
            .prop_map(|(previous, successor)| ConversationCommand::Replace { previous, successor }),
        any::<bool>().prop_map(|is_set| ConversationCommand::SetTurnLimit { is_set }),
        work::presence(),
    ]
    .boxed()
}

fn chat() -> BoxedStrategy<ChatCommand> {
    let category = prop_oneof![Just(Category::None), Just(Category::MeetingStart)];
    let room = || prop_oneof![Just(Room::Global), text().prop_map(Room::Meeting)];
    prop_oneof![
        (room(), text(), category).prop_map(|(room, text, category)| ChatCommand::Send {
            room,
            text,
            category
        }),
        (room(), any::<u32>()).prop_map(|(room, limit)| ChatCommand::Take {
            room,
            limit,
            confirmation: None
        }),
        number().prop_map(|count| ChatCommand::Prune { count }),
        Just(ChatCommand::Clear),
    ]
    .boxed()
}

/// Generates any command.
pub(crate) fn command() -> BoxedStrategy<Command> {
    prop_oneof![
        system().prop_map(Command::System),
        cluster().prop_map(Command::Cluster),
        conversation().prop_map(Command::Conversation),
        chat().prop_map(Command::Chat),
        projects::project().prop_map(Command::Project),
        projects::document().prop_map(Command::Document),
        meetings::meeting().prop_map(Command::Meeting),
        work::task().prop_map(Command::Task),
        work::mail().prop_map(Command::Mail),
        projects::revise().prop_map(Command::Revise),
        agents::agents().prop_map(Command::Agents),
        retention().prop_map(Command::Retention),
        prop_oneof![Just(PauseCommand::Pause), Just(PauseCommand::Resume)].prop_map(Command::Pause),
        team::command(),
    ]
    .boxed()
}

fn retention() -> impl Strategy<Value = RetentionCommand> {
    let periods = (0..100_u32, any::<[u32; 4]>()).prop_map(|(days, others)| {
        let [meeting_days, room_days, vote_days, revision_days] = others;
        Periods { days, meeting_days, room_days, vote_days, revision_days }
    });
    prop_oneof![periods.prop_map(RetentionCommand::Set), Just(RetentionCommand::CleanUp)]
}

/// Generates any proposal.
pub(crate) fn proposal() -> impl Strategy<Value = Proposal> {
    let request = prop_oneof![
        (1..4u64, number(), number()).prop_map(|(node, boot, counter)| {
            RequestId::Node { node: NodeId(node), boot, counter }
        }),
        text().prop_map(RequestId::Client),
    ];
    let actor = prop_oneof![Just(Actor::Node), text().prop_map(Actor::Caller)];
    let answered = (number(), number()).prop_map(|(boot, below)| Answered { boot, below });
    (0..2u32, request, actor, answered, number(), command()).prop_map(
        |(version, request, actor, answered, not_after, command)| Proposal {
            version,
            request,
            actor,
            answered,
            not_after,
            command,
        },
    )
}

/// Generates any entry.
pub(crate) fn entry() -> impl Strategy<Value = Entry> {
    let stamp = (number(), number(), 0..5u64);
    (number(), stamp, proposal()).prop_map(|(index, (tick, at, node), proposal)| Entry {
        index,
        stamp: Stamp { tick, at, node: NodeId(node) },
        proposal,
    })
}
