//! A container host that belongs to one test, for containers with networks and published ports.
//!
//! It has its own namespaces, so its ports are always free, nothing leaves it, and all its
//! processes end with the test. It has its own storage too, in which the shared images are visible.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use super::Engine;
use crate::command;

/// The first process, which ends when its input closes. Podman's DNS server keeps its state in
/// `/run` whatever the configuration says, and `/etc/resolv.conf` may be a link into that folder.
const INIT: &str = r#"
resolver=$(realpath -m /etc/resolv.conf)
mount -t tmpfs tmpfs /run
[ -e "$resolver" ] || echo 'nameserver 127.0.0.1' | install -D /dev/stdin "$resolver"
ip link set lo up
echo ready
cat
"#;
/// Prints the end of each container's log.
const SHOW_LOGS: &str =
    "podman ps --all; for id in $(podman ps --all --quiet); do podman logs --tail 40 $id; done";

/// The host. Its containers are removed on drop.
#[derive(Debug)]
pub struct Host {
    engine: Engine,
    init: Child,
    _folder: tempfile::TempDir,
}

impl Host {
    /// Creates a host with the configuration and the images of `shared`.
    ///
    /// # Panics
    /// When its folder or its namespaces cannot be created.
    pub fn new(shared: &Engine) -> Self {
        let folder = tempfile::tempdir_in(command::scratch()).expect("a folder can be made");
        let engine = Engine { folder: folder.path().to_owned() };
        let from = shared.folder.display().to_string();
        let to = engine.folder.display().to_string();
        let images = format!("[storage.options]\nadditionalimagestores = [\"{from}/storage\"]\n");
        for (file, more) in [("containers.conf", ""), ("storage.conf", images.as_str())] {
            let text = command::read(&shared.folder.join(file)).replace(&from, &to) + more;
            std::fs::write(engine.folder.join(file), text).expect("a file can be written");
        }
        std::fs::create_dir(engine.folder.join("networks")).expect("a folder can be made");
        let mut init = Command::new("unshare")
            .args(["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"])
            .args(["catatonit", "--", "sh", "-ec", INIT])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("unshare can be started");
        let mut output = BufReader::new(init.stdout.take().expect("the output is piped"));
        let host = Self { engine, init, _folder: folder };
        let mut line = String::new();
        output.read_line(&mut line).expect("the output can be read");
        assert_eq!(line, "ready\n", "the namespaces cannot be created");
        host
    }

    /// Returns a command that runs a program on the host, in the root folder.
    pub fn command(&self, program: &str) -> Command {
        let namespaces = format!("/proc/{}/ns", self.init.id());
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net={namespaces}/net"))
            .arg(format!("--mount={namespaces}/mnt"))
            .arg(format!("--pid={namespaces}/pid_for_children"))
            .arg(program)
            .envs(self.engine.environment());
        command
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.command("sh").args(["-c", SHOW_LOGS]).status().ok();
        }
        // Unlike the processes, the containers' cgroups would outlast the namespaces.
        self.command("podman").args(["rm", "--all", "--force", "--time=0"]).output().ok();
        // This closes the input first.
        self.init.wait().ok();
    }
}
