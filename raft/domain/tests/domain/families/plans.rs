//! Plans: proposals, their confirmation, the shared budget, cancellation and the combined answer.

use nexus_domain::command::board::{
    Comment, Edit, Evidence, Move, Observation, Placement, Plan, Subtask,
};
use nexus_domain::command::landing::ChangePlan;
use nexus_domain::command::presence::{NodeChange, NodeState};
use nexus_domain::command::repos::{AddRepo, Report, Stored, Submission};
use nexus_domain::command::{BoardCommand, Client, Command, ConversationCommand, RepoCommand};
use nexus_domain::tasks::{self, Outcome, Phase, Remarks, Stage, Workflow};
use nexus_domain::testing::Random;
use nexus_domain::{CommitId, NodeId, RepoId, TaskId, due, invariants, limits};

use super::cluster::Cluster;

const PIA: &str = "person:pia";

fn commit(number: u64) -> CommitId {
    CommitId(format!("{number:040x}"))
}

/// Creates a cluster whose machine is a worker for the repositories shop and blog.
fn with_repositories() -> Cluster {
    let mut cluster = Cluster::of_team();
    for (number, name) in [(0, "shop"), (1, "blog")] {
        let add = AddRepo {
            repo: RepoId(commit(number).0),
            name: name.into(),
            folder: format!("/{name}"),
            branch: "main".into(),
            head: commit(0),
            agent: "codex".into(),
            max_agents: 4,
            ..AddRepo::default()
        };
        run(&mut cluster, PIA, Command::Repo(RepoCommand::Add(Box::new(add))));
    }
    cluster
}

/// Applies a command and the timers that it makes due, and checks their costs and the invariants.
fn run(cluster: &mut Cluster, actor: &str, command: Command) {
    assert!(cluster.cost(actor, command).changed <= limits::COMMAND_ROWS_MAX);
    for _ in 0..100 {
        assert_eq!(invariants::check(&cluster.store).unwrap(), Vec::<String>::new());
        if due::first(&cluster.store).unwrap().is_none_or(|first| first.due > cluster.tick) {
            return;
        }
        let fire = cluster.first_due().unwrap();
        assert!(cluster.cost("", fire).changed <= limits::FIRE_ROWS_MAX);
    }
    panic!("the timers do not end");
}

fn goal() -> Plan {
    let title = "Support coupons".into();
    let criteria = vec!["they work".into()];
    Plan { title, criteria, project: "shop".into(), is_planned: Some(true), ..Plan::default() }
}

fn create(plan: Plan) -> Command {
    Command::Board(BoardCommand::Create(Box::new(plan)))
}

fn part(after: &[u32]) -> Subtask {
    Subtask { title: "Part".into(), after: after.to_vec(), ..Subtask::default() }
}

fn work(cluster: &Cluster, task: u64) -> Workflow {
    tasks::task(&cluster.store, TaskId(task)).unwrap().unwrap().workflow.unwrap()
}

fn stages<const N: usize>(cluster: &Cluster) -> [Stage; N] {
    std::array::from_fn(|index| work(cluster, u64::try_from(index).unwrap() + 1).stage)
}

fn step(task: u64, what: Move) -> Command {
    let task = TaskId(task);
    let text = "for good reasons".into();
    Command::Board(BoardCommand::Move { task, epoch: None, text, what, revision: None })
}

fn edit(edit: Edit) -> Command {
    Command::Board(BoardCommand::Edit {
        task: TaskId(1),
        epoch: None,
        edit: Box::new(edit),
        revision: None,
    })
}

fn confirm(revision: u64, subtasks: Option<Vec<Subtask>>) -> Command {
    let revision = Some(revision);
    Command::Board(BoardCommand::ConfirmPlan { task: TaskId(1), revision, subtasks, note: None })
}

fn observe(cluster: &mut Cluster, task: u64, tokens: u64, what: Observation) {
    let epoch = work(cluster, task).epoch;
    let task = TaskId(task);
    let tokens = Some(tokens);
    run(
        cluster,
        "",
        Command::Board(BoardCommand::Observe { task, epoch, tokens, millis: None, what }),
    );
}

fn propose(cluster: &mut Cluster, subtasks: Vec<Subtask>) {
    observe(cluster, 1, 10, Observation::Proposed { text: "My plan".into(), subtasks });
}

/// Creates a cluster in which task 1 has a proposal, which has cost 10 tokens.
fn proposed(goal: Plan, subtasks: Vec<Subtask>) -> Cluster {
    let mut cluster = with_repositories();
    run(&mut cluster, PIA, create(goal));
    propose(&mut cluster, subtasks);
    cluster
}

