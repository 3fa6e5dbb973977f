//! The Linux side, as `seccomp_unotify(2)` describes it.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use libc::{c_long, c_ulong, seccomp_data, seccomp_notif, seccomp_notif_resp, sock_filter};

use crate::Call;

/// The value of `seccomp_data.arch` for this binary's processor. Calls of others are not watched.
const ARCH: u32 = if cfg!(target_arch = "x86_64") { 0xc000_003e } else { 0xc000_00b7 };
/// The offsets of `nr` and `arch` in `seccomp_data`.
const NUMBER_OFFSET: u32 = 0;
const ARCH_OFFSET: u32 = 4;
/// The longest path that is read.
const PATH_BYTES_MAX: usize = 1_024;
/// The size of `sockaddr_un`, which is the longest address.
const ADDRESS_BYTES_MAX: usize = 110;
/// The state `TCP_LISTEN` in the kernel's table of sockets.
const LISTENING: &str = "0A";

/// The position of a call's path among its arguments.
#[derive(Debug, Clone, Copy)]
enum Form {
    /// The second argument is a socket address.
    Connect,
    Bind,
    /// The first one is a path; the second has the flags of `open`, if this is true.
    Path(bool),
    /// The same, after the descriptor of a folder.
    PathAt(bool),
}

const CALLS: &[(c_long, Form)] = &[
    (libc::SYS_connect, Form::Connect),
    (libc::SYS_bind, Form::Bind),
    (libc::SYS_openat, Form::PathAt(true)),
    (libc::SYS_openat2, Form::PathAt(false)),
    (libc::SYS_newfstatat, Form::PathAt(false)),
    (libc::SYS_statx, Form::PathAt(false)),
    (libc::SYS_faccessat, Form::PathAt(false)),
    (libc::SYS_faccessat2, Form::PathAt(false)),
    (libc::SYS_execve, Form::Path(false)),
    (libc::SYS_chdir, Form::Path(false)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_open, Form::Path(true)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_stat, Form::Path(false)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_lstat, Form::Path(false)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_access, Form::Path(false)),
];

/// The receiver of the calls of one thread, and of all threads and processes that it starts later.
/// Those calls wait until [`Self::run`] takes them, which therefore needs an earlier thread.
#[derive(Debug)]
pub struct Watcher(OwnedFd);

impl Watcher {
    /// Starts to hold the calling thread's calls on sockets and files. The process must have given
    /// up new privileges, as it has in bubblewrap.
    ///
    /// # Errors
    /// Before Linux 5.7, or if another watcher has these calls already. Nothing is held then.
    pub fn install() -> io::Result<Self> {
        let mut program = filter(&Vec::from_iter(CALLS.iter().map(|(number, _)| *number as u32)));
        let program = libc::sock_fprog { len: program.len() as u16, filter: program.as_mut_ptr() };
        let install = |version_flag: c_ulong| {
            let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER
                | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW
                | version_flag;
            let mode = c_ulong::from(libc::SECCOMP_SET_MODE_FILTER);
            // SAFETY: `program` and its instructions outlive the call, which only reads them.
            let file = unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program) };
            if file < 0 {
                return Err(io::Error::last_os_error());
            }
            // SAFETY: the call has returned a new descriptor, which nothing else owns.
            Ok(Self(unsafe { OwnedFd::from_raw_fd(file as i32) }))
        };
        // The second flag has no effect. It fails on kernels that cannot let a call continue.
        install(libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV)
            .or_else(|_| install(libc::SECCOMP_FILTER_FLAG_TSYNC_ESRCH))
    }

    /// Passes each call to `report`, before it continues. Returns only if the kernel fails.
    pub fn run(self, mut report: impl FnMut(Call)) {
        let file = self.0.as_raw_fd();
        // SAFETY: this request takes a number. It switches to the watcher without delay; kernels
        // before 6.6 refuse it.
        unsafe { libc::ioctl(file, libc::SECCOMP_IOCTL_NOTIF_SET_FLAGS, 1 as c_ulong) };
        loop {
            let data = seccomp_data { nr: 0, arch: 0, instruction_pointer: 0, args: [0; 6] };
            let mut held = seccomp_notif { id: 0, pid: 0, flags: 0, data };
            // SAFETY: the kernel writes one `seccomp_notif`, whose size the request encodes.
            if unsafe { libc::ioctl(file, libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut held) } < 0 {
                // The caller may have been interrupted or killed.
                match io::Error::last_os_error().raw_os_error() {
                    Some(libc::EINTR | libc::ENOENT) => continue,
                    _ => return,
                }
            }
            if let Some(call) = read(&held) {
                report(call);
            }
            let flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32;
            let mut answer = seccomp_notif_resp { id: held.id, val: 0, error: 0, flags };
            // SAFETY: the kernel reads one `seccomp_notif_resp`. It fails if the caller is gone.
            unsafe { libc::ioctl(file, libc::SECCOMP_IOCTL_NOTIF_SEND, &raw mut answer) };
        }
    }
}

