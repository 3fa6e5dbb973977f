//! Phones that reach a node through a VPN or by name. A phone is curl in a network namespace.
//!
//! Skipped where network namespaces cannot be made.
#![cfg(target_os = "linux")]

use std::process::Command;

use nexus_tests::command::{self, Output, Running};
use nexus_tests::network::Network;
use nexus_tests::process::{Node, Setup, TIMEOUT, text};
use nexus_tests::{skip, wait};
use serde_json::Value;
use tempfile::TempDir;

/// Prints the IPv4 address of a `.local` name. It asks as Android does, from any port.
const RESOLVE: &str = r#"
import re, socket, sys
labels = b"".join(bytes([len(it)]) + it.encode() for it in sys.argv[1].split("."))
s = socket.socket(type=socket.SOCK_DGRAM)
s.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton("10.78.0.2"))
s.settimeout(1)
s.sendto(b"\0\1\0\0\0\1\0\0\0\0\0\0" + labels + b"\0\0\1\0\1", ("224.0.0.251", 5353))
print(socket.inet_ntoa(re.search(rb"\0\x01[\0\x80]\x01....\0\x04(....)", s.recv(9000), re.S)[1]))
"#;
/// A name such as Tailscale's `MagicDNS` gives.
const VPN_NAME: &str = "desk.tail1234.ts.net";

/// A node at 10.78.0.1 and a phone at 10.78.0.2.
struct Home {
    node: Node,
    /// The namespaces of the node and of the phone.
    hosts: [String; 2],
    /// The phone's cookies, and other files.
    folder: TempDir,
    network: Network,
}

impl Home {
    async fn start(letter: char) -> Option<Self> {
        let mut network =
            Network::new(letter).map_err(|why| skip("network namespaces", why)).ok()?;
        let hosts = [network.host(1).unwrap(), network.host(2).unwrap()];
        let namespace = Some(hosts[0].clone());
        let setup = Setup { namespace, arguments: Vec::new(), ..Setup::default() };
        let mut node = Node::with("desk", setup);
        node.start(&[]).await;
        Some(Self { node, hosts, folder: tempfile::tempdir().unwrap(), network })
    }

    async fn link(&self, host: &str) -> Value {
        let words = ["open", "--phone", "--host", host, "--as", "anna", "--json"];
        self.node.nexus(&words).await.success().json()
    }

    /// Requests a page at an address, whatever host its URL has. Prints the page, then a line with
    /// the status and the final URL.
    async fn curl(&self, address: &str, url: &str, flags: &[&str]) -> Output {
        let mut curl = inside(&self.hosts[1], "curl -sSL --noproxy * -m 20 -b cookies -c cookies");
        curl.current_dir(self.folder.path()).args(["--connect-to", &format!("::{address}:")]);
        curl.args(["-w", "\n%{http_code} %{url_effective}"]).args(flags).arg(url);
        command::run(curl).await
    }

    /// Opens a login link, and returns the URL of the session's first page.
    async fn sign_in(&self, address: &str, link: &Value, trust: &[&str]) -> String {
        let entered = self.curl(address, &text(&link["url"]), trust).await.success();
        let (status, url) = last_line(&entered);
        assert_eq!(status, "200", "{entered}");
        url.to_owned()
    }

    /// Asserts that nothing listens on the node's LAN address, which curl reports with code 7.
    async fn assert_lan_is_closed(&self, page: &str) {
        let ended = self.curl("10.78.0.1", page, &["-k"]).await;
        assert_eq!(ended.status.code(), Some(7), "{ended}");
    }

    /// Waits until a name has an address, and the session's page is there.
    async fn wait_for_page(&self, name: &str, address: &str, page: &str) {
        wait::until(&format!("{name} at {address}"), TIMEOUT, async || {
            let mut resolve = inside(&self.hosts[1], "python3 -c");
            resolve.args([RESOLVE, name]);
            let found = command::run(resolve).await;
            if found.stdout.trim() == address { Ok(()) } else { Err(found) }
        })
        .await;
        let shown = self.curl(address, page, &["-k"]).await.success();
        assert_eq!(last_line(&shown).0, "200", "{shown}");
    }

    /// Connects the hosts by `WireGuard`, as 100.64.0.1 and 100.64.0.2. Returns the node's
    /// interface, and the `wireguard-go` processes if the kernel has no such module.
    async fn connect_vpn(&self) -> Result<(String, Vec<Running>), String> {
        // The control sockets of all namespaces are in one folder.
        let names = [1, 2].map(|number| format!("wg{}-{number}", std::process::id()));
        let mut daemons = Vec::new();
        let mut public_keys = Vec::new();
        for (host, name) in self.hosts.iter().zip(&names) {
            let run = |line: &str| self.shell(host, line.replace("NAME", name));
            run("wg genkey > NAME.key").await?;
            public_keys.push(run("wg pubkey < NAME.key").await?);
            if run("ip link add NAME type wireguard").await.is_err() {
                run("command -v wireguard-go && test -w /dev/net/tun").await?;
                daemons.push(Running::start(inside(host, &format!("wireguard-go -f {name}"))));
            }
        }
        for (own, other) in [(1_usize, 2_usize), (2, 1)] {
            let host = &self.hosts[own - 1];
            let name = &names[own - 1];
            let key = &public_keys[other - 1];
            let set = format!(
                "wg set {name} listen-port 51820 private-key {name}.key peer {key} \
                 allowed-ips 100.64.0.{other}/32 endpoint 10.78.0.{other}:51820"
            );
            wait::until("the interface", TIMEOUT, async || self.shell(host, set.clone()).await)
                .await;
            let up = format!("ip addr add 100.64.0.{own}/10 dev {name} && ip link set {name} up");
            self.shell(host, up).await?;
        }
        Ok((names[0].clone(), daemons))
    }

