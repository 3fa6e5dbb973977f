//! The permissions of temporary machines, tokens and approvers, and their audit log.

use std::collections::BTreeSet;

use nexus_domain::command::board::{Edit, Move};
use nexus_domain::command::bus::BusAction;
use nexus_domain::command::consent::Subject;
use nexus_domain::command::landing::Change;
use nexus_domain::command::repos::{
    AddRepo, Approver, Container, ContainerChoice, LandMode, NetworkAccess, RepoSettings,
};
use nexus_domain::command::{
    BoardCommand, BusCommand, ClusterCommand, Command, Origin, ProjectCommand, RepoCommand,
};
use nexus_domain::limits::audit::REFUSALS_PER_MACHINE_MAX;
use nexus_domain::tasks::{self, Action, StepKind, Workflow};
use nexus_domain::{TaskId, audit, consent, digest, repos};

use crate::logs;
use crate::logs::owners::{
    ALPHA, ANNA, BEN, BETA, GUEST, Owners, Sender, TEMPORARY, TOKEN, add, commit, configure,
    holding, plan, push, push_through_origin, repo, step, stored,
};

const AUTHOR: Sender = (ALPHA.0, "claude:author");
const REVIEWER: Sender = (ALPHA.0, "claude:reviewer");

/// Sends every command of the golden logs, which have all commands, to a fresh cluster. Returns the
/// names of those that reached their family, and of those that were refused and audited.
fn walk(caller: Sender, node: Option<Sender>) -> [BTreeSet<String>; 2] {
    let start = Owners::start();
    let mut found = [BTreeSet::new(), BTreeSet::new()];
    for entry in logs::all().into_iter().flat_map(|(_, log)| log) {
        let command = entry.proposal.command;
        let mut owners = start.clone();
        let sender = match (command.origin(), node) {
            (Origin::Caller, _) => caller,
            (Origin::Member, Some(node)) => node,
            (Origin::Member | Origin::Leader, _) => {
                owners.send(caller, command).unwrap_err();
                continue;
            }
        };
        let name = if let Command::Board(BoardCommand::Move { what, .. }) = &command {
            format!("{:?}", Action::from(what))
        } else {
            command.kind().to_owned()
        };
        let answer = owners.send(sender, command);
        let is_refused = audit::entries(&owners.store).unwrap().iter().any(|it| it.is_refused);
        let content = |owners: &Owners| digest::read(&owners.store).unwrap().content;
        assert!(!is_refused || (answer.is_err() && content(&owners) == content(&start)), "{name}");
        let [allowed, refused] = &mut found;
        let names = if is_refused { refused } else { allowed };
        names.insert(name);
    }
    found
}

fn names(text: &str) -> BTreeSet<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

fn work(owners: &Owners, task: TaskId) -> Workflow {
    tasks::task(&owners.store, task).unwrap().unwrap().workflow.unwrap()
}

fn last_audited(owners: &Owners) -> String {
    let last = audit::entries(&owners.store).unwrap().pop().unwrap();
    let outcome = if last.is_refused { "refused" } else { "done" };
    format!("{}@{} {} {}: {outcome}", last.by, last.machine, last.action, last.subject)
}

fn approved_by((node, person): Sender) -> Command {
    let approvers = Some(vec![Approver { person: person.into(), node: Some(node) }]);
    configure(RepoSettings { approvers, ..RepoSettings::default() })
}

#[test]
fn permanent_machine_may_send_every_command() {
    let [_, refused] = walk(BEN, Some(BETA));
    assert_eq!(refused, names(""));
}

#[test]
fn temporary_machine_is_refused_exactly_these_commands() {
    let [_, refused] = walk(GUEST, Some(TEMPORARY));
    // The logs add a schedule and a repository that is new here, and remove other machines.
    let expected = "Accept Confirm repo_add remove board_create board_schedule board_confirm_plan
        invite invite_reusable withdraw set_timing hold_key replace_authority
        chat_prune chat_clear set_quota retention_set retention_clean_up token_create token_revoke
        mail_delete
        notification_add notification_remove notification_seen notification_visit notification_seal
        room_gates decision_settle principle_pin principle_retire
        profile_add profile_set profile_remove profile_set_reviewer
        repo_move_head repo_follow repo_set_origin repo_drop_rescued repo_pull_request
        repo_revert repo_purge repo_choose_origin repo_rename_target remove_lost set_owner
        end_trip board_edit_comment begin_trip set_always_on share_owner
        pause_work resume_work";
    assert_eq!(refused, names(expected));
}

#[test]
fn token_is_allowed_exactly_these_commands() {
    let [allowed, _] = walk(TOKEN, None);
    // `room_enter` is missing because no room is open.
    let expected = "Claim Renew Release Submit Promise Decline Cancel
        register set_profile listen appear chat_send chat_take
        mail_send mail_reply mail_take mail_broadcast decision_vote
        meeting_join meeting_leave meeting_post meeting_draft meeting_stance
        task_create task_update task_cancel board_create";
    assert_eq!(allowed, names(expected));
}

