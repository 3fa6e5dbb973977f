//! The first process in the sandbox of commands. It starts them, and leads their proxy's port out.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, IoSliceMut, Read as _, Write as _};
use std::mem::MaybeUninit;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread;

use nexus_rt::platform;
use nexus_vendors::driver::task_sandbox::{PROXY_SOCKET, SERVICE_PORT};
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, recvmsg};
use rustix::process::{Pid, Signal, kill_process_group};

use super::client::Request;
use super::ports::EarlierPorts;
use super::services::{Failure, Services};
use super::watch::Paths;
use super::{NOT_FOUND, exit_code, join, pause, proxy, read_confined, serve_each};
use crate::sandbox::plan::{Inside, PROXY_PORT, TO_COMMAND, TO_SERVICE};

/// The number of pauses for which the driver's service may be starting: half a minute.
const SERVICE_WAITS_MAX: u32 = 3_000;
/// The niceness of commands, which gives them a third of the weight of the owner's programs.
const NICENESS: i32 = 5;
/// The highest adjustment of the kernel's score for killing a process.
const KILL_FIRST: i32 = 1_000;

/// The state that the server's threads share.
struct Server {
    inside: Inside,
    /// The project's services, once they are ready or have failed. Commands wait for that.
    services: OnceLock<Mutex<Services>>,
    paths: Paths,
    /// Set when the first command starts.
    earlier_ports: OnceLock<EarlierPorts>,
}

impl Server {
    /// Returns the failure of a service, if commands fail with it.
    fn service_failure(&self) -> Option<Failure> {
        let mut services = nexus_rt::lock(self.services.wait());
        if self.inside.requires_services { services.failure().cloned() } else { None }
    }
}

/// Serves the listening socket that is its standard input.
pub(super) fn run() -> io::Result<u8> {
    let inside = read_confined()?;
    if platform::network_namespace() == inside.host_network {
        return Err(io::Error::other("bubblewrap has not hidden the host's network"));
    }
    forward(PROXY_PORT, None)?;
    for (host, port) in &inside.forwarded {
        // Two rules may name one port, and a low port is reachable only through the proxy.
        forward(*port, Some(format!("{host}:{port}"))).ok();
    }
    give_way_to_the_owner();
    // The supervisor takes all further output for reports of the watcher.
    io::stdout().write_all(b"\n")?;
    let paths = if inside.is_watched { Paths::watch(&inside) } else { Paths::default() };
    let service = inside.service.split_first().map(|(program, arguments)| {
        let mut service = Command::new(program);
        service.envs(&inside.variables);
        service.args(arguments).stdin(Stdio::null()).stdout(Stdio::null());
        service.spawn()
    });
    let service = service.transpose()?;
    let listener = UnixListener::from(io::stdin().as_fd().try_clone_to_owned()?);
    let services = OnceLock::new();
    let earlier_ports = OnceLock::new();
    let server = Arc::new(Server { inside, services, paths, earlier_ports });
    let shared = Arc::clone(&server);
    serve_each(move || listener.accept(), move |(client, _)| serve(client, &shared));
    server.services.get_or_init(|| Mutex::new(Services::start(&server.inside)));
    match service {
        Some(mut service) => service.wait().map(exit_code),
        None => loop {
            thread::park();
        },
    }
}

/// Lowers the priority of this thread and of all that it starts, and has the kernel kill their
/// largest process first when memory runs out. A system that refuses a step runs them all the same.
fn give_way_to_the_owner() {
    rustix::process::nice(NICENESS).ok();
    let own = Path::new(platform::PROCESS_FOLDER.unwrap_or_default()).join("self");
    // Without a controller of processor time, Linux compares sessions instead of processes.
    for (file, value) in [("autogroup", NICENESS), ("oom_score_adj", KILL_FIRST)] {
        std::fs::write(own.join(file), value.to_string()).ok();
    }
}

