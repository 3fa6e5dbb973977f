//! The state versions. Other code asks for a [`super::Rule`] instead of naming one.

/// The state version of a cluster that was never upgraded.
pub const FIRST_VERSION: u32 = 1;

/// The state version that guards against lost updates. A change can name the content that it
/// expects to replace, and is told whose text it replaced; a file is not replaced by one of another
/// name; readers are told of pruned messages; a message without a meeting goes to one that its
/// sender has joined; a task has a title and a text; a conversation can run in a client without
/// hooks, and a new run of one is recorded before its first call.
pub const VERSION_REVISIONS: u32 = 2;

/// The state version that records the signers, and can replace the authority.
pub const VERSION_SIGNERS: u32 = 3;

/// The state version that adds access levels and approvals for a machine's coding agents.
pub const VERSION_AGENTS: u32 = 4;

/// The state version of teams: named rooms, mentions and rate limits, the board, decisions,
/// reminders and principles.
pub const VERSION_TEAMS: u32 = 5;

/// The state version that adds fine-grained permissions for a machine's coding agents, and their
/// scopes.
pub const VERSION_PERMISSIONS: u32 = 6;

/// The state version that adds temporary grants, and grants to a person on one machine. It also
/// rejects Chinese acknowledgements as evidence.
pub const VERSION_TEMPORARY_GRANTS: u32 = 7;

/// The state version in which a project file is replaced only under its original name, unless the
/// upload has a precondition.
pub const VERSION_ASSET_NAMES: u32 = 8;

/// The state version that adds replicated repositories, the merge queue, editing tasks, and
/// reworded notifications.
pub const VERSION_REPOSITORIES: u32 = 9;

/// The state version that adds notification targets, task events in the activity log, and checks
/// of submitted commits before their review.
pub const VERSION_NOTIFICATIONS: u32 = 10;

/// The state version that adds agent tokens, reusable invites, containers for tasks, profiles,
/// broadcasts and retention settings.
pub const VERSION_CONTAINERS: u32 = 11;

/// The state version that indexes meetings by member, and instances apart from conversations.
pub const VERSION_CALLER_INDEXES: u32 = 12;

/// The state version in which a submission can be a question and have warnings, and a prompt to a
/// task's session resumes the task.
pub const VERSION_OUTCOMES: u32 = 13;

/// The state version in which meetings have invitees and limits, and agents are named after their
/// task or machine.
pub const VERSION_INVITATIONS: u32 = 14;

/// The state version in which tasks land as changes and in batches, origin decides what has landed,
/// and pull requests are followed.
pub const VERSION_CHANGES: u32 = 15;

/// The state version in which a machine's owner consents to the code of other machines, temporary
/// machines and tokens have fewer permissions, and approvals and settings are audited.
pub const VERSION_CONSENT: u32 = 16;

/// The state version in which to-dos can be started, and tasks have priorities, keys, plans and
/// schedules.
pub const VERSION_PLANS: u32 = 17;

/// The state version in which the history records questions, replies and pauses, problems have
/// causes, a schedule's tasks take turns, and subtasks build on the dependencies of their plan.
pub const VERSION_HISTORY: u32 = 18;

/// The state version in which a person's edits and prompts also resume the task of an offer.
pub const VERSION_OFFER_FOLLOW_UPS: u32 = 19;

/// The state version in which people own machines, erasing needs its owner's trust, and a
/// repository records its origin.
pub const VERSION_OWNERS: u32 = 20;

/// The state version that knows who waits for whose answer, and decides no draft past a person's
/// message.
pub const VERSION_QUESTIONS: u32 = 21;

/// The state version in which pull requests have a status and get replies, and a target branch can
/// be renamed.
pub const VERSION_REVIEWS: u32 = 22;

/// The state version in which workers have labels, and a machine can take the vote along.
pub const VERSION_LABELS: u32 = 23;

/// The state version in which a scheduled run with nothing to do needs no review, and the comments
/// of a review can be edited until they are sent.
pub const VERSION_IDLE_RUNS: u32 = 24;

/// The state version in which a trip has a duration, a machine can be chosen to be always on, and
/// a person's own machines have one owner from the start.
pub const VERSION_VOTES: u32 = 25;

/// The state version in which instances are peers, a session can replace another, and direct
/// messages follow the rules of rooms for questions and loops.
pub const VERSION_PEERS: u32 = 26;

/// The state version in which a person can pause all their work.
pub const VERSION_PAUSES: u32 = 27;

/// The state version in which the merge of a pull request always finishes its task, and a pull
/// request names the checks for which it waits.
pub const VERSION_MERGES: u32 = 28;

/// The newest state version that this binary supports.
pub const SUPPORTED: u32 = VERSION_MERGES;