#[test]
fn temporary_machine_adds_a_known_repository_but_changes_no_setting() {
    let mut owners = Owners::start();
    let closed = Container { network: NetworkAccess::None, ..Container::default() };
    let with = |choice| add(AddRepo { container: Some(choice), ..holding() });
    owners.run(ANNA, with(ContainerChoice::Set(closed.clone())));
    owners.run(GUEST, with(ContainerChoice::Set(closed)));
    for command in [
        configure(RepoSettings { setup: Some("touch ran".into()), ..RepoSettings::default() }),
        configure(RepoSettings { check: Some(String::new()), ..RepoSettings::default() }),
        configure(RepoSettings { land: LandMode::Push, ..RepoSettings::default() }),
        with(ContainerChoice::Set(Container::default())),
        with(ContainerChoice::Remove),
    ] {
        owners.refuse(GUEST, command, "cannot change the settings");
        assert_eq!(last_audited(&owners), "guest@runner settings shop: refused");
    }
    owners.refuse(TEMPORARY, push("1", "3"), "cannot push");
    assert_eq!(last_audited(&owners), "@runner push shop: refused");
    owners.run(GUEST, Command::Repo(RepoCommand::Remove { repo: repo() }));
    owners.run(TEMPORARY, Command::Cluster(ClusterCommand::Remove { node: TEMPORARY.0 }));
    assert!(audit::entries(&owners.store).unwrap().iter().any(|it| it.machine == "runner"));
}

#[test]
fn temporary_machine_cannot_approve_or_confirm_indirectly() {
    let mut owners = Owners::start();
    owners.run(ANNA, add(holding()));
    owners.register(AUTHOR);
    owners.refuse(GUEST, plan(Some(AUTHOR)), "cannot make an agent the approver");
    let own = owners.submit(GUEST, None);
    assert_eq!(work(&owners, own).reviewer, None);
    let task = owners.submit(AUTHOR, None);
    let assign = Move::Assign { owner: None, tokens_max: None };
    owners.refuse(GUEST, step(task, assign), "cannot reassign an unconfirmed task");
    let action = BusAction::Move { task, epoch: None, text: String::new(), what: Move::Accept };
    let by_bus = Command::Bus(BusCommand::Send { id: "1".into(), hash: 1, action });
    owners.refuse(GUEST, by_bus, "cannot approve");
    let as_owner = (TEMPORARY.0, ANNA.1);
    owners.register(as_owner);
    owners.refuse(as_owner, step(task, Move::Accept), "cannot approve");
    assert_eq!(last_audited(&owners), "anna@runner approve task 2: refused");
}

#[test]
fn temporary_machine_changes_only_its_own_tasks() {
    let mut owners = Owners::start();
    owners.run(ANNA, add(holding()));
    owners.run(ANNA, plan(None));
    owners.run(GUEST, plan(None));
    let changes = |task| {
        let edit = Edit { title: Some("Basket".into()), ..Edit::default() };
        let edit = Command::Board(BoardCommand::Edit {
            task,
            epoch: None,
            edit: Box::new(edit),
            revision: None,
        });
        [edit, step(task, Move::Cancel)]
    };
    let as_author = (TEMPORARY.0, ANNA.1);
    owners.register(as_author);
    for command in changes(TaskId(1)) {
        owners.refuse(as_author, command, "another machine's task");
    }
    for command in changes(TaskId(2)) {
        owners.run(GUEST, command);
    }
}

#[test]
fn direct_push_through_origin_is_audited() {
    let mut owners = Owners::start();
    owners.run(BEN, configure(RepoSettings { land: LandMode::Push, ..RepoSettings::default() }));
    owners.run(BETA, push_through_origin("1", "3"));
    assert_eq!(last_audited(&owners), "@beta push shop: done");
}

#[test]
fn temporary_worker_merges_only_if_origin_is_not_involved() {
    for (land, (merger, _)) in
        [(LandMode::Merge, TEMPORARY), (LandMode::Push, ALPHA), (LandMode::PullRequest, ALPHA)]
    {
        let mut owners = Owners::start();
        owners.run(ANNA, configure(RepoSettings { land, ..RepoSettings::default() }));
        owners.run(GUEST, add(AddRepo { max_agents: 1, ..holding() }));
        let task = owners.submit(ANNA, None);
        owners.run(ANNA, step(task, Move::Accept));
        assert_eq!(work(&owners, task).code.unwrap().merger, Some(merger), "{land:?}");
        assert_eq!(repos::origin_followers(&owners.store, &repo()).unwrap(), [ALPHA.0]);
    }
}