/// Leads a loopback port to the proxy, or through the proxy to an address.
fn forward(port: u16, address: Option<String>) -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    let relay = move |(client, _): (TcpStream, _)| {
        let Some(address) = &address else { return proxy::serve_inside(client) };
        let mut outside = UnixStream::connect(PROXY_SOCKET)?;
        proxy::open_tunnel(&mut outside, address, "")?;
        client.set_nodelay(true).map(|()| join(client, outside))
    };
    serve_each(move || listener.accept(), relay);
    Ok(())
}

fn serve(client: UnixStream, server: &Server) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
    let mut kind = [0];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(&client, &mut [IoSliceMut::new(&mut kind)], &mut control, platform::RECEIVE_FILES)?;
    if kind == [TO_SERVICE] {
        server.services.wait();
        return connect_to_service().map(|service| join(client, service));
    }
    if kind == [TO_COMMAND] {
        return join_command(client, server);
    }
    let Some(RecvAncillaryMessage::ScmRights(streams)) = control.drain().next() else {
        return Ok(());
    };
    let Ok(streams) = streams.collect::<Vec<_>>().try_into() else { return Ok(()) };
    let mut line = String::new();
    BufReader::new(&client).read_line(&mut line)?;
    run_command(&client, server, serde_json::from_str(&line)?, streams)
}

/// Leads a connection to a port that the command has opened.
fn join_command(mut client: UnixStream, server: &Server) -> io::Result<()> {
    let mut wanted = [0; 2];
    client.read_exact(&mut wanted)?;
    let earlier = server.earlier_ports.get();
    let Some((inside, port)) = earlier.and_then(|it| it.connect_to_new(u16::from_be_bytes(wanted)))
    else {
        return client.write_all(&[0; 2]);
    };
    client.write_all(&port.to_be_bytes())?;
    inside.set_nodelay(true).map(|()| join(client, inside))
}

fn connect_to_service() -> io::Result<TcpStream> {
    for _ in 0..SERVICE_WAITS_MAX {
        match TcpStream::connect((Ipv4Addr::LOCALHOST, SERVICE_PORT)) {
            Ok(service) => return service.set_nodelay(true).map(|()| service),
            Err(_) => pause(),
        }
    }
    Err(io::ErrorKind::TimedOut.into())
}

/// Runs a command and sends its exit code. Kills the command if the client ends first.
fn run_command(
    mut client: &UnixStream,
    server: &Server,
    request: Request,
    [input, output, errors]: [OwnedFd; 3],
) -> io::Result<()> {
    let Some((program, arguments)) = request.program.split_first() else { return Ok(()) };
    let mut report = File::from(output.try_clone()?);
    if let Some(Failure { text, code }) = server.service_failure() {
        writeln!(report, "{text}")?;
        server.paths.report_missing();
        return client.write_all(&[code]);
    }
    server.earlier_ports.get_or_init(EarlierPorts::read);
    let mut command = Command::new(program);
    command.envs(&server.inside.variables);
    command.args(arguments).current_dir(&request.folder).envs(request.variables).process_group(0);
    let mut child = match command.stdin(input).stdout(output).stderr(errors.try_clone()?).spawn() {
        Ok(child) => child,
        Err(error) => {
            writeln!(File::from(errors), "cannot start {program} in the sandbox: {error}")?;
            return client.write_all(&[NOT_FOUND]);
        }
    };
    drop((command, errors));
    // The reader of an agent's command waits for the end of its output.
    let report = if server.inside.requires_services { Some(report) } else { None };
    let group = Pid::from_child(&child);
    let has_exited = &AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(move || {
            if client.read_exact(&mut [0]).is_err() && !has_exited.load(Ordering::SeqCst) {
                // It may have ended just now.
                kill_process_group(group, Signal::KILL).ok();
            }
        });
        let status = child.wait()?;
        has_exited.store(true, Ordering::SeqCst);
        server.paths.report_missing();
        // Tests may have skipped themselves without the service.
        let Some((Failure { text, code }, mut report)) = server.service_failure().zip(report)
        else {
            return client.write_all(&[exit_code(status)]);
        };
        writeln!(report, "\n{text}").and_then(|()| client.write_all(&[code]))
    })
}