fn running(goal: Plan, subtasks: Vec<Subtask>) -> Cluster {
    let mut cluster = proposed(goal, subtasks);
    run(&mut cluster, PIA, step(1, Move::Confirm));
    cluster
}

/// Returns a submission that has cost 10 tokens. Only a result has changes.
fn submission(cluster: &Cluster, task: u64, outcome: Outcome) -> Command {
    let result = commit(if outcome == Outcome::Result { task } else { 0 });
    let report = Report::Submitted(Box::new(Submission {
        base: commit(0),
        result: Stored { commit: result, copies: vec![NodeId(1)] },
        evidence: Evidence { output: format!("Answer {task}"), ..Evidence::default() },
        remarks: Some(Remarks { outcome, ..Remarks::default() }),
        ..Submission::default()
    }));
    let epoch = work(cluster, task).epoch;
    let task = TaskId(task);
    Command::Repo(RepoCommand::Report { task, epoch, tokens: Some(10), millis: None, report })
}

fn submit(cluster: &mut Cluster, task: u64, outcome: Outcome) {
    let command = submission(cluster, task, outcome);
    run(cluster, "", command);
}

fn finish(cluster: &mut Cluster, task: u64) {
    submit(cluster, task, Outcome::Answer);
    run(cluster, PIA, step(task, Move::Accept));
}

fn answer(cluster: &Cluster) -> String {
    assert_eq!(work(cluster, 1).stage, Stage::Done);
    tasks::last_submission(&cluster.store, TaskId(1)).unwrap().unwrap().evidence.unwrap().output
}

#[test]
fn edited_plan_runs_in_order_and_ends_with_a_combined_answer() {
    let mut cluster = proposed(goal(), vec![part(&[])]);
    assert_eq!((work(&cluster, 1).has_proposal(), work(&cluster, 1).until_tick), (true, None));
    run(&mut cluster, PIA, confirm(1, Some(vec![part(&[2]), part(&[])])));
    assert_eq!(stages(&cluster), [Stage::Waiting, Stage::Waiting, Stage::InProgress]);
    assert!(cluster.refused(PIA, confirm(1, None)).contains("no proposed plan"));
    finish(&mut cluster, 3);
    assert_eq!(tasks::task(&cluster.store, TaskId(1)).unwrap().unwrap().progress, 500_000);
    finish(&mut cluster, 2);
    assert_eq!(work(&cluster, 1).phase(), Some(Phase::Combining));
    submit(&mut cluster, 1, Outcome::Answer);
    assert_eq!((answer(&cluster), work(&cluster, 1).total_tokens()), ("Answer 1".into(), Some(40)));
}

#[test]
fn subtasks_inherit_the_model_and_the_branch_of_their_repository() {
    let model = Placement { model: Some("small".into()), ..Placement::default() };
    let placement = Some(Placement { machine: Some("alpha".into()), ..model.clone() });
    let change = Some(ChangePlan { branch: Some("main".into()), ..ChangePlan::default() });
    let elsewhere = Subtask { project: " Blog".into(), ..part(&[]) };
    let cluster = running(Plan { placement, change, ..goal() }, vec![part(&[]), elsewhere]);
    let own = work(&cluster, 2);
    let other = work(&cluster, 3);
    assert_eq!((own.branch(), other.branch()), (Some("main"), None));
    assert_eq!([own.project, other.project], ["shop", "blog"]);
    assert_eq!((own.placement, own.parent), (Some(model), Some(TaskId(1))));
    assert_eq!(own.criteria, ["Part"]);
}

#[test]
fn reply_plans_again_and_outdates_the_first_revision() {
    let mut cluster = proposed(goal(), vec![part(&[])]);
    run(&mut cluster, PIA, step(1, Move::Return));
    submit(&mut cluster, 1, Outcome::Question);
    assert!(cluster.refused(PIA, confirm(2, None)).contains("no proposed plan"));
    run(&mut cluster, PIA, step(1, Move::Return));
    propose(&mut cluster, vec![part(&[]); 2]);
    assert!(cluster.refused(PIA, confirm(1, None)).contains("revision 3, not 1"));
    run(&mut cluster, PIA, step(1, Move::Accept));
    assert_eq!(stages(&cluster), [Stage::Waiting, Stage::InProgress, Stage::InProgress]);
}

