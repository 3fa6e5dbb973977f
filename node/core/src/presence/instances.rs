//! Gives each running `nexus mcp` process an instance of its own, so that two clients with one name
//! never consume each other's messages.
//!
//! The first process gets the plain id, and the next ones `ID#2` and so on. A process that replaces
//! one that has exited gets that one's id, and with it its unread messages.

use nexus_adapter::process;
use nexus_contract::hook::Process;

use super::Presence;

impl Presence {
    /// Returns the instance of a process: the first of `wanted` and its numbered variants that no
    /// other running process has.
    pub(crate) fn claim_instance(&self, wanted: &str, own: &str) -> String {
        let is_variant = |id: &str| {
            id.strip_prefix(wanted).is_some_and(|rest| rest.is_empty() || rest.starts_with('#'))
        };
        // The exit of a process in a container is not observable, so it would never free its id.
        if !is_running(own) {
            return wanted.to_owned();
        }

        let mut inner = self.lock();
        if let Some(known) = inner.processes.get(own).filter(|known| is_variant(known)) {
            return known.clone();
        }
        inner.processes.retain(|process, id| !is_variant(id) || is_running(process));

        let mut id = wanted.to_owned();
        let mut number = 1;
        while inner.processes.values().any(|taken| *taken == id) {
            number += 1;
            id = format!("{wanted}#{number}");
        }
        inner.make_room_for(own);
        inner.processes.insert(own.to_owned(), id.clone());
        drop(inner);

        self.unsaved.notify_one();
        self.save_now.notify_one();
        id
    }

    /// Records that a process of an instance has announced its exit. The instance stays online if
    /// another process has made its latest call.
    pub fn record_exit(&self, id: &str, incarnation: u64) {
        let has_other_caller = self.lock().liveness.has_other_caller(id, incarnation);
        if !has_other_caller {
            self.record_gone(id);
        }
    }
}

fn is_running(text: &str) -> bool {
    text.parse::<Process>().is_ok_and(|it| process::is_running(&it) == Some(true))
}
