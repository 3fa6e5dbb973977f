//! The trial that runs for a repository: its progress, and its end if a person asks for another.

use std::sync::Mutex;

use nexus_rt::lock;
use tokio::sync::watch;

use super::Commands;
use crate::environments::Local;

/// The state of one repository's trials, of which one runs at a time.
#[derive(Debug, Default)]
pub(super) struct RunningTrial {
    /// The commands and the settings that are being tried.
    inputs: Mutex<Option<(Commands, Local)>>,
    /// The current step, such as "`npm ci`", and its circumstances, such as "on broken sources".
    step: Mutex<(String, &'static str)>,
    /// The number of people's requests that the running trial cannot answer.
    requests: watch::Sender<usize>,
}

/// Runs a function when it is dropped.
struct Guard<F: FnMut()>(F);

impl<F: FnMut()> Drop for Guard<F> {
    fn drop(&mut self) {
        self.0();
    }
}

impl RunningTrial {
    /// Marks a trial as running, until the result is dropped.
    pub(super) fn begin(&self, commands: Commands, local: Local) -> impl Sized {
        *lock(&self.inputs) = Some((commands, local));
        *lock(&self.step) = Default::default();
        Guard(|| *lock(&self.inputs) = None)
    }

    /// Returns whether a trial runs with other commands or settings than these.
    pub(super) fn is_outdated(&self, commands: &Commands, local: &Local) -> bool {
        lock(&self.inputs).as_ref().is_some_and(|it| it.0 != *commands || it.1 != *local)
    }

    /// Makes automatic trials give way, until the result is dropped.
    pub(super) fn request(&self) -> impl Sized {
        self.requests.send_modify(|count| *count += 1);
        Guard(|| self.requests.send_modify(|count| *count -= 1))
    }

    /// Waits until an automatic trial has to give way.
    pub(super) async fn requested(&self) {
        self.requests.subscribe().wait_for(|count| *count > 0).await.ok();
    }

    /// Waits until automatic trials may run again.
    pub(super) async fn answered(&self) {
        self.requests.subscribe().wait_for(|count| *count == 0).await.ok();
    }

    pub(super) fn set_step(&self, step: String) {
        lock(&self.step).0 = step;
    }

    pub(super) fn set_circumstances(&self, words: &'static str) {
        *lock(&self.step) = (String::new(), words);
    }

    /// Describes what runs now, if anything.
    pub(super) fn step(&self) -> Option<String> {
        let is_running = lock(&self.inputs).is_some();
        let (step, circumstances) = lock(&self.step).clone();
        (is_running && !step.is_empty()).then(|| format!("{step} {circumstances}").trim().into())
    }
}