/// Returns a BPF program that holds the calls with these numbers.
fn filter(numbers: &[u32]) -> Vec<sock_filter> {
    let step = |code: u32, k: u32, jt: usize, jf: usize| sock_filter {
        code: code as u16,
        jt: jt as u8,
        jf: jf as u8,
        k,
    };
    let load = |offset| step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset, 0, 0);
    let compare = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
    let end = |action| step(libc::BPF_RET | libc::BPF_K, action, 0, 0);
    let count = numbers.len();
    let mut all = vec![load(ARCH_OFFSET), step(compare, ARCH, 0, count + 1), load(NUMBER_OFFSET)];
    all.extend(numbers.iter().enumerate().map(|(at, it)| step(compare, *it, count - at, 0)));
    all.extend([end(libc::SECCOMP_RET_ALLOW), end(libc::SECCOMP_RET_USER_NOTIF)]);
    all
}

/// Reads a call's arguments. The kernel may deny that, such as for a daemon that has left its
/// parent.
fn read(held: &seccomp_notif) -> Option<Call> {
    let mut known = CALLS.iter();
    let (_, form) = known.find(|(number, _)| *number == c_long::from(held.data.nr))?;
    let process = PathBuf::from(format!("/proc/{}", held.pid));
    let bytes_at = |address: u64, length: usize| {
        let mut bytes = vec![0; length];
        let count = File::open(process.join("mem")).ok()?.read_at(&mut bytes, address).ok()?;
        bytes.truncate(count);
        Some(bytes)
    };
    let [first, second, third, ..] = held.data.args;
    let (is_in_working_folder, path, flags) = match *form {
        Form::Connect | Form::Bind => {
            let address = bytes_at(second, (third as usize).min(ADDRESS_BYTES_MAX))?;
            return socket_call(&address, matches!(form, Form::Bind));
        }
        Form::Path(has_flags) => (true, first, has_flags.then_some(second)),
        Form::PathAt(has_flags) => {
            (first as i32 == libc::AT_FDCWD, second, has_flags.then_some(third))
        }
    };
    let bytes = bytes_at(path, PATH_BYTES_MAX)?;
    let named = path_in(&bytes)?;
    let path = match named.is_absolute() {
        true => named.to_owned(),
        false if is_in_working_folder => fs::read_link(process.join("cwd")).ok()?.join(named),
        // Programs walk through trees in this way, and so find only what exists.
        false => return None,
    };
    let creates = flags.is_some_and(|flags| flags as i32 & libc::O_CREAT != 0);
    Some(if creates { Call::Create(path) } else { Call::Find(path) })
}

fn path_in(bytes: &[u8]) -> Option<&Path> {
    let name = bytes.split(|byte| *byte == 0).next().filter(|name| !name.is_empty())?;
    Some(Path::new(OsStr::from_bytes(name)))
}

/// Decodes a `sockaddr_in`, a `sockaddr_in6` or a `sockaddr_un`.
fn socket_call(bytes: &[u8], is_bind: bool) -> Option<Call> {
    let (family, rest) = bytes.split_first_chunk()?;
    let port = || rest.first_chunk().map(|port| u16::from_be_bytes(*port));
    let address: SocketAddr = match i32::from(u16::from_ne_bytes(*family)) {
        libc::AF_INET => (*rest.get(2..)?.first_chunk::<4>()?, port()?).into(),
        libc::AF_INET6 => (*rest.get(6..)?.first_chunk::<16>()?, port()?).into(),
        libc::AF_UNIX if !is_bind => {
            return path_in(rest).filter(|it| it.is_absolute()).map(|it| Call::Find(it.into()));
        }
        _ => return None,
    };
    Some(if is_bind { Call::Bind(address) } else { Call::Connect(address) })
}

/// Returns the TCP ports on which a program of this network namespace listens.
#[must_use]
pub fn listening_ports() -> BTreeSet<u16> {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(fs::read_to_string);
    let port = |line: &str| match Vec::from_iter(line.split_whitespace())[..] {
        [_, local, _, LISTENING, ..] => u16::from_str_radix(local.rsplit(':').next()?, 16).ok(),
        _ => None,
    };
    tables.iter().flatten().flat_map(|table| table.lines()).filter_map(port).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_any_length_are_read_without_a_panic() {
        let mut v6 = [0; 28];
        v6[..2].copy_from_slice(&(libc::AF_INET6 as u16).to_ne_bytes());
        v6[3] = 80;
        v6[23] = 1;
        for length in 0..=v6.len() {
            let expected = (length >= 24).then(|| Call::Bind("[::1]:80".parse().unwrap()));
            assert_eq!(socket_call(&v6[..length], true), expected, "{length}");
        }
        let unix = [&(libc::AF_UNIX as u16).to_ne_bytes()[..], b"/run/db\0rest"].concat();
        assert_eq!(socket_call(&unix, false), Some(Call::Find("/run/db".into())));
    }

    #[test]
    fn listener_is_among_the_ports() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        assert!(listening_ports().contains(&listener.local_addr().unwrap().port()));
    }
}