#[test]
fn combining_prompt_omits_changes_requested_of_the_plan() {
    let has_request = |cluster: &Cluster| {
        let task = tasks::task(&cluster.store, TaskId(1)).unwrap().unwrap();
        tasks::brief(&cluster.store, &task, &work(cluster, 1)).unwrap().contains("good reasons")
    };
    let mut cluster = proposed(goal(), vec![part(&[])]);
    run(&mut cluster, PIA, step(1, Move::Return));
    assert!(has_request(&cluster));
    propose(&mut cluster, vec![part(&[])]);
    run(&mut cluster, PIA, confirm(2, None));
    finish(&mut cluster, 2);
    assert!(!has_request(&cluster));
}

#[test]
fn combining_parent_waits_again_for_a_reopened_subtask() {
    let mut cluster = running(goal(), vec![part(&[])]);
    finish(&mut cluster, 2);
    let outdated = submission(&cluster, 1, Outcome::Answer);
    run(&mut cluster, PIA, step(2, Move::Reopen));
    assert_eq!(stages(&cluster), [Stage::Waiting, Stage::InProgress]);
    cluster.refused("", outdated);
    finish(&mut cluster, 2);
    assert_eq!(stages(&cluster), [Stage::InProgress, Stage::Done]);
}

#[test]
fn combining_turn_resumes_after_its_worker_was_offline() {
    let mut cluster = running(goal(), vec![part(&[])]);
    finish(&mut cluster, 2);
    for (state, stage) in [(NodeState::Down, Stage::Ready), (NodeState::Up, Stage::InProgress)] {
        let changes = vec![NodeChange { node: NodeId(1), state }];
        run(&mut cluster, "", Command::Conversation(ConversationCommand::Nodes { changes }));
        assert_eq!(stages(&cluster), [stage, Stage::Done]);
    }
    submit(&mut cluster, 1, Outcome::Answer);
    assert_eq!(answer(&cluster), "Answer 1");
}

#[test]
fn subtask_stacks_only_on_a_result_in_its_own_repository() {
    let elsewhere = Subtask { project: "blog".into(), ..part(&[1]) };
    let mut cluster = running(goal(), vec![part(&[]), part(&[1]), elsewhere]);
    submit(&mut cluster, 2, Outcome::Result);
    assert_eq!(stages::<4>(&cluster)[2..], [Stage::InProgress, Stage::Waiting]);
}

#[test]
fn invalid_plans_are_refused_and_create_nothing() {
    let mut cluster = proposed(goal(), vec![part(&[])]);
    for (plan, cause) in [
        (vec![], "has 0 subtasks"),
        (vec![part(&[]); 500], "has 500 subtasks; give 1 to 50"),
        (vec![part(&[2]), part(&[3]), part(&[2])], "cycle; remove one of 2 → 3 → 2"),
        (vec![part(&[1])], "depends on itself"),
        (vec![part(&[0])], "subtask 0, which does not exist"),
        (vec![Subtask { project: "shoe".into(), ..part(&[]) }], "unknown repository \"shoe\""),
        (vec![part(&[]), Subtask::default()], "subtask 2, title"),
        (vec![Subtask { text: "x".repeat(30_000), ..part(&[]) }; 3], "shorten it"),
    ] {
        let refusal = cluster.refused(PIA, confirm(1, Some(plan)));
        assert!(refusal.contains(cause), "{refusal}");
    }
    cluster.register("claude:ada", Client::Claude, 1);
    for command in [confirm(1, None), step(1, Move::Accept), step(1, Move::Confirm)] {
        assert!(cluster.refused("claude:ada", command).contains("person"));
    }
    assert!(tasks::task(&cluster.store, TaskId(2)).unwrap().is_none());
}

#[test]
fn random_plan_is_valid_exactly_if_it_has_no_cycle() {
    let cluster = with_repositories();
    for seed in 0..300 {
        let mut random = Random::new(seed);
        let mut after = || {
            let mut needed: Vec<u32> = Vec::new();
            for number in 1..=6 {
                if random.chance(12) {
                    needed.push(number);
                }
            }
            needed
        };
        let plan: Vec<_> = (0..6).map(|_| part(&after())).collect();
        let mut done: Vec<u32> = Vec::new();
        for _ in 0..6 {
            let can_run = |it: &Subtask| it.after.iter().all(|needed| done.contains(needed));
            done = (1..).zip(&plan).filter(|it| can_run(it.1)).map(|it| it.0).collect();
        }
        let checked = tasks::check_plan(&cluster.store, "shop", &plan).unwrap();
        assert_eq!(checked.is_ok(), done.len() == 6, "seed {seed}");
    }
}

