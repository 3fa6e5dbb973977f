//! The course of the demo. Its scene follows from the machines that are on and from the task's
//! progress, so the viewer can press any button at any time.

use std::time::Duration;

use anyhow::Context as _;
use nexus_node_web::demo::guide::{Guide, Proof, Said, Scene, Shown, Switch};
use nexus_ops::demo::{Conversation, Demo, LAPTOP, Line, MACHINES, Progress, SERVER, Task};
use tokio::time::{Instant, sleep};

use super::viewer::Viewer;

/// The interval between two looks at the task and the conversation.
const POLL_INTERVAL: Duration = Duration::from_millis(150);
/// The time in which a node answers the press of a button that turns itself off.
const RESPONSE_TIME: Duration = Duration::from_millis(400);
/// The longest time for one scene, if no viewer decides the pace.
const SCENE_TIMEOUT: Duration = Duration::from_secs(120);

/// The nodes, and the two places in which their story is told.
pub(super) struct Story<'a, 'o> {
    demo: Demo<'a>,
    conversation: &'a Conversation,
    task: Task,
    guide: Guide,
    viewer: &'a mut Viewer<'o>,
    progress: Progress,
    proof: Option<Proof>,
    /// The state that pages show.
    shown: Option<Shown>,
    /// The number of messages that the terminal has shown.
    told_lines: usize,
    /// The start of the current scene.
    since: Instant,
}

/// The next thing that changes the story.
enum Cue {
    Switch(Switch),
    /// The viewer wants the scene's suggestion, or there is no viewer.
    Proceed,
    Observed(Option<Progress>),
    Verified(Proof),
}

impl<'a, 'o> Story<'a, 'o> {
    pub(super) fn new(
        demo: Demo<'a>,
        conversation: &'a Conversation,
        task: Task,
        viewer: &'a mut Viewer<'o>,
    ) -> Self {
        Self {
            guide: Guide::of(&demo.data_folders()),
            demo,
            conversation,
            task,
            viewer,
            progress: Progress::OnLaptop,
            proof: None,
            shown: None,
            told_lines: 0,
            since: Instant::now(),
        }
    }

    /// Plays the story. With a viewer, the nodes keep running after its end.
    pub(super) async fn play(mut self) -> anyhow::Result<()> {
        loop {
            self.publish()?;
            if !self.viewer.is_present() {
                if self.proof.is_some() {
                    return Ok(());
                }
                let scene = self.scene();
                anyhow::ensure!(self.since.elapsed() < SCENE_TIMEOUT, "stuck at {scene:?}");
            }

            match Box::pin(self.next_cue()).await? {
                Cue::Switch(switch) => self.apply(&switch).await?,
                Cue::Proceed => self.proceed().await?,
                Cue::Observed(None) => {}
                Cue::Observed(Some(progress)) => self.note_progress(progress),
                Cue::Verified(proof) => self.note_proof(proof),
            }
        }
    }

    async fn next_cue(&mut self) -> anyhow::Result<Cue> {
        // Without a viewer, the first exchange ends before a machine is turned off.
        let has_next_step = self.prompt().is_some() && self.told_lines >= 2;
        if has_next_step && !self.viewer.is_present() {
            return Ok(Cue::Proceed);
        }

        let is_verifying = self.scene() == Scene::Verifying;
        let Self { demo, conversation, task, guide, viewer, progress, .. } = self;
        let observe = async {
            if is_verifying && let Progress::Merged { commit } = progress {
                demo.verify_files().await.context("a machine lacks the merged files")?;
                let messages = conversation.verify().await.context("the messages differ")?;
                return Ok(Cue::Verified(Proof { messages, commit: commit.clone() }));
            }
            sleep(POLL_INTERVAL).await;
            Ok(Cue::Observed(demo.progress(task).await?))
        };
        tokio::select! {
            switch = guide.pressed() => Ok(Cue::Switch(switch)),
            () = viewer.pressed_enter() => Ok(Cue::Proceed),
            cue = observe => cue,
        }
    }

    fn scene(&self) -> Scene {
        let machines_on = MACHINES.into_iter().filter(|name| self.demo.is_on(name)).count();
        match &self.progress {
            _ if machines_on < 2 => Scene::Blocked,
            _ if self.proof.is_some() => Scene::Proven,
            Progress::OnLaptop | Progress::Waiting if self.demo.is_on(LAPTOP) => Scene::Working,
            Progress::OnServer if self.demo.is_on(SERVER) => Scene::TakenOver,
            Progress::OnLaptop | Progress::Waiting | Progress::OnServer => Scene::Offline,
            Progress::InReview => Scene::Review,
            Progress::Merging => Scene::Merging,
            Progress::Merged { .. } if machines_on < MACHINES.len() => Scene::Merged,
            Progress::Merged { .. } => Scene::Verifying,
        }
    }

