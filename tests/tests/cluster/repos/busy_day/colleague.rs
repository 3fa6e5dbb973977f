//! The colleague on the forge, and its CI. Neither looks at nexus.

use std::collections::{BTreeMap, BTreeSet};

use nexus_tests::process::text;
use nexus_tests::random::Rng;
use nexus_tests::repos::{Machine, Team};
use serde_json::Value;

use crate::repos::MINI;
use crate::repos::branch_updates::move_target;
use crate::repos::forge::Forge;

pub(super) struct Colleague<'a> {
    pub(super) team: &'a Team,
    pub(super) forge: &'a Forge<'a>,
    /// The number of times that each action was taken.
    pub(super) actions: BTreeMap<&'static str, usize>,
    /// The pull requests that a bot has landed and closed, each with the tip that it has landed.
    pub(super) landed: BTreeMap<u64, String>,
    /// The files that were pushed to each pull request.
    pub(super) pushed: Vec<(u64, String)>,
    random: Rng,
    tested: BTreeSet<String>,
    /// The pull requests that are closed, and will be reopened.
    closed: BTreeSet<u64>,
    is_target_broken: bool,
}

/// An open pull request.
struct Pull {
    number: u64,
    branch: String,
    tip: String,
}

impl Pull {
    fn of(pull: &Value) -> Self {
        let number = pull["number"].as_u64().unwrap();
        Self { number, branch: text(&pull["head"]["ref"]), tip: text(&pull["head"]["sha"]) }
    }

    fn task(&self) -> u64 {
        self.branch.trim_start_matches("nexus/task-").parse().unwrap()
    }
}

impl<'a> Colleague<'a> {
    pub(super) fn new(team: &'a Team, forge: &'a Forge<'a>, random: Rng) -> Self {
        Self {
            team,
            forge,
            actions: BTreeMap::new(),
            landed: BTreeMap::new(),
            pushed: Vec::new(),
            random,
            tested: BTreeSet::new(),
            closed: BTreeSet::new(),
            is_target_broken: false,
        }
    }

    pub(super) fn machine(&self) -> &'a Machine {
        &self.team.machines[MINI]
    }

    async fn open_pulls(&self) -> Vec<Pull> {
        self.forge.pulls("open").await.iter().map(Pull::of).collect()
    }

    /// Tests each new commit. It fails if the target is broken, and otherwise one time in two.
    pub(super) async fn run_ci(&mut self) {
        for pull in self.open_pulls().await {
            if self.tested.insert(pull.tip.clone()) {
                let fails = self.is_target_broken || self.random.below(2) == 0;
                self.forge.run_ci(&pull.tip, if fails { "failure" } else { "success" }).await;
            }
        }
    }

    /// Takes one random action, or none.
    pub(super) async fn act(&mut self) {
        if self.random.below(8) == 0
            && let Some(number) = self.closed.pop_first()
        {
            self.reopen(number).await;
        }
        let mut open = self.open_pulls().await;
        // Each pull request gets about the same attention. A lone one gets that of three, or a day
        // on which the others wait for it would outlast its deadline.
        let index = usize::try_from(self.random.below(8)).unwrap();
        if open.is_empty() || index >= open.len().max(3) {
            return;
        }
        let index = self.random.below(u64::try_from(open.len()).unwrap());
        let pull = open.swap_remove(usize::try_from(index).unwrap());

        let (action, is_taken) = match self.random.below(16) {
            0..3 => ("merge", self.forge.try_merge(pull.number).await),
            3 => ("land", self.land_as_bot(&pull).await),
            4..6 => ("close", self.close(&pull).await),
            6..9 => ("push", self.push(&pull).await),
            9..12 => ("run again", self.run_again(&pull).await),
            12..14 => ("comment", self.comment(&pull).await),
            _ => ("break or fix", self.set_target_broken(!self.is_target_broken).await),
        };
        *self.actions.entry(action).or_default() += usize::from(is_taken);
    }

    /// Fixes the target, reopens what is to be reopened, and merges all that can be merged.
    pub(super) async fn finish_all(&mut self) {
        self.set_target_broken(false).await;
        for number in std::mem::take(&mut self.closed) {
            self.reopen(number).await;
        }
        for pull in self.open_pulls().await {
            self.forge.try_merge(pull.number).await;
        }
    }

    async fn run_again(&self, pull: &Pull) -> bool {
        let result = if self.is_target_broken { "failure" } else { "success" };
        self.forge.run_ci(&pull.tip, result).await;
        true
    }

    async fn comment(&self, pull: &Pull) -> bool {
        // A follow-up task's pull request may lack that file.
        let file = format!("item-{}", pull.task());
        let has_file = self.check_out(pull).await && self.machine().read(&file).is_some();
        if has_file {
            self.forge.comment_on_line(pull.number, &file, "Please rename this.").await;
        }
        has_file
    }

    async fn set_target_broken(&mut self, is_broken: bool) -> bool {
        let is_new = std::mem::replace(&mut self.is_target_broken, is_broken) != is_broken;
        if is_new {
            move_target(self.team, "BROKEN", if is_broken { "yes\n" } else { "no\n" }).await;
        }
        is_new
    }

    /// Closes a pull request. It stays closed if its task is the first of three, on which no other
    /// depends.
    async fn close(&mut self, pull: &Pull) -> bool {
        if pull.task() % 3 != 1 {
            self.closed.insert(pull.number);
        }
        self.forge.try_set_state(pull.number, "closed").await
    }

    async fn reopen(&mut self, number: u64) {
        // nexus may have reopened it, and then it may have been merged.
        let pull = self.forge.get(&format!("pulls/{number}")).await;
        let is_closed = pull["state"] == "closed" && pull["merged"] == false;
        if is_closed && !self.forge.try_set_state(number, "open").await {
            self.closed.insert(number);
        }
    }

    /// Checks a pull request's branch out, and returns whether it is as the forge has said.
    async fn check_out(&self, pull: &Pull) -> bool {
        let machine = self.machine();
        machine.git(&["fetch", "origin", &pull.branch]).await;
        machine.git(&["checkout", "--detach", "FETCH_HEAD"]).await;
        machine.git(&["rev-parse", "HEAD"]).await == pull.tip
    }

    async fn push(&mut self, pull: &Pull) -> bool {
        self.check_out(pull).await;
        let file = format!("note-{}", self.pushed.len());
        self.machine().commit("Apply a suggestion", &[(&file, "mine\n")]).await;
        let push = ["push", "origin", &format!("HEAD:{}", pull.branch)];
        let is_pushed = self.machine().try_git(&push).await.status.success();
        self.pushed.extend(is_pushed.then_some((pull.number, file)));
        is_pushed
    }

    /// Squashes a pull request with git, and closes it.
    async fn land_as_bot(&mut self, pull: &Pull) -> bool {
        let machine = self.machine();
        // A dependent would wait for ever if nexus pushed between the squash and the closing.
        if pull.task() % 3 == 2 || !self.check_out(pull).await {
            return false;
        }
        machine.git(&["fetch", "origin", "main"]).await;
        machine.git(&["checkout", "--detach", "FETCH_HEAD"]).await;
        if !machine.try_git(&["merge", "--squash", &pull.tip]).await.status.success() {
            machine.git(&["reset", "--hard"]).await;
            return false;
        }

        machine.git(&["commit", "--allow-empty", "-m", &format!("Land #{}", pull.number)]).await;
        machine.git(&["push", "origin", "HEAD:main"]).await;
        self.landed.insert(pull.number, pull.tip.clone());
        self.closed.remove(&pull.number);
        self.forge.try_set_state(pull.number, "closed").await
    }
}