#[test]
fn parent_needs_a_repository_and_a_worker_and_changes_no_files() {
    let mut cluster = with_repositories();
    let nowhere = create(Plan { project: String::new(), ..goal() });
    assert!(cluster.refused(PIA, nowhere).contains("shop, blog"));
    let owned = create(Plan { owner: Some(PIA.into()), ..goal() });
    assert!(cluster.refused(PIA, owned).contains("only a worker's agent"));
    cluster.run(PIA, create(goal()));
    assert!(cluster.refused(PIA, step(1, Move::Claim)).contains("only a worker's agent"));
    run(&mut cluster, PIA, step(1, Move::Assign { owner: None, tokens_max: None }));
    let changed = submission(&cluster, 1, Outcome::Result);
    assert!(cluster.refused("", changed).contains("cannot change files"));
}

#[test]
fn confirmed_plan_keeps_its_goal_and_no_subtask_waits_for_its_parent() {
    let mut cluster = running(goal(), vec![part(&[]), part(&[1])]);
    let other_goal = edit(Edit { details: Some("Something else".into()), ..Edit::default() });
    assert!(cluster.refused(PIA, other_goal).contains("its plan is confirmed"));
    assert!(cluster.refused(PIA, step(3, Move::Depend(vec![TaskId(1)]))).contains("cycle"));
}

#[test]
fn budget_stops_all_subtasks_until_it_is_raised() {
    let by_edit = edit(Edit { tokens_max: Some(500), ..Edit::default() });
    for raise in [by_edit, step(1, Move::Assign { owner: None, tokens_max: Some(500) })] {
        let mut cluster = running(Plan { tokens_max: Some(100), ..goal() }, vec![part(&[]); 2]);
        observe(&mut cluster, 2, 50, Observation::Progress);
        observe(&mut cluster, 3, 50, Observation::Progress);
        assert_eq!(stages(&cluster), [Stage::Escalated, Stage::Ready, Stage::Ready]);
        let retry = step(1, Move::Assign { owner: None, tokens_max: None });
        assert!(cluster.refused(PIA, retry).contains("110 tokens"));
        run(&mut cluster, PIA, raise);
        assert_eq!(stages(&cluster), [Stage::Waiting, Stage::InProgress, Stage::InProgress]);
    }
}

#[test]
fn answers_are_listed_if_the_last_turn_fails_or_has_no_budget() {
    for tokens_max in [None, Some(20)] {
        let mut cluster = running(Plan { tokens_max, ..goal() }, vec![part(&[]); 2]);
        finish(&mut cluster, 2);
        run(&mut cluster, PIA, step(3, Move::Cancel));
        if tokens_max.is_none() {
            let failed = Observation::Failed { why: "it crashed".into(), was_stopped: false };
            observe(&mut cluster, 1, 0, failed);
        }
        assert_eq!(answer(&cluster), "- ✓ #2 Part: Answer 2\n- ✗ #3 Part");
    }
}

#[test]
fn cancelling_the_largest_plan_midway_keeps_its_work() {
    let after = |position: u32| (position.saturating_sub(5).max(1)..position).collect::<Vec<_>>();
    let mut cluster = running(goal(), (1..=50).map(|position| part(&after(position))).collect());
    finish(&mut cluster, 2);
    submit(&mut cluster, 3, Outcome::Result);
    assert_eq!(work(&cluster, 4).stage, Stage::InProgress, "it is stacked on task 3");
    run(&mut cluster, PIA, step(1, Move::Cancel));
    let plan = work(&cluster, 1).breakdown.unwrap();
    assert_eq!((plan.done, plan.cancelled), (1, 49));
    assert_eq!(work(&cluster, 3).branch_tip().unwrap().commit, commit(3));
    run(&mut cluster, PIA, step(2, Move::Reopen));
    assert_eq!(stages(&cluster), [Stage::Cancelled, Stage::InProgress]);
}

#[test]
fn comments_during_an_assignment_get_one_more_turn_before_the_review() {
    let say = |cluster: &mut Cluster, task, text: &str| {
        let task = TaskId(task);
        let comment = Comment { text: text.into(), file: None, line: None };
        run(
            cluster,
            PIA,
            Command::Board(BoardCommand::Comment { task, epoch: None, comment, revision: None }),
        );
    };
    let mut cluster = with_repositories();
    run(&mut cluster, PIA, create(goal()));
    say(&mut cluster, 1, "Keep it small");
    for stage in [Stage::InProgress, Stage::Review] {
        propose(&mut cluster, vec![part(&[])]);
        assert_eq!(stages(&cluster), [stage]);
    }
    run(&mut cluster, PIA, step(1, Move::Confirm));
    (0..7).for_each(|_| say(&mut cluster, 2, &"x".repeat(2_000)));
    say(&mut cluster, 2, "Use cents");
    for stage in [Stage::InProgress, Stage::Review] {
        let task = tasks::task(&cluster.store, TaskId(2)).unwrap().unwrap();
        let brief = tasks::brief(&cluster.store, &task, &work(&cluster, 2)).unwrap();
        assert!(brief.contains("Use cents"));
        let result = submission(&cluster, 2, Outcome::Result);
        run(&mut cluster, "", result);
        assert_eq!(work(&cluster, 2).stage, stage);
    }
}