    /// Returns the change of a machine that takes the story further.
    fn suggestion(&self) -> Option<Switch> {
        // Only the server can finish the task, so it comes back first.
        let missing = MACHINES.into_iter().rev().find(|name| !self.demo.is_on(name));
        let (machine, is_on) = match (self.scene(), missing) {
            (Scene::Working, None) => (LAPTOP, false),
            (Scene::Working | Scene::Blocked | Scene::Merged, Some(missing)) => (missing, true),
            _ => return None,
        };
        Some(Switch { machine: machine.to_owned(), is_on })
    }

    /// Returns the action that the viewer should take next.
    fn prompt(&self) -> Option<String> {
        if self.scene() == Scene::Review {
            return Some("Approve the task".to_owned());
        }
        let Switch { machine, is_on } = self.suggestion()?;
        Some(format!("Turn {machine} {}", if is_on { "on" } else { "off" }))
    }

    async fn proceed(&mut self) -> anyhow::Result<()> {
        if let Some(switch) = self.suggestion() {
            return self.apply(&switch).await;
        }
        // The viewer may have approved the task in the web UI just before.
        if self.scene() == Scene::Review
            && self.demo.progress(&self.task).await? == Some(Progress::InReview)
        {
            self.demo.approve(&self.task).await.context("cannot approve the task")?;
            self.progress = Progress::Merging;
        }
        Ok(())
    }

    async fn apply(&mut self, switch: &Switch) -> anyhow::Result<()> {
        let Some(machine) = MACHINES.into_iter().find(|name| *name == switch.machine) else {
            return Ok(());
        };
        match (self.demo.is_on(machine), switch.is_on) {
            (false, true) => {
                self.demo.turn_on(machine).await?;
                self.viewer.step(&format!("{machine} is back."));
            }
            (true, false) if self.scene() != Scene::Blocked => self.turn_off(machine).await?,
            (true, _) | (false, false) => {}
        }
        Ok(())
    }

    async fn turn_off(&mut self, machine: &str) -> anyhow::Result<()> {
        let is_serving = self.demo.is_serving(machine);
        self.demo.avoid(machine);
        self.viewer.step(&format!("{machine} is killed, without any warning."));
        if is_serving {
            self.publish()?;
            sleep(RESPONSE_TIME).await;
        }
        self.demo.turn_off(machine).await
    }

    fn note_progress(&mut self, progress: Progress) {
        if progress == self.progress {
            return;
        }
        let id = &self.task.id;
        match &progress {
            Progress::InReview => {
                self.viewer.step(&format!("Task {id} continued on server, and its check passed."));
            }
            Progress::Merged { commit } => {
                self.viewer.step(&format!("Task {id} is merged into main, as {commit:.7}."));
            }
            Progress::OnLaptop | Progress::Waiting | Progress::OnServer | Progress::Merging => {}
        }
        self.progress = progress;
    }

    fn note_proof(&mut self, proof: Proof) {
        let count = proof.messages;
        self.viewer.step(&format!("All three machines have all {count} messages, each once."));
        self.viewer.step("All three have cart.sh from laptop, and tests/cart.sh from server.");
        self.viewer.invite_to_look_around();
        self.proof = Some(proof);
    }

    /// Brings the terminal and the pages up to date.
    fn publish(&mut self) -> anyhow::Result<()> {
        let lines = self.conversation.lines();
        self.tell_first_exchange(&lines);
        if self.told_lines >= 2 {
            let prompt = self.prompt();
            self.viewer.ask(prompt);
        }

        let switch = |name: &str| Switch { machine: name.to_owned(), is_on: self.demo.is_on(name) };
        let shown = Shown {
            scene: self.scene(),
            task: self.task.id.clone(),
            machines: MACHINES.map(switch).into(),
            suggested: self.suggestion(),
            exchange: latest(&lines),
            proof: self.proof.clone(),
        };
        if self.shown.as_ref().is_none_or(|before| before.scene != shown.scene) {
            self.since = Instant::now();
        }
        if self.shown.as_ref() != Some(&shown) {
            self.guide.show(&shown)?;
            self.shown = Some(shown);
        }
        Ok(())
    }

    /// Prints the first question and its answer. The web UI shows the later ones.
    fn tell_first_exchange(&mut self, lines: &[Line]) {
        let first = lines.iter().zip(["asks", "answers"]).skip(self.told_lines);
        for (Line { agent, machine, text, .. }, verb) in first {
            self.viewer.step(&format!("{agent} on {machine} {verb}: {text}"));
            self.told_lines += 1;
        }
    }
}

/// Returns the last two messages. Questions and answers alternate.
fn latest(lines: &[Line]) -> Vec<Said> {
    let numbered = lines.iter().enumerate().skip(lines.len().saturating_sub(2));
    numbered.map(|(number, line)| said(line, number % 2 == 0)).collect()
}

fn said(line: &Line, is_question: bool) -> Said {
    Said {
        is_question,
        agent: line.agent.to_owned(),
        machine: line.machine.to_owned(),
        text: line.text.to_owned(),
        has_arrived: line.has_arrived,
    }
}
