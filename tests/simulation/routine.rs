//! An ordinary week: machines sleep, shut down, vanish and return, one at a time.
//!
//! Before each absence, the cluster's forecast must say exactly what then happens. After each step,
//! the machines that are online must be able to write exactly if the manual says so.

mod dark_wakes;
mod promise;
mod short_outages;
mod work;

use std::collections::BTreeMap;
use std::time::Duration;

use nexus_domain::NodeId;
use nexus_domain::command::presence::NodeState;
use nexus_domain::conversations::node_state;
use nexus_raft::planner::forecast::{self, Forecast, Outcome};
use nexus_raft::transport::memory::LinkRule;

use self::promise::Promise;
use crate::director::Director;
use crate::faults::{network, sleep};
use crate::handover::write;
use crate::machine::Freeze;
use crate::workload::{Node, Violation};

/// The time in which machines must write, if they can. It covers an election with any timing.
const WRITE_MILLIS_MAX: u64 = 8_000;
/// The time in which the log must record who is away. A leader that has slept waits 20 seconds.
const RECORD_MILLIS_MAX: u64 = 45_000;
/// The time in which the planner and the scheduler react to that record.
const SETTLE_MILLIS: u64 = 2_500;
/// The time in which a node stops or starts.
const PROCESS_MILLIS_MAX: u64 = 30_000;

/// The delay in each direction of a slow link, on which a handover must still succeed.
const SLOW_LINK_DELAY: Duration = Duration::from_millis(100);

/// The way in which a machine goes offline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Departure {
    Sleep,
    Shutdown,
    PowerLoss,
    /// It is carried away while it is awake.
    Unplugged,
}

impl Departure {
    fn is_announced(self) -> bool {
        matches!(self, Self::Sleep | Self::Shutdown)
    }
}

/// A machine's absence, with the links that it has lost.
struct Absence {
    departure: Departure,
    links: Vec<(NodeId, NodeId)>,
}

struct Routine<'a> {
    director: &'a Director,
    online: Vec<usize>,
    away: BTreeMap<usize, Absence>,
    promise: Option<Promise>,
    can_write: bool,
}

/// Takes a healthy cluster through some absences, and brings all machines back.
pub(crate) async fn check(director: &Director) -> Result<(), Violation> {
    let online: Vec<usize> = director.world().nodes().iter().map(|node| node.machine).collect();
    let promise = Promise::of(director);
    short_outages::check(director).await?;
    work::start_tasks(director, &online).await?;
    if director.chance(0.3) {
        director.world().net.set_rule(LinkRule::delayed(SLOW_LINK_DELAY, SLOW_LINK_DELAY));
    }
    let mut routine = Routine { director, online, away: BTreeMap::new(), promise, can_write: true };
    routine.settle().await?;

    for _ in 0..director.draw(3..=7) {
        let leaver = director.choose(&routine.online);
        if let Some(machine) = leaver
            && (routine.away.is_empty() || director.chance(0.6))
        {
            routine.leave(machine).await?;
        } else {
            routine.bring_one_back().await?;
        }
        routine.check_dark_wake().await?;
    }
    while !routine.away.is_empty() {
        routine.bring_one_back().await?;
    }
    let world = director.world();
    world.net.set_rule(world.good_link());
    Ok(())
}

