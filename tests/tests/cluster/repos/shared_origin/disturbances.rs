//! The flaky check, the colleague who pushes to origin, and the kills of workers.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::time::Duration;

use nexus_tests::random::Rng;
use nexus_tests::repos::{Machine, NAMES, Team, write_file};
use tokio::time::{Instant, sleep};

use crate::repos::trap::Trap;

/// Every tenth run on any machine fails. No tree fails twice, because that would be a real failure.
const CHECK: &str = r#"here=${0%/*}
tree=$(git rev-parse 'HEAD^{tree}') || exit
echo "$$ $tree" >> "$here/runs"
run=$(grep -nx "$$ $tree" "$here/runs" | tail -n 1)
if [ $((${run%%:*} % 10)) = 0 ] && ! grep -qsx "$tree" "$here/flakes"; then
  echo "$tree" >> "$here/flakes"
  echo "a flaky test failed"
  exit 1
fi
"#;
/// The shortest and longest pause between the colleague's pushes.
const PUSH_PAUSE_MILLIS: [u64; 2] = [5_000, 12_000];
/// The shortest and longest downtime. The work of a silent machine moves after about 11 s.
const DOWNTIME_MILLIS: [u64; 2] = [2_000, 16_000];
/// The shortest and longest time from the end of a check to a kill during the landing.
const LANDING_MILLIS: [u64; 2] = [100, 1_200];

fn random_duration(rng: &mut Rng, [min, max]: [u64; 2]) -> Duration {
    Duration::from_millis(min + rng.below(max - min))
}

/// A check that counts its runs, and flakes.
pub(super) struct FlakyCheck {
    folder: PathBuf,
}

impl FlakyCheck {
    /// Writes the check. Its passing runs in the merge queue end with `trap`.
    pub(super) fn new(team: &Team, name: &str, trap: &Trap) -> Self {
        let folder = team.folder().join(format!("check-{name}"));
        let script = format!("{CHECK}case $(pwd) in */queue) {} ;; esac\n", trap.command());
        write_file(&folder.join("run"), &script);
        write_file(&folder.join("flakes"), "");
        Self { folder }
    }

    pub(super) fn command(&self) -> String {
        format!("sh '{}'", self.folder.join("run").display())
    }

    /// Asserts the rate of flakes. One may be lost to a kill, or to a tree that has flaked before.
    pub(super) fn assert_flaked(&self) {
        let [runs, flakes] = ["runs", "flakes"]
            .map(|name| std::fs::read_to_string(self.folder.join(name)).unwrap().lines().count());
        eprintln!("{flakes} of {runs} checks flaked");
        assert!(flakes > 0 && flakes + 1 >= runs / 10, "too few flakes");
    }
}

/// A person who pushes to origin with plain git.
pub(super) struct Colleague {
    /// The commits that origin has accepted.
    pub(super) pushed: Vec<String>,
    name: String,
    rng: Rng,
    due: Instant,
}

impl Colleague {
    /// Makes a separate clone in a machine's home, which has a login.
    pub(super) async fn new(machine: &Machine, url: &str, name: &str, rng: Rng) -> Self {
        let name = format!("colleague-{name}");
        machine.git_in(machine.home(), &["clone", url, &name]).await;
        Self { pushed: Vec::new(), name, rng, due: Instant::now() }
    }

    /// Pushes one commit. After a lost race, the next call tries again.
    pub(super) async fn push_if_due(&mut self, machine: &Machine) {
        if Instant::now() < self.due {
            return;
        }
        let clone = machine.home().join(&self.name);
        let file = format!("{}-{}.txt", self.name, self.pushed.len());
        machine.git_in(&clone, &["fetch", "origin", "main"]).await;
        machine.git_in(&clone, &["reset", "--hard", "FETCH_HEAD"]).await;
        write_file(&clone.join(&file), &file);
        machine.git_in(&clone, &["add", &file]).await;
        machine.git_in(&clone, &["commit", "-m", &format!("Add {file}")]).await;
        let push = machine.git_command(&clone, &["push", "origin", "HEAD:main"]);
        let output = nexus_tests::command::run(push).await;
        if output.status.success() {
            self.pushed.push(machine.git_in(&clone, &["rev-parse", "HEAD"]).await);
            self.due = Instant::now() + random_duration(&mut self.rng, PUSH_PAUSE_MILLIS);
        } else {
            assert!(output.stderr.contains("rejected"), "{output}");
        }
    }
}

