//! A cluster with two owners and a temporary machine, which records its log.

use nexus_domain::command::board::{Evidence, Move, Plan};
use nexus_domain::command::consent::{Answer, ConsentCommand, Subject};
use nexus_domain::command::landing::Follow;
use nexus_domain::command::repos::{AddRepo, RepoSettings, Report, Stored};
use nexus_domain::command::tokens::TokenSpec;
use nexus_domain::command::{
    BoardCommand, Client, ClusterCommand, Command, ConversationCommand, RepoCommand, Reuse, Role,
    SystemCommand, TokenCommand,
};
use nexus_domain::{
    Actor, Answered, CommitId, Entry, MemoryStore, NodeId, Proposal, Rejection, Reply, RepoId,
    RequestId, Stamp, TaskId, consent, tasks, testing,
};

use super::base;

/// A machine and a caller on it; an empty name is the node.
pub(crate) type Sender = (NodeId, &'static str);

pub(crate) const ALPHA: Sender = (NodeId(1), "");
pub(crate) const BETA: Sender = (NodeId(6), "");
pub(crate) const TEMPORARY: Sender = (NodeId(9), "");
pub(crate) const ANNA: Sender = (ALPHA.0, "person:anna");
pub(crate) const BEN: Sender = (BETA.0, "person:ben");
pub(crate) const GUEST: Sender = (TEMPORARY.0, "person:guest");
pub(crate) const WORKER: Sender = (ALPHA.0, "claude:worker");
pub(crate) const TOKEN: Sender = (ALPHA.0, "claude:z~token.box");

/// The state, and the entries that have led to it.
#[derive(Clone, Default)]
pub(crate) struct Owners {
    pub(crate) store: MemoryStore,
    pub(crate) entries: Vec<Entry>,
    skipped_millis: u64,
}

impl Owners {
    /// Founds the cluster, and registers the callers above.
    pub(crate) fn start() -> Self {
        let mut owners = Self::default();
        for (caller, command) in base::founding().into_iter() {
            owners.run((ALPHA.0, caller), command);
        }
        let id = "abcdef".into();
        let secret_hash = vec![7; 32];
        let ttl = 3_600_000;
        let invite = ClusterCommand::Invite { id, secret_hash, role: Role::Auto, ttl };
        owners.run(ALPHA, Command::Cluster(invite));
        owners.admit(BETA, "abcdef", "beta", 2);
        let id = "ghijkl".into();
        let secret_hash = vec![8; 32];
        let reuse = Reuse { absence_ticks_max: ttl, uses_max: None };
        let invite = ClusterCommand::InviteReusable { id, secret_hash, ttl, reuse };
        owners.run(ALPHA, Command::Cluster(invite));
        owners.admit(TEMPORARY, "ghijkl", "runner", 3);
        owners.run(ALPHA, Command::Token(TokenCommand::Create(token("box", "e"))));
        for caller in [BEN, GUEST, WORKER, TOKEN] {
            owners.register(caller);
        }
        owners
    }

    /// Lets time pass before the next entry, without firing timers.
    pub(crate) fn skip(&mut self, millis: u64) {
        self.skipped_millis += millis;
    }

    /// Admits a machine, and starts its node.
    pub(crate) fn admit(&mut self, node: Sender, invite: &str, name: &str, key: u8) {
        let invite = invite.into();
        let name = name.into();
        let host = format!("machine-{key}");
        let admit = ClusterCommand::Admit { invite, public_key: vec![key; 44], name, host };
        self.run(ALPHA, Command::Cluster(admit));
        let software = "0.16.0".into();
        let started = SystemCommand::Started {
            boot: 1,
            nonce: 7,
            supports: nexus_domain::STATE_VERSION,
            software,
        };
        self.run(node, Command::System(started));
    }

    /// Makes a machine the home of a caller.
    pub(crate) fn register(&mut self, caller: Sender) {
        let client = if caller.1.starts_with("claude:") { Client::Claude } else { Client::Other };
        let register = ConversationCommand::Register { client, cwd: "/z".into(), incarnation: 7 };
        self.run(caller, Command::Conversation(register));
    }

    /// Applies a command, and returns its answer.
    pub(crate) fn send(&mut self, sender: Sender, command: Command) -> Result<Reply, Rejection> {
        let (node, caller) = sender;
        let index = self.entries.last().map_or(2, |last| last.index + 1);
        let proposal = Proposal {
            version: nexus_domain::STATE_VERSION,
            request: RequestId::Node { node, boot: 1, counter: index },
            actor: if caller.is_empty() { Actor::Node } else { Actor::Caller(caller.into()) },
            answered: Answered { boot: 1, below: index - 1 },
            not_after: u64::MAX,
            command,
        };
        let tick = index * 10 + self.skipped_millis;
        let stamp = Stamp { tick, at: 1_700_000_000_000 + tick, node };
        let entry = Entry { index, stamp, proposal };
        let answers = testing::apply_batch(&mut self.store, std::slice::from_ref(&entry));
        self.entries.push(entry);
        answers.unwrap().remove(0)
    }

    /// Applies a command that must succeed.
    #[track_caller]
    pub(crate) fn run(&mut self, sender: Sender, command: Command) -> Reply {
        self.send(sender, command).unwrap()
    }

    /// Applies a command that must be refused with these words.
    #[track_caller]
    pub(crate) fn refuse(&mut self, sender: Sender, command: Command, words: &str) {
        let refusal = self.send(sender, command).unwrap_err().to_string();
        assert!(refusal.contains(words), "{refusal}");
    }

    /// Returns a report for a task's current epoch.
    pub(crate) fn report(&self, task: TaskId, report: Report) -> Command {
        let epoch = tasks::task(&self.store, task).unwrap().unwrap().workflow.unwrap().epoch;
        Command::Repo(RepoCommand::Report { task, epoch, tokens: None, millis: None, report })
    }

    /// Returns the announcement of a branch for the result of [`Self::submit`].
    pub(crate) fn publishing(&self, task: TaskId, branch: Option<&str>) -> Command {
        let result = commit("2");
        let branch = branch.map(Into::into);
        self.report(task, Report::Publishing { task, result, branch })
    }

    /// If a task lacks the consent of [`ALPHA`], has its author `by` assign it to an agent there,
    /// and answers the request.
    pub(crate) fn agree_to(&mut self, task: TaskId, by: Sender, (_, agent): Sender) {
        let subject = Subject::Task(task);
        if consent::missing(&self.store, ALPHA.0, &subject).unwrap().is_empty() {
            return;
        }
        self.run(by, step(task, Move::Assign { owner: Some(agent.into()), tokens_max: None }));

        let requests = consent::requests(&self.store, ALPHA.0).unwrap();
        let revision = requests.iter().find(|it| it.subject == subject).unwrap().revision;
        let yes =
            ConsentCommand::Answer { subject, revision, answer: Answer::Once, by: ANNA.1.into() };
        self.run(ALPHA, Command::Consent(yes));
    }

    /// Creates a task in the repository, for which [`WORKER`] then submits a commit.
    pub(crate) fn submit(&mut self, author: Sender, approver: Option<Sender>) -> TaskId {
        let created = self.run(author, plan(approver));
        let Reply::Task { id: task, .. } = created else { panic!("{created:?}") };
        self.agree_to(task, author, WORKER);
        self.run(WORKER, step(task, Move::Claim));
        let base = commit("1");
        let result = stored("2");
        let push = RepoCommand::PushResult { task, from: None, base, result, token: None };
        self.run(ALPHA, Command::Repo(push));
        self.run(WORKER, step(task, Move::Submit(Evidence::default())));
        task
    }
}

pub(crate) fn repo() -> RepoId {
    RepoId("a".repeat(40))
}

pub(crate) fn commit(digit: &str) -> CommitId {
    CommitId(digit.repeat(40))
}

pub(crate) fn stored(digit: &str) -> Stored {
    Stored { commit: commit(digit), copies: vec![ALPHA.0, BETA.0] }
}

pub(crate) fn token(name: &str, digit: &str) -> TokenSpec {
    let name = name.into();
    let hash = digit.repeat(64);
    TokenSpec { name, hash, ..TokenSpec::default() }
}

/// Returns a request to hold the repository, without agents.
pub(crate) fn holding() -> AddRepo {
    AddRepo {
        repo: repo(),
        name: "shop".into(),
        folder: "/shop".into(),
        branch: "main".into(),
        head: commit("1"),
        agent: "codex".into(),
        ..AddRepo::default()
    }
}

pub(crate) fn add(add: AddRepo) -> Command {
    Command::Repo(RepoCommand::Add(Box::new(add)))
}

pub(crate) fn configure(settings: RepoSettings) -> Command {
    add(AddRepo { settings: Some(settings), ..holding() })
}

pub(crate) fn push(from: &str, to: &str) -> Command {
    let repo = repo();
    let branch = "main".into();
    let from = Some(commit(from));
    let to = stored(to);
    let follow = Follow { repo, branch, from, to, ..Follow::default() };
    Command::Repo(RepoCommand::Follow(Box::new(follow)))
}

pub(crate) fn push_through_origin(from: &str, to: &str) -> Command {
    let origin_tip = Some(commit(to));
    let pushed = Some(commit(to));
    let repo = repo();
    let branch = "main".into();
    let from = Some(commit(from));
    let to = stored(to);
    let follow = Follow { repo, branch, from, to, origin_tip, pushed, ..Follow::default() };
    Command::Repo(RepoCommand::Follow(Box::new(follow)))
}

pub(crate) fn plan(approver: Option<Sender>) -> Command {
    let criteria = vec!["it sums".into()];
    let project = "shop".into();
    let approver = approver.map(|(_, id)| id.into());
    let plan = Plan { title: "Cart".into(), criteria, project, approver, ..Plan::default() };
    Command::Board(BoardCommand::Create(Box::new(plan)))
}

pub(crate) fn step(task: TaskId, what: Move) -> Command {
    Command::Board(BoardCommand::Move {
        task,
        epoch: None,
        text: "it was checked".into(),
        what,
        revision: None,
    })
}
