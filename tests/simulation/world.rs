//! All machines and their network, and the round that moves them forward.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nexus_domain::NodeId;
use nexus_raft::transport::memory::{LinkRule, MemoryNet};
use nexus_raft::{Config, Role};
use nexus_rt::Jobs;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::disk::Disk;
use crate::invariants::{Invariants, Observation};
use crate::machine::{Freeze, Machine, Process};
use crate::scenario::Scenario;
use crate::time::{MachineClock, Time};
use crate::trace::Trace;
use crate::workload::{Node, Violation, Workload};
use crate::workloads;

/// The silence after which QUIC closes a connection.
pub(crate) const IDLE_TIMEOUT_MILLIS: u64 = 5_000;

/// Everything that a run consists of.
pub(crate) struct World {
    pub(crate) scenario: Scenario,
    pub(crate) random: StdRng,
    pub(crate) time: Time,
    pub(crate) trace: Trace,
    pub(crate) net: MemoryNet,
    /// The cut links, once for each fault that cuts them.
    pub(crate) cuts: Vec<(NodeId, NodeId)>,
    pub(crate) machines: Vec<Machine>,
    pub(crate) workloads: Vec<Box<dyn Workload>>,
    pub(crate) invariants: Invariants,
    /// True once the faults must end.
    pub(crate) is_healing: bool,
    /// True once folders are copied, which ends the workloads and the invariants of the log.
    pub(crate) is_forking: bool,
    /// True once the journeys of a scenario are over.
    pub(crate) has_travelled: bool,
    /// The time that was skipped during long sleeps.
    pub(crate) skipped_millis: u64,
    folder: PathBuf,
}

impl World {
    /// Creates a world without machines, which keeps its files in a folder.
    pub(crate) fn new(
        scenario: Scenario,
        mut random: StdRng,
        trace: Trace,
        folder: PathBuf,
    ) -> Self {
        let time = trace.time().clone();
        let world = Self {
            net: MemoryNet::with_clock(random.random(), Arc::new(time.clone())),
            workloads: workloads::of(&scenario),
            scenario,
            random,
            time,
            trace,
            cuts: Vec::new(),
            machines: Vec::new(),
            invariants: Invariants::default(),
            is_healing: false,
            is_forking: false,
            has_travelled: false,
            skipped_millis: 0,
            folder,
        };
        world.net.set_rule(world.good_link());
        world
    }

    /// Returns the rule of a link without faults.
    pub(crate) fn good_link(&self) -> LinkRule {
        LinkRule::delayed(Duration::ZERO, Duration::from_millis(self.scenario.delay_millis_max))
    }

    /// Adds a machine with an empty folder, and returns its number.
    pub(crate) fn add_machine(&mut self, role: Role) -> usize {
        let name = format!("m{}", self.machines.len());
        let data = self.folder.join(format!("{name}-0"));
        std::fs::create_dir_all(&data).unwrap();
        let uptime_millis = self.random.random_range(0..1_000_000_000);
        let ahead_millis = self.random.random_range(-50..=50);
        self.machines.push(Machine {
            name,
            role,
            is_portable: self.random.random_bool(self.scenario.portable),
            clock: Arc::new(MachineClock::new(self.time.clone(), uptime_millis, ahead_millis)),
            id: None,
            data,
            boots: 0,
            state_version: nexus_domain::STATE_VERSION,
            process: None,
            is_claimed: false,
        });
        self.machines.len() - 1
    }

    /// Returns the configuration of a machine's node.
    pub(crate) fn config(&self, machine: usize, jobs: Jobs) -> Config {
        let machine = &self.machines[machine];
        Config {
            data: machine.data.clone(),
            name: machine.name.clone(),
            host: machine.name.clone(),
            bind: SocketAddr::from(([0, 0, 0, 0], 0)),
            advertise: Vec::new(),
            portable: machine.is_portable,
            availability: self.scenario.availability(),
            timing: self.scenario.timing,
            software: "simulation".to_owned(),
            clock: machine.clock.clone(),
            jobs,
        }
    }

    /// Starts a machine's node on its data folder.
    pub(crate) fn start(&mut self, machine: usize) {
        self.discard_process(machine);
        let random = StdRng::from_rng(&mut self.random);
        let Machine { name, data, .. } = &self.machines[machine];
        self.trace.of(name).event(format_args!("starts"));
        let disk = Disk::new(data.clone(), self.scenario.sync_millis.clone(), random);
        let process = Process::new(name, disk);
        let config = self.config(machine, process.host.jobs.clone());
        process.open(self.net.clone(), config, self.machines[machine].state_version);
        self.machines[machine].process = Some(process);
    }

    /// Stops stepping a machine's process.
    pub(crate) fn freeze(&mut self, machine: usize, freeze: Freeze) {
        let Machine { name, id: Some(id), process: Some(process), .. } =
            &mut self.machines[machine]
        else {
            return;
        };
        self.trace.of(name).event(format_args!("is {freeze:?}"));
        process.frozen = Some((freeze, self.time.now()));
        self.net.set_frozen(*id, true);
    }

    /// Steps a frozen process again.
    pub(crate) fn resume(&mut self, machine: usize) {
        let Machine { name, id: Some(id), process: Some(process), .. } =
            &mut self.machines[machine]
        else {
            return;
        };
        self.trace.of(name).event(format_args!("resumes"));
        process.frozen = None;
        self.net.set_frozen(*id, false);
    }

