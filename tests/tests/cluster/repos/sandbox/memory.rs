//! A command that takes all the memory that the node may use.

use std::fs;
use std::path::{Path, PathBuf};

use nexus_tests::process::text;
use nexus_tests::skip;

use super::trial::pair_with;
use super::{output_of, try_check};
use crate::repos::{DESK, assert_has};

const CGROUPS: &str = "/sys/fs/cgroup";
const LIMIT: &str = "500M";

/// A cgroup with a memory limit, which a process leaves again on drop.
struct Cap {
    folder: PathBuf,
    earlier: PathBuf,
}

impl Cap {
    fn put_on(pid: u32) -> std::io::Result<Self> {
        let groups = fs::read_to_string(format!("/proc/{pid}/cgroup"))?;
        let own = |start: &str| groups.lines().find_map(|it| Some(it.split_once(start)?.1));
        let (earlier, parent, limit, swap) = if let Some(path) = own(":memory:/") {
            let earlier = Path::new(CGROUPS).join("memory").join(path);
            (earlier.clone(), earlier, "memory.limit_in_bytes", "memory.swappiness")
        } else {
            // In version 2, a group with processes can have no limited groups below it.
            let earlier = Path::new(CGROUPS).join(own("0::/").unwrap_or_default());
            (earlier, CGROUPS.into(), "memory.max", "memory.swap.max")
        };
        let cap = Self { folder: parent.join(format!("nexus-tests-{pid}")), earlier };
        fs::create_dir(&cap.folder)?;
        fs::write(cap.folder.join(limit), LIMIT)?;
        fs::write(cap.folder.join(swap), "0").ok();
        fs::write(cap.folder.join("cgroup.procs"), pid.to_string()).map(|()| cap)
    }
}

impl Drop for Cap {
    fn drop(&mut self) {
        for pid in fs::read_to_string(self.folder.join("cgroup.procs")).unwrap_or_default().lines()
        {
            fs::write(self.earlier.join("cgroup.procs"), pid).ok();
        }
        fs::remove_dir(&self.folder).ok();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn command_that_eats_memory_is_killed_and_the_node_stays_up() {
    let team = pair_with(&[]).await;
    let desk = &team.machines[DESK];
    let _cap = match Cap::put_on(desk.node.pid()) {
        Ok(cap) => cap,
        Err(why) => return skip("memory limits, which need root", why.to_string()),
    };
    let eat = "/usr/bin/python3 -c 'all = [b\"x\" * 10**7 for _ in range(200)]'";
    let found = try_check(desk, eat, &[]).await;
    assert_eq!(found["result"]["passed"], false, "{found}");
    assert_has(&text(&found["result"]["output"]), "memory ran out");
    assert_has(&output_of(desk, "echo alive", &[]).await, "alive");
}