#[test]
fn queue_with_only_temporary_workers_asks_for_a_permanent_machine() {
    let mut owners = Owners::start();
    owners.run(ANNA, configure(RepoSettings { land: LandMode::Push, ..RepoSettings::default() }));
    owners.run(GUEST, add(AddRepo { max_agents: 1, ..holding() }));
    let task = owners.submit(ANNA, None);
    owners.run(ANNA, Command::Repo(RepoCommand::Remove { repo: repo() }));
    owners.run(ANNA, step(task, Move::Accept));
    let alerts = repos::alerts(&owners.store).unwrap();
    assert!(alerts.iter().any(|it| it.text.ends_with("on a permanent machine")), "{alerts:?}");
}

#[test]
fn agent_approves_a_change_only_if_a_person_chose_it() {
    let mut owners = Owners::start();
    owners.run(ANNA, configure(RepoSettings { land: LandMode::Push, ..RepoSettings::default() }));
    owners.register(AUTHOR);
    owners.register(REVIEWER);
    for approver in [None, Some(AUTHOR), Some(REVIEWER)] {
        let task = owners.submit(AUTHOR, approver);
        assert_eq!(work(&owners, task).reviewer, None, "every person is asked");
        owners.refuse(approver.unwrap_or(AUTHOR), step(task, Move::Accept), "only a person");
        owners.run(ANNA, step(task, Move::Accept));
    }
    let task = owners.submit(ANNA, Some(REVIEWER));
    owners.run(REVIEWER, step(task, Move::Accept));
}

#[test]
fn approval_by_own_agent_is_no_consent_to_push_a_colleagues_task() {
    let mut owners = Owners::start();
    owners.run(ANNA, configure(RepoSettings { land: LandMode::Push, ..RepoSettings::default() }));
    owners.register(REVIEWER);
    for (author, expected) in [(ANNA, vec![]), (BEN, vec![BETA.0])] {
        let task = owners.submit(author, Some(REVIEWER));
        owners.run(REVIEWER, step(task, Move::Accept));
        let missing = consent::missing(&owners.store, ALPHA.0, &Subject::Push(task));
        assert_eq!(missing.unwrap(), expected);
    }
}

#[test]
fn only_listed_approvers_approve_revert_and_push() {
    let mut owners = Owners::start();
    owners.run(ANNA, approved_by(BEN));
    owners.run(BEN, add(holding()));
    let task = owners.submit(ANNA, None);
    assert_eq!(work(&owners, task).reviewer, None);
    for other in [ANNA, (ALPHA.0, BEN.1), (BETA.0, "person:carl")] {
        owners.register(other);
        owners.refuse(other, step(task, Move::Accept), "ask ben@beta");
    }
    let base = commit("2");
    let result = stored("3");
    let change = Change::default();
    let revert = Command::Repo(RepoCommand::Revert { task, base, result, change });
    owners.refuse(ANNA, revert, "ask ben@beta");
    owners.refuse(ALPHA, push("1", "3"), "ask ben@beta");

    owners.register(BEN);
    owners.run(BEN, step(task, Move::Accept));
    assert_eq!(last_audited(&owners), "ben@beta approve task 1: done");
    let approved = work(&owners, task).code.unwrap().approved.unwrap();
    assert_eq!((approved.node, approved.machine.as_deref()), (Some(BETA.0), Some("beta")));
    let found =
        tasks::steps(&owners.store, task).flatten().find(|it| it.kind == StepKind::Accepted);
    assert_eq!(found.unwrap().machine.as_deref(), Some("beta"));
    owners.run(BETA, push("1", "3"));
    assert_eq!(last_audited(&owners), "@beta push shop: done");
}

#[test]
fn only_a_listed_machine_changes_the_approvers_unless_all_have_left() {
    let mut owners = Owners::start();
    owners.refuse(ANNA, approved_by(GUEST), "permanent machines");
    owners.refuse(ANNA, approved_by(AUTHOR), "must be people");
    owners.run(ANNA, approved_by(BEN));
    owners.refuse(ANNA, approved_by(ANNA), "change its approvers");
    owners.refuse(ANNA, configure(RepoSettings::default()), "change its approvers");
    let task = owners.submit(ANNA, None);
    owners.run(ALPHA, Command::Cluster(ClusterCommand::RemoveLost { node: BETA.0 }));
    owners.refuse(ANNA, step(task, Move::Accept), "their machines have left");
    owners.run(ANNA, approved_by(ANNA));
    owners.run(ANNA, step(task, Move::Accept));
}

#[test]
fn refusals_are_deduplicated_and_bounded_per_machine() {
    let mut owners = Owners::start();
    let count = |owners: &Owners| audit::entries(&owners.store).unwrap().len();
    let quota = |bytes| Command::Project(ProjectCommand::SetQuota { bytes });
    owners.refuse(TOKEN, plan(Some(ANNA)), "an agent token cannot choose");
    let before = count(&owners);
    for _ in 0..3 {
        owners.refuse(TEMPORARY, quota(1), "cannot change the quota");
    }
    assert_eq!(count(&owners), before + 1);
    for bytes in 0..600 {
        owners.refuse(TEMPORARY, quota(bytes), "cannot change the quota");
    }
    assert_eq!(count(&owners), before + REFUSALS_PER_MACHINE_MAX);
}