#[test]
fn comments_and_notes_on_the_parent_reach_each_subtask_once() {
    let task = TaskId(1);
    let say = |cluster: &mut Cluster, text: &str| {
        let comment = Comment { text: text.into(), file: None, line: None };
        run(
            cluster,
            PIA,
            Command::Board(BoardCommand::Comment { task, epoch: None, comment, revision: None }),
        );
    };
    let mut cluster = proposed(goal(), vec![part(&[]); 50]);
    say(&mut cluster, "Keep it small");
    let note = Some("Use cents".into());
    let noted = BoardCommand::ConfirmPlan { task, revision: None, subtasks: None, note };
    run(&mut cluster, PIA, Command::Board(noted));
    say(&mut cluster, "Round down");
    for id in [2, 51] {
        let subtask = tasks::task(&cluster.store, TaskId(id)).unwrap().unwrap();
        let brief = tasks::brief(&cluster.store, &subtask, &work(&cluster, id)).unwrap();
        for text in ["Keep it small", "Use cents", "Round down"] {
            assert_eq!(brief.matches(text).count(), 1, "{brief}");
        }
    }
    assert!(work(&cluster, 2).has_new_comment);
}

#[test]
fn purging_a_subtask_replaces_the_combined_answer() {
    for is_combined in [false, true] {
        let mut cluster = running(goal(), vec![part(&[]); 2]);
        finish(&mut cluster, 2);
        finish(&mut cluster, 3);
        if is_combined {
            submit(&mut cluster, 1, Outcome::Answer);
        }
        run(&mut cluster, PIA, Command::Repo(RepoCommand::Purge { task: TaskId(3) }));
        assert_eq!(answer(&cluster), "- ✓ #2 Part: Answer 2\n- ✗ #3 Part");
        let mut history = tasks::steps(&cluster.store, TaskId(1));
        assert!(history.all(|it| !it.unwrap().text.contains("Answer 1")));
    }
}

#[test]
fn dependent_of_a_parent_builds_on_its_unmerged_subtasks() {
    let mut cluster = running(goal(), vec![part(&[]); 2]);
    finish(&mut cluster, 2);
    run(&mut cluster, PIA, step(3, Move::Cancel));
    submit(&mut cluster, 1, Outcome::Answer);
    run(&mut cluster, PIA, step(2, Move::Reopen));
    submit(&mut cluster, 2, Outcome::Result);
    run(&mut cluster, PIA, create(Plan { needs: vec![TaskId(1)], is_planned: None, ..goal() }));
    let needs = tasks::needs_with_subtasks(&cluster.store, &work(&cluster, 4)).unwrap();
    assert_eq!(needs, [TaskId(1), TaskId(2)]);
    let below = tasks::unlanded_below(&cluster.store, &work(&cluster, 4)).unwrap();
    assert_eq!(below.iter().map(|it| it.id).collect::<Vec<_>>(), [TaskId(2)]);
}

#[test]
fn subtasks_build_on_the_unmerged_dependencies_of_their_plan() {
    let mut cluster = with_repositories();
    run(&mut cluster, PIA, create(Plan { is_planned: None, ..goal() }));
    finish(&mut cluster, 1);
    run(&mut cluster, PIA, create(Plan { needs: vec![TaskId(1)], ..goal() }));
    let elsewhere = Subtask { project: "blog".into(), ..part(&[]) };
    let subtasks = vec![elsewhere, part(&[1])];
    observe(&mut cluster, 2, 10, Observation::Proposed { text: "My plan".into(), subtasks });
    run(&mut cluster, PIA, step(2, Move::Confirm));
    run(&mut cluster, PIA, step(1, Move::Reopen));
    submit(&mut cluster, 1, Outcome::Result);
    let below = |cluster: &Cluster, task| {
        let found = tasks::unlanded_below(&cluster.store, &work(cluster, task)).unwrap();
        found.iter().map(|it| it.id.0).collect::<Vec<_>>()
    };
    assert_eq!([below(&cluster, 3), below(&cluster, 4)], [vec![], vec![1]]);
    run(&mut cluster, PIA, step(1, Move::Cancel));
    let needs = tasks::needs_with_subtasks(&cluster.store, &work(&cluster, 4)).unwrap();
    assert_eq!(needs, [TaskId(3)]);
}
