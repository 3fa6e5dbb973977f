//! Identifies processes on this machine, and checks whether they still run.

use nexus_contract::hook::Process;
use nexus_rt::platform;

/// Returns the identity of a running process. `None` if there is no such process, or if the system
/// does not provide its namespace and start time.
pub fn find(id: u32) -> Option<Process> {
    Some(Process { namespace: platform::pid_namespace()?, id, start: platform::process_start(id)? })
}

/// Returns whether a process still runs; `None` if it cannot be seen from here, such as one in a
/// container.
pub fn is_running(process: &Process) -> Option<bool> {
    if platform::pid_namespace()? != process.namespace {
        return None;
    }
    Some(find(process.id).as_ref() == Some(process))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_identity_includes_start_time_and_namespace() {
        let own = find(std::process::id()).unwrap();
        assert_eq!(is_running(&own), Some(true));
        let earlier = Process { start: own.start - 1, ..own.clone() };
        assert_eq!(is_running(&earlier), Some(false), "its number was given again");
        let elsewhere = Process { namespace: "pid:[1]".to_owned(), ..own };
        assert_eq!(is_running(&elsewhere), None);

        let mut child = std::process::Command::new("true").spawn().unwrap();
        let id = child.id();
        // The child exits at once, but its id stays in use until it is reaped.
        let left = find(id);
        child.wait().unwrap();
        assert_eq!(find(id), None, "{left:?}");
    }
}
