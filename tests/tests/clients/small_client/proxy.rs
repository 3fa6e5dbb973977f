//! An HTTP proxy on loopback that needs a password, and tunnels only to the addresses it is given.
//!
//! Its threads end with the test's process.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The user name and password, as a URL has them.
pub(crate) const CREDENTIALS: &str = "ann:p%40ss";

pub(crate) struct Proxy {
    pub(crate) port: u16,
    tunnels: Arc<AtomicUsize>,
}

impl Proxy {
    pub(crate) fn start(allowed: &[String]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = Self { port: listener.local_addr().unwrap().port(), tunnels: Arc::default() };
        let allowed = allowed.to_vec();
        let tunnels = Arc::clone(&proxy.tunnels);
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let allowed = allowed.clone();
                let tunnels = Arc::clone(&tunnels);
                std::thread::spawn(move || serve(&client, &allowed, &tunnels).is_ok());
            }
        });
        proxy
    }

    pub(crate) fn url(&self, credentials: &str) -> String {
        format!("http://{credentials}@127.0.0.1:{}", self.port)
    }

    /// Returns the number of tunnels that were opened.
    pub(crate) fn tunnels(&self) -> usize {
        self.tunnels.load(Ordering::SeqCst)
    }
}

fn serve(mut client: &TcpStream, allowed: &[String], tunnels: &AtomicUsize) -> std::io::Result<()> {
    let mut head = String::new();
    let mut byte = [0];
    while !head.ends_with("\r\n\r\n") {
        client.read_exact(&mut byte)?;
        head.push(char::from(byte[0]));
    }
    let refuse = |mut client: &TcpStream, status: &str| write!(client, "HTTP/1.0 {status}\r\n\r\n");
    let password = data_encoding::BASE64.encode(b"ann:p@ss");
    if !head.contains(&format!("Proxy-Authorization: Basic {password}\r\n")) {
        return refuse(client, "407 Proxy Authentication Required");
    }
    let Some(target) = allowed.iter().find(|it| head.starts_with(&format!("CONNECT {it} "))) else {
        return refuse(client, "403 Forbidden");
    };
    let Ok(server) = TcpStream::connect(target) else { return refuse(client, "502 Bad Gateway") };
    tunnels.fetch_add(1, Ordering::SeqCst);
    client.write_all(b"HTTP/1.0 200 Connection established\r\n\r\n")?;
    std::thread::scope(|scope| {
        scope.spawn(|| pipe(&server, client));
        pipe(client, &server);
    });
    Ok(())
}

/// Copies until one side closes, and then closes the other.
fn pipe(mut from: &TcpStream, mut to: &TcpStream) {
    std::io::copy(&mut from, &mut to).ok();
    to.shutdown(Shutdown::Both).ok();
}