    async fn shell(&self, host: &str, line: String) -> Result<String, String> {
        let mut shell = inside(host, "sh -c");
        shell.arg(line).current_dir(self.folder.path());
        let ended = command::run(shell).await;
        if ended.status.success() {
            Ok(ended.stdout.trim().to_owned())
        } else {
            Err(ended.to_string())
        }
    }
}

fn inside(namespace: &str, words: &str) -> Command {
    let mut command = Command::new("ip");
    command.args(["netns", "exec", namespace]).args(words.split(' '));
    command
}

fn last_line(output: &Output) -> (&str, &str) {
    output.stdout.lines().last().and_then(|line| line.split_once(' ')).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn phone_connects_through_wireguard_by_address_and_by_name() {
    let Some(home) = Home::start('w').await else { return };
    let (interface, _daemons) = match home.connect_vpn().await {
        Ok(vpn) => vpn,
        Err(why) => return skip("phones over WireGuard", why),
    };
    let offered = home.node.nexus(&["open", "--phone"]).await.success();
    assert!(offered.stdout.contains("https://10.78.0.1:5690/enter/"), "{offered}");
    assert!(offered.stderr.contains("--host 100.64.0.1"), "{offered}");

    let link = home.link(&interface).await;
    assert_eq!(link["baseUrl"], "https://100.64.0.1:5690");
    home.sign_in("100.64.0.1", &link, &["-k"]).await;

    // A name is refused until the owner has put it into a link.
    let origin = format!("https://{VPN_NAME}:5690");
    let refused = home.curl("100.64.0.1", &origin, &["-k"]).await;
    assert!(refused.stdout.contains("foreign_host"), "{refused}");
    let page = home.sign_in("100.64.0.1", &home.link(VPN_NAME).await, &["-k"]).await;
    let header = format!("Origin: {origin}");
    let form = ["-k", "-H", &header, "-d", "do=invite"];
    let posted = home.curl("100.64.0.1", &format!("{page}machines"), &form).await;
    assert!(posted.stdout.contains("A phone cannot invite"), "{posted}");
    let list = home.node.nexus(&["open", "list", "--json"]).await.json();
    assert_eq!(list["browsers"][0]["url"], origin);
}

#[tokio::test(flavor = "multi_thread")]
async fn lan_is_not_served_while_all_phones_use_the_vpn() {
    let Some(mut home) = Home::start('v').await else { return };
    let (interface, _daemons) = match home.connect_vpn().await {
        Ok(vpn) => vpn,
        Err(why) => return skip("phones over WireGuard", why),
    };
    let page = home.sign_in("100.64.0.1", &home.link(&interface).await, &["-k"]).await;
    home.assert_lan_is_closed(&page).await;

    // The node starts before its VPN has an address.
    let address = |verb: &str| format!("ip addr {verb} 100.64.0.1/10 dev {interface}");
    home.node.terminate().await;
    home.shell(&home.hosts[0], address("del")).await.unwrap();
    home.node.start(&[]).await;
    home.assert_lan_is_closed(&page).await;
    home.shell(&home.hosts[0], address("add")).await.unwrap();
    let shown = wait::until("the port on the VPN", TIMEOUT, async || {
        let ended = home.curl("100.64.0.1", &page, &["-k"]).await;
        if ended.status.success() { Ok(ended) } else { Err(ended) }
    })
    .await;
    assert_eq!(last_line(&shown).0, "200", "{shown}");
    home.assert_lan_is_closed(&page).await;

    home.sign_in("10.78.0.1", &home.link("10.78.0.1").await, &["-k"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn phone_stays_signed_in_by_name_after_the_address_changes() {
    let Some(mut home) = Home::start('p').await else { return };
    let link = home.link("mdns").await;
    let base = text(&link["baseUrl"]);
    let name = base.trim_start_matches("https://").trim_end_matches(":5690");
    assert!(name.starts_with("nexus-") && !name.contains("desk"), "{name}");
    let page = home.sign_in("10.78.0.1", &link, &["-k"]).await;
    home.wait_for_page(name, "10.78.0.1", &page).await;

    home.network.renumber(1, 9);
    home.wait_for_page(name, "10.78.0.9", &page).await;
    home.node.terminate().await;
    home.node.start(&[]).await;
    home.wait_for_page(name, "10.78.0.9", &page).await;
    let later = home.link("mdns").await;
    assert_eq!(
        (&later["baseUrl"], &later["certificate"]),
        (&link["baseUrl"], &link["certificate"])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn phone_can_verify_a_certificate_that_the_owner_supplies() {
    let Some(home) = Home::start('c').await else { return };
    let data = home.node.data().display();
    let create = format!(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=desk \
         -addext subjectAltName=DNS:{VPN_NAME} -keyout '{data}/phone.key' -out '{data}/phone.crt'"
    );
    if let Err(why) = home.shell(&home.hosts[0], create).await {
        return skip("a phone's trusted certificate", why);
    }
    let link = home.link(VPN_NAME).await;
    assert_eq!(link["customCertificate"], true);
    home.sign_in("10.78.0.1", &link, &["--cacert", &format!("{data}/phone.crt")]).await;
}