    /// Ends a machine's process at once, and keeps the files that survive for the next start.
    pub(crate) fn crash(&mut self, machine: usize, loses_power: bool) {
        self.freeze(machine, Freeze::Dead);
        let Machine { name, data, boots, process: Some(process), .. } = &mut self.machines[machine]
        else {
            return;
        };
        *boots += 1;
        *data = self.folder.join(format!("{name}-{boots}"));
        process.disk.copy_to(data);
        if loses_power && process.disk.lose_unsynced(data) {
            self.trace.count("unsynced log lost");
        }
    }

    /// Copies the data folder of a running machine, and returns the copy.
    pub(crate) fn copy_folder(&self, machine: usize) -> PathBuf {
        let Machine { name, process, .. } = &self.machines[machine];
        let copy = self.folder.join(format!("{name}-copy"));
        process.as_ref().unwrap().disk.copy_to(&copy);
        copy
    }

    /// Takes a machine and its disk away for good.
    pub(crate) fn destroy(&mut self, machine: usize) {
        self.trace.of(&self.machines[machine].name).event(format_args!("is gone for good"));
        self.discard_process(machine);
        self.machines[machine].id = None;
        self.workloads.iter().for_each(|workload| workload.machine_lost(machine));
    }

    /// Drops a machine's process, which breaks its connections.
    pub(crate) fn discard_process(&mut self, machine: usize) {
        let machine = &mut self.machines[machine];
        if let Some(id) = machine.id {
            self.net.detach(id);
            self.net.set_frozen(id, false);
        }
        machine.process = None;
    }

    /// Returns the machine that leads under the highest ballot, among those that run.
    pub(crate) fn leader(&self) -> Option<usize> {
        let ballot =
            |machine: &Machine| machine.running().and(machine.process.as_ref()?.probe.leads);
        let ballots = self.machines.iter().map(ballot).zip(0..);
        ballots.filter(|(ballot, _)| ballot.is_some()).max().map(|(_, machine)| machine)
    }

    /// Returns the nodes that run.
    pub(crate) fn nodes(&self) -> Vec<Node> {
        self.machines.iter().filter_map(Machine::running).cloned().collect()
    }

    /// Steps every machine once, and checks the invariants.
    pub(crate) fn round(&mut self) -> Result<(), Violation> {
        let millis = self.scenario.round_millis;
        let count = self.machines.len();
        let first = self.random.random_range(0..count.max(1));
        for machine in (first..count).chain(0..first) {
            let Machine { id, process: Some(process), .. } = &mut self.machines[machine] else {
                continue;
            };
            process.step(&self.time, millis);
            let silent = process.frozen.map_or(0, |(_, since)| self.time.now() - since);
            if (IDLE_TIMEOUT_MILLIS..IDLE_TIMEOUT_MILLIS + millis).contains(&silent) {
                self.net.disconnect(id.unwrap());
            }
        }
        self.time.advance(millis);
        (0..count).try_for_each(|machine| self.boot_workloads(machine))?;
        if self.is_forking {
            let mut processes = self.machines.iter().filter_map(|it| it.process.as_ref());
            return processes
                .try_for_each(|it| it.node.iter().try_for_each(|node| check_alive(it, node)));
        }
        self.trace.check()?;
        self.observe()
    }

    /// Starts the workloads on a node that has just opened.
    fn boot_workloads(&mut self, number: usize) -> Result<(), Violation> {
        let machine = &mut self.machines[number];
        let opening = |process: &&mut Process| process.node.is_none() && process.frozen.is_none();
        let Some(process) = machine.process.as_mut().filter(opening) else { return Ok(()) };
        let Some(opened) = process.opened.get().cloned() else { return Ok(()) };
        let refused = |error| Violation::new("a node starts", format!("{}: {error}", machine.name));
        let node = Node {
            machine: number,
            name: machine.name.clone(),
            cluster: opened.map_err(refused)?,
            jobs: process.host.jobs.clone(),
            clock: machine.clock.clone(),
            true_clock: machine.clock.clone(),
            data: machine.data.clone(),
            trace: self.trace.of(&machine.name),
        };
        if !self.is_forking {
            for workload in &self.workloads {
                process.enter(|| workload.boot(&node, self.random.random()));
            }
        }
        process.node = Some(node);
        Ok(())
    }

    fn observe(&mut self) -> Result<(), Violation> {
        let mut observed = Vec::new();
        for process in self.machines.iter_mut().filter_map(|machine| machine.process.as_mut()) {
            let Some(node) = process.node.as_ref() else {
                continue;
            };
            if process.frozen.is_some() {
                continue;
            }
            let now = node.cluster.probe();
            let before = std::mem::replace(&mut process.probe, now);
            let seen = Observation { node, before, now };
            self.invariants.record(&seen)?;
            observed.push((&*process, before));
        }
        for (process, before) in observed {
            let node = process.node.as_ref().unwrap();
            let now = process.probe;
            process.enter(|| {
                self.invariants.check(&Observation { node, before, now })?;
                if now.applied != before.applied {
                    self.workloads.iter().try_for_each(|workload| workload.check(node))?;
                }
                check_alive(process, node)
            })?;
        }
        Ok(())
    }
}

/// Checks that a node has not given up, unless it was told to stop or its disk fails.
fn check_alive(process: &Process, node: &Node) -> Result<(), Violation> {
    match &*node.cluster.fatal().borrow() {
        Some(why) if !process.is_stopping && !process.disk.fails() => {
            Err(Violation::new("a node keeps running", format!("{}: {why}", node.name)))
        }
        Some(_) | None => Ok(()),
    }
}
