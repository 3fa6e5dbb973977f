//! Whatever agents pull and colleagues push or erase, a task publishes and reverts only its own
//! change. `NEXUS_TEST_ROUNDS` sets the number of random rounds.

use std::collections::BTreeSet;

use nexus_tests::random::{Rng, env_number};
use nexus_tests::repos::{Machine, Team};

use super::{DESK, MINI, assert_has, assert_no_failure};

const PULLS: [&str; 4] = [
    "git pull -q --rebase origin main",
    "git pull -q --no-rebase --no-edit origin main",
    "git fetch -q origin main && git merge -q --no-commit FETCH_HEAD",
    "git fetch -q origin",
];

/// The time at which the colleague erases a key with a force push.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Erasure {
    Never,
    DuringTurn,
    DuringReview,
}

/// One task, and the colleague's work beside it.
#[derive(Debug)]
struct Round {
    pull: &'static str,
    erasure: Erasure,
    /// True if the colleague pushes a part of the task's change first.
    has_same_fix: bool,
    is_reverted: bool,
    /// True if the task builds on another one that has not landed, and changes its file.
    is_stacked: bool,
}

impl Round {
    fn draw(random: &mut Rng) -> Self {
        let mut below = |bound| usize::try_from(random.below(bound)).unwrap();
        Self {
            pull: PULLS[below(4)],
            erasure: [Erasure::Never, Erasure::DuringTurn, Erasure::DuringReview][below(3)],
            has_same_fix: below(2) == 0,
            is_reverted: below(2) == 0,
            is_stacked: below(2) == 0,
        }
    }

    /// Plays the round, and returns the files that origin must have gained.
    async fn play(&self, team: &Team, number: usize) -> Vec<String> {
        let desk = &team.machines[DESK];
        let colleague = &team.machines[MINI];
        let [cart, fix, pay, key] = ["cart", "fix", "pay", "key"].map(|it| format!("{it}{number}"));
        let erase = async |now: Erasure| {
            if self.erasure == now {
                colleague.git(&["rm", &key]).await;
                colleague.git(&["commit", "--amend", "--no-edit"]).await;
                colleague.git(&["push", "--force", "origin", "main"]).await;
            }
        };
        let mut options = vec!["--on", "desk"];
        let mut below = None;
        if self.is_stacked {
            let id = team.add_task("Below", &format!("echo below > {cart}"), &options).await;
            team.wait_for_stage(&id, "review").await;
            below = Some(id);
        }
        options.extend(below.iter().flat_map(|id| ["--after", id, "--stack"]));
        let script = format!(
            "echo {cart} > {cart}; git add {cart}; git commit -qm {cart}; await pushed{number}; \
             {} && signal pulled{number}; await erased{number}; echo {fix} > {fix}",
            self.pull
        );
        let id = team.add_task(&cart, &script, &options).await;
        team.agent.wait_for_turn(&id, 1).await;
        colleague.commit(&pay, &[(&pay, &pay), (&key, &key)]).await;
        colleague.git(&["push", "origin", "main"]).await;
        team.agent.signal(&format!("pushed{number}"));
        team.agent.wait_for_signal(&format!("pulled{number}")).await;
        erase(Erasure::DuringTurn).await;
        team.agent.signal(&format!("erased{number}"));
        let task = team.wait_for_stage(&id, "review").await;
        assert_eq!(task.0["evidence"]["files"], serde_json::json!([cart, fix]), "{self:?}");
        erase(Erasure::DuringReview).await;
        if self.has_same_fix {
            colleague.commit("The same fix", &[(&fix, &format!("{fix}\n"))]).await;
            colleague.git(&["push", "origin", "main"]).await;
        }
        if let Some(below) = &below {
            assert_no_failure(&team.land(below).await);
        }
        assert_no_failure(&team.land(&id).await);
        if self.is_reverted {
            let reverted = desk.try_nexus(&["task", "revert", &id, "--wait"]).await.success();
            assert_has(&reverted.to_string(), &format!("It changes {cart}"));
        }
        let mut gained = vec![pay];
        gained.extend((self.erasure == Erasure::Never).then_some(key));
        gained.extend((!self.is_reverted || self.is_stacked).then_some(cart));
        gained.extend((!self.is_reverted || self.has_same_fix).then_some(fix));
        gained
    }
}

async fn files_on_origin(colleague: &Machine) -> BTreeSet<String> {
    colleague.git(&["pull", "--ff-only", "origin", "main"]).await;
    colleague.git(&["ls-files"]).await.lines().map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn origin_gains_and_loses_only_the_own_change_of_a_task() {
    let team = Team::with_project(&[], &["--land", "push"]).await;
    let colleague = &team.machines[MINI];
    let (mut random, seed) = Rng::seeded();
    let known = [
        (PULLS[0], Erasure::DuringReview, false),
        (PULLS[0], Erasure::DuringTurn, false),
        (PULLS[1], Erasure::DuringReview, true),
        (PULLS[2], Erasure::DuringTurn, true),
    ];
    let known = known.map(|(pull, erasure, is_stacked)| Round {
        pull,
        erasure,
        has_same_fix: true,
        is_reverted: true,
        is_stacked,
    });
    let drawn = (0..env_number("NEXUS_TEST_ROUNDS").unwrap_or(4)).map(|_| Round::draw(&mut random));
    let mut expected = files_on_origin(colleague).await;
    for (number, round) in known.into_iter().chain(drawn).enumerate() {
        expected.extend(Box::pin(round.play(&team, number)).await);
        assert_eq!(files_on_origin(colleague).await, expected, "seed {seed}: {round:?}");
        let history = colleague.git(&["log", "--oneline", "--", &format!("key{number}")]).await;
        assert_eq!(history.is_empty(), round.erasure != Erasure::Never, "seed {seed}: {round:?}");
    }
}