/// The point at which a worker is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Moment {
    /// During an agent's turn.
    Turn,
    /// During a check of the merge queue.
    Check,
    /// This long after such a check. Only the node is killed, so its push may still arrive.
    Landing(Duration),
}

/// One kill and restart.
#[derive(Debug, Clone, Copy)]
pub(super) struct Kill {
    /// The position of the task before which the trap is armed.
    task: usize,
    moment: Moment,
    downtime: Duration,
}

/// Kills one worker at a time. Traps make sure that the worker is busy.
pub(super) struct Kills {
    /// The trap for the agents' scripts.
    pub(super) agent: Trap,
    /// The trap for the merge queue's checks.
    pub(super) queue: Trap,
    /// The kills whose machine has not been restarted yet.
    pub(super) planned: VecDeque<Kill>,
    /// The killed machine, and the time of its restart.
    down: Option<(usize, Instant)>,
}

impl Kills {
    /// Plans one kill at each moment. Each is followed by at least five tasks, to reach its trap.
    pub(super) fn new(team: &Team, rng: &mut Rng) -> Self {
        let landing = Moment::Landing(random_duration(rng, LANDING_MILLIS));
        let mut moments = [Moment::Turn, Moment::Check, landing];
        moments.rotate_left(usize::try_from(rng.below(3)).unwrap());
        let plan = |(moment, earliest): (Moment, u64)| Kill {
            task: usize::try_from(earliest + rng.below(4)).unwrap(),
            moment,
            downtime: random_duration(rng, DOWNTIME_MILLIS),
        };
        let planned = moments.into_iter().zip([1, 9, 17]).map(plan).collect();
        let agent = Trap::new(team, "agent");
        let queue = Trap::new(team, "queue");
        Self { agent, queue, planned, down: None }
    }

    pub(super) fn is_down(&self) -> bool {
        self.down.is_some()
    }

    /// Arms the trap that is due before a task. Returns false while an earlier kill is unfinished,
    /// in which case the task has to wait.
    pub(super) fn admit_task(&self, task: usize) -> bool {
        let Some(at) = self.planned.iter().position(|kill| kill.task == task) else { return true };
        if at == 0 {
            self.trap(self.planned[0].moment).arm();
        }
        at == 0
    }

    /// Kills the worker that the trap has caught, or restarts it when that is due.
    pub(super) async fn advance(&mut self, team: &mut Team) {
        let Some(kill) = self.planned.front().copied() else { return };
        if let Some((at, due)) = self.down {
            if Instant::now() >= due {
                team.machines[at].node.start(&[]).await;
                eprintln!("restarted {}", NAMES[at]);
                self.down = None;
                self.planned.pop_front();
            }
            return;
        }
        let trap = self.trap(kill.moment);
        if !trap.has_caught() {
            return;
        }
        let at = trap.caught().await;
        if let Moment::Landing(delay) = kill.moment {
            trap.release();
            sleep(delay).await;
            team.machines[at].node.kill();
        } else {
            team.machines[at].lose_power();
            trap.release();
        }
        eprintln!("killed {}: {kill:?}", NAMES[at]);
        self.down = Some((at, Instant::now() + kill.downtime));
    }

    fn trap(&self, moment: Moment) -> &Trap {
        if moment == Moment::Turn { &self.agent } else { &self.queue }
    }
}
