//! Every [`Rule`] has a test that fails without it at the current state version.
//!
//! A rule is switched off for the whole process, so this is a binary of its own, with one test.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::path::PathBuf;

use nexus_domain::Rule;

use Coverage::{Script, Test};

/// The test that depends on a rule.
enum Coverage {
    /// A script, which is run here with and without the rule.
    Script(&'static str),
    /// A test's file and name, for a rule that only code outside the state machine reads. Only its
    /// existence is checked here.
    Test(&'static str, &'static str),
}

/// Defines the list of all rules together with a `match`, so that a missing rule does not compile.
macro_rules! coverage {
    ($($rule:ident => $coverage:expr,)*) => {
        const RULES: &[Rule] = &[$(Rule::$rule),*];

        fn coverage(rule: Rule) -> Coverage {
            match rule {
                $(Rule::$rule => $coverage,)*
            }
        }
    };
}

coverage! {
    WritesHaveRevisions => Script("documents/sync"),
    FilesKeepTheirNames => Script("assets/upload"),
    PostsGoToOwnMeeting => Script("meetings/default_meeting"),
    PruningIsRecorded => Script("chat/clear"),
    ClientsNeedNoHooks => Test(
        "tests/handlers/identities.rs",
        "client_without_hooks_is_notified_in_tool_results",
    ),
    SignersAreRecorded => Script("cluster/signers"),
    RoomsHaveTeams => Script("rooms/mention"),
    TasksAreScheduled => Script("repos/from_task_to_head"),
    GrantsExpire => Test(
        "tests/handlers/access_requests.rs",
        "answer_keeps_the_deadline_of_a_temporary_grant",
    ),
    ChineseFillerIsNoEvidence => Script("board/chinese_filler"),
    FileNamesCollide => Script("assets/names_that_become_the_same"),
    RepositoriesAreReplicated => Test(
        "tests/tests/cluster/repos/outcomes.rs",
        "question_frees_its_slot_and_survives_its_machine",
    ),
    TextsAreReworded => Script("board/from_plan_to_done"),
    TasksNameMachines => Script("repos/renamed_machine_takes_its_task"),
    TasksInheritProjects => Script("repos/dependent_inherits_project"),
    OffersKeepTheirFolder => Script("repos/offers_keep_their_folder"),
    ActivityIsLogged => Script("events/tasks_and_absences"),
    DocumentsHaveHistory => Script("documents/revisions"),
    PushedResultsAreChecked => Script("repos/pushed_result_is_checked"),
    StepsHaveCommits => Script("repos/submission_records_its_commits"),
    QueueKeepsItsLandMode => Script("repos/land_mode_is_fixed_while_queued"),
    WorkersReportProblems => Test(
        "tests/tests/cluster/repos/workspaces.rs",
        "idle_worker_without_its_clone_shows_on_other_machines_until_it_is_fixed",
    ),
    SeenItemsAreShared => Test(
        "tests/handlers/notifications.rs",
        "item_that_was_seen_on_another_machine_is_not_sent",
    ),
    AgentsHaveTokens => Script("tokens/agents_carry_its_name"),
    ProfileIdsAreReserved => Script("profiles/refused"),
    MeetingsExpire => Script("retention/clock_step_expires_no_meeting"),
    CallersAreIndexed => Script("conversations/instances_have_their_own_index"),
    TurnsHaveOutcomes => Test(
        "tests/tests/cluster/repos/outcomes.rs",
        "question_frees_its_slot_and_survives_its_machine",
    ),
    ConfirmerApproves => Script("repos/confirming_person_reviews"),
    BriefsMarkTheirCut => Script("board/long_description"),
    AgentsHaveAddresses => Script("conversations/addresses_by_task"),
    MeetingsAreModerated => Script("moderation/from_question_to_decision"),
    TasksLandAsChanges => Script("repos/queue_is_fifo"),
    MachinesConsent => Script("consent/settings"),
    ActionsAreAudited => Script("consent/audit"),
    SendersAreRestricted => Script("cluster/reusable_invite"),
    PeopleKeepTheirMachine => Script("notifications/webhooks_need_trust"),
    WebhooksNeedTrust => Script("notifications/webhooks_need_trust"),
    RemovalsAreRemembered => Script("cluster/removal_needs_trust"),
    NoticesTakeNoReplies => Script("mail/notices_take_no_replies"),
    DiffsMustBePushed => Script("tokens/push"),
    TokensHaveOwnNotices => Script("tokens/notices"),
    TasksHavePlans => Script("plans/notes_reach_subtasks"),
    ToDosHaveSettings => Script("board/to_do_as_dependency"),
    CommentsGetATurn => Script("board/comment_gets_a_turn"),
    FinalCostsCount => Script("board/final_cost"),
    WorkIsCounted => Script("board/work_is_counted"),
    RequestIdsArePaced => Script("requests/expiry_is_paced"),
    StepsHaveDetails => Script("repos/offer_takes_follow_up"),
    // Without a stored cause, the same one is inferred from each text that a node writes today.
    ProblemsHaveCauses => Test(
        "tests/handlers/problems.rs",
        "cause_of_a_problem_is_stored_whatever_its_text",
    ),
    SubtasksBuildOnParent => Script("plans/subtasks_build_on_dependencies"),
    OccurrencesTakeTurns => Script("schedules/tasks_take_turns"),
    PausesAreRecorded => Script("schedules/pauses"),
    SchedulesCatchUpOnce => Test(
        "tests/tests/cluster/schedules.rs",
        "corrected_clocks_cause_no_second_catch_up_and_a_missed_time_is_notified",
    ),
    OffersTakeFollowUps => Script("repos/offer_takes_follow_up"),
    MachinesHaveOwners => Script("cluster/owner_is_told_of_a_removal"),
    ErasingNeedsTrust => Script("cluster/removal_needs_trust"),
    ConsentStopsOneMachine => Script("consent/decline_stops_one_machine"),
    StrangersAreDetected => Script("cluster/forgotten_removals"),
    OriginIsRecorded => Test(
        "tests/tests/cluster/repos/land_modes.rs",
        "task_of_a_worker_with_a_fork_lands_on_the_recorded_origin",
    ),
    QuestionsAreTracked => Script("questions/direct_message"),
    NoticesHaveTexts => Script("mail/quoted_message_is_not_unread"),
    UnfinishedWorkIsMarked => Test(
        "tests/tests/cluster/repos/endings.rs",
        "partial_cut_foreign_and_contradictory_endings_are_never_finished_work",
    ),
    EndorsersHearPeople => Script("questions/person_corrects_a_draft"),
    MembersNeedNoProfile => Script("profiles/mention_by_agent"),
    PullRequestsAreAnswered => Script("reviews/replies_need_approval"),
    OpenPullRequestsAreUnfinished => Script("board/work_is_counted"),
    WorkersHaveLabels => Test(
        "tests/tests/cluster/repos/placement.rs",
        "stationary_machine_comes_first_unless_it_lacks_a_label",
    ),
    IdleRunsNeedNoReview => Script("schedules/idle_run"),
    ReviewCommentsArePending => Script("board/pending_comments"),
    VotersAreRemembered => Script("cluster/voters_are_remembered"),
    PeopleMoveTheVote => Test(
        "tests/tests/cluster/votes.rs",
        "trip_outlasts_a_night_of_the_other_machine",
    ),
    OwnMachinesShareOwner => Test(
        "tests/tests/cluster/owners.rs",
        "mine_carries_the_person_and_any_other_invite_makes_another",
    ),
    InstancesArePeers => Script("conversations/instance_becomes_a_peer"),
    SessionsHaveSuccessors => Test(
        "tests/handlers/delivery/successors.rs",
        "cleared_session_answers_the_open_question_and_takes_the_turn",
    ),
    MessagesFollowRooms => Script("questions/direct_message"),
    ShownMessagesAreRead => Script("mail/answered_message_is_read"),
    TasksAwaitLateAnswers => Script("questions/late_answer"),
    PeopleKeepTheirMessages => Script("mail/peoples_texts_are_kept"),
    PeoplePauseTheirWork => Script("pauses/only_own_tasks"),
    GrantsNeedNoHome => Script("agents/grant_needs_no_home"),
    MergesFinishTasks => Script("changes/merge_finishes_the_task"),
    ReopenedPullRequestsResume => Script("changes/reopened_during_a_fix"),
}

/// Reads a file, given its path from the root of the repository.
fn read(path: &str) -> String {
    let package = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").unwrap());
    let text = std::fs::read_to_string(package.join("../..").join(path));
    text.map_err(|error| format!("{path}: {error}")).unwrap()
}

/// Returns whether a script runs, keeps the invariants, and has its recorded output.
fn passes(name: &str) -> bool {
    let script = read(&format!("raft/domain/tests/scripts/{name}"));
    let run = || goldenscript::generate(&mut nexus_script::Runner::for_script(name), &script);
    matches!(std::panic::catch_unwind(run), Ok(Ok(output)) if output == script)
}

#[test]
fn switching_off_a_rule_fails_its_test() {
    for &rule in RULES {
        match coverage(rule) {
            Script(name) => {
                assert!(!name.starts_with("compat/"), "{rule:?}: {name} has an old version");
                assert!(passes(name), "{name} fails with all rules");
                rule.set_switched_off(true);
                let passes_without = passes(name);
                rule.set_switched_off(false);
                assert!(!passes_without, "{name} also passes without {rule:?}");
            }
            Test(file, name) => {
                let exists = read(file).contains(&format!("fn {name}("));
                assert!(exists, "{rule:?}: {file} has no test {name}");
            }
        }
    }
}