impl Routine<'_> {
    /// Takes a machine offline, and compares the result with its forecast.
    async fn leave(&mut self, machine: usize) -> Result<(), Violation> {
        use Departure::{PowerLoss, Shutdown, Sleep, Unplugged};
        let departure = self.director.choose(&[Sleep, Shutdown, PowerLoss, Unplugged]).unwrap();
        let forecast = if self.can_write { Some(self.forecast(machine).await?) } else { None };

        self.director.world().trace.event(format_args!("routine: m{machine} {departure:?}"));
        let links = self.take_offline(machine, departure).await?;
        self.online.retain(|other| *other != machine);
        self.away.insert(machine, Absence { departure, links });
        if let Some(promise) = &mut self.promise {
            promise.record_departure(machine, departure.is_announced(), &self.online);
        }
        self.observe().await?;

        let Some(Forecast { tasks, sleeps, vanishes }) = forecast else { return Ok(()) };
        let outcome = if departure.is_announced() { sleeps } else { vanishes };
        match (outcome, self.can_write) {
            (Outcome::Blocked, false) => self.director.count("forecasts of an outage"),
            (Outcome::Continues(fates), true) => {
                work::check_fates(self.director, &self.node(self.online[0]), &tasks, &fates)?;
            }
            (outcome, can_write) => {
                let what =
                    format!("m{machine} {departure:?}: {outcome:?}, but writes: {can_write}");
                return Err(Violation::new("forecasts are right", what));
            }
        }
        Ok(())
    }

    async fn take_offline(
        &self,
        machine: usize,
        departure: Departure,
    ) -> Result<Vec<(NodeId, NodeId)>, Violation> {
        let director = self.director;
        match departure {
            Departure::Sleep => {
                let (ready, steps) = sleep::signal(director, machine);
                if director.within(sleep::DELAY_MILLIS_MAX, ready).await.is_none() {
                    return Err(Violation::new("a handover fits into five seconds", "it did not"));
                }
                director.world().freeze(machine, Freeze::Suspended);
                steps.abort();
            }
            Departure::Shutdown => {
                director.world().machines[machine].process.as_mut().unwrap().is_stopping = true;
                let stopped = director.call(machine, async |cluster| cluster.shutdown().await);
                director.within(PROCESS_MILLIS_MAX, stopped).await;
                director.world().crash(machine, false);
            }
            Departure::PowerLoss => director.world().crash(machine, true),
            Departure::Unplugged => return Ok(network::unplug(director, machine)),
        }
        Ok(Vec::new())
    }

    async fn bring_one_back(&mut self) -> Result<(), Violation> {
        let director = self.director;
        let machine = director.choose(&Vec::from_iter(self.away.keys().copied())).unwrap();
        let Absence { departure, links } = self.away.remove(&machine).unwrap();

        director.world().trace.event(format_args!("routine: m{machine} returns"));
        match departure {
            Departure::Sleep => sleep::wake(director, machine).await,
            Departure::Shutdown | Departure::PowerLoss => {
                director.world().start(machine);
                let is_up = || director.world().machines[machine].running().is_some();
                director.until(PROCESS_MILLIS_MAX, is_up).await;
            }
            Departure::Unplugged => network::restore(director, &links),
        }

        self.online.push(machine);
        if let Some(promise) = &mut self.promise {
            promise.record_return(&self.online);
        }
        self.observe().await
    }

    /// Gives a sleeping machine a dark wake, after which the others must write as before.
    async fn check_dark_wake(&mut self) -> Result<(), Violation> {
        let director = self.director;
        if !director.world().scenario.has_dark_wakes || !self.can_write {
            return Ok(());
        }
        let asleep = self.away.iter().filter(|(_, it)| it.departure == Departure::Sleep);
        let asleep: Vec<usize> = asleep.map(|(machine, _)| *machine).collect();
        let Some(sleeper) = director.choose(&asleep) else { return Ok(()) };

        dark_wakes::check(director, sleeper, &self.online).await?;
        self.observe().await?;
        if !self.can_write {
            return Err(Violation::new("a dark wake blocks no write", format!("m{sleeper}")));
        }
        Ok(())
    }

    /// Finds out whether the online machines can write, and compares that with the promise.
    async fn observe(&mut self) -> Result<(), Violation> {
        let director = self.director;
        self.can_write = match director.choose(&self.online) {
            Some(machine) => {
                let writing = async {
                    while write(director, machine).await.is_err() {
                        director.wait(100).await;
                    }
                };
                director.within(WRITE_MILLIS_MAX, writing).await.is_some()
            }
            None => false,
        };

        if let Some(promise) = &self.promise {
            promise.check(director, &self.online, self.can_write)?;
        }
        if self.can_write { self.settle().await } else { Ok(()) }
    }

    /// Waits until the log says who is away, and the cluster has reacted.
    async fn settle(&self) -> Result<(), Violation> {
        let id = |machine: &usize| self.director.world().machines[*machine].id.unwrap();
        let is_recorded_on = |machine: &usize| {
            let cluster = self.node(*machine).cluster;
            let is_up =
                |it| cluster.read_local(|view| node_state(view, it)).unwrap() == NodeState::Up;
            self.online.iter().map(id).all(is_up) && !self.away.keys().map(id).any(is_up)
        };
        // Any of them may be asked for the next forecast, which it makes from its own state.
        let is_recorded = || self.online.iter().all(is_recorded_on);
        if !self.director.until(RECORD_MILLIS_MAX, is_recorded).await {
            return Err(Violation::new("the log records who is away", "not in time"));
        }
        self.director.wait(SETTLE_MILLIS).await;
        Ok(())
    }

    /// Asks any online machine for the forecast, as `nexus status` does.
    async fn forecast(&self, machine: usize) -> Result<Forecast, Violation> {
        let asked = self.director.choose(&self.online).unwrap();
        let id = self.node(machine).cluster.node();

        // A link that has just become slow can cause an election, during which there is none.
        let deadline = self.director.now() + WRITE_MILLIS_MAX;
        let writes = loop {
            let status = self.director.call(asked, async |it| it.status().await).await.unwrap();
            let member = status.members.iter().find(|member| member.id == id);
            if let Some(writes) = member.and_then(|member| member.writes_without) {
                break writes;
            }
            if self.director.now() >= deadline {
                return Err(Violation::new("forecasts are right", format!("none in {status:?}")));
            }
            self.director.wait(100).await;
        };
        Ok(self.node(asked).cluster.read_local(|view| forecast::forecast(view, id, writes))?)
    }

    fn node(&self, machine: usize) -> Node {
        self.director.world().machines[machine].running().unwrap().clone()
    }
}
