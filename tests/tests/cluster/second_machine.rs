//! A laptop joins a running desktop, uses a result that runs there, and travels twice. Each machine
//! has a network namespace, so the laptop's Chromium can reach the app only through the preview.
#![cfg(target_os = "linux")]

use std::os::unix::fs::symlink;
use std::process::Command;

use nexus_tests::browser::Browser;
use nexus_tests::command::Running;
use nexus_tests::network::Network;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Link, Machine, Team, TeamSetup};
use nexus_tests::{skip, wait};

const DESK: usize = 0;
const LAP: usize = 1;
const PROJECT: [(&str, &str); 6] = [
    (".scripts/Cart", WRITE_APP),
    ("vite.config.js", VITE_CONFIG),
    (".nexus.toml", "preview = 'npm run dev'"),
    (".gitignore", "node_modules"),
    ("package.json", r#"{"type": "module", "scripts": {"dev": "vite"}}"#),
    ("index.html", r#"<button>Empty</button><script type="module" src="/cart.ts"></script>"#),
];
/// Answers a message on Vite's `WebSocket`. The page cannot wait for the event of the connection,
/// which may come before its script has loaded.
const VITE_CONFIG: &str = r#"export default {plugins: [{name: "echo", configureServer(server) {
  server.ws.on("cart:ping", (_, client) => client.send("cart:pong"));
}}]};"#;
/// The agent's work, which Vite has to compile.
const WRITE_APP: &str = r#"cat > cart.ts <<'END'
let count: number = 0;
const button = document.querySelector("button")!;
button.onclick = () => button.textContent = `${++count} items`;
import.meta.hot.on("cart:pong", () => document.title = "connected");
import.meta.hot.send("cart:ping");
END"#;

/// Installs Vite among a machine's toolchains, because its namespace has no way to a registry.
async fn install_vite(machine: &Machine) -> Result<(), String> {
    let folder = machine.home().join(".nvm");
    Command::new("npm").arg("--version").output().map_err(|error| format!("npm: {error}"))?;
    let mut npm = Command::new("npm");
    npm.args(["install", "--no-audit", "--no-fund", "vite@6.4.1", "--prefix"]).arg(&folder);
    let installed = Running::start(npm).wait(TIMEOUT * 5).await;
    symlink(folder.join("node_modules/.bin/vite"), machine.home().join("bin/vite")).unwrap();
    if installed.status.success() { Ok(()) } else { Err(installed.to_string()) }
}

async fn use_the_app(lap: &Machine, id: &str) {
    let mut browser = match Browser::start_beside(Some(&lap.node)).await {
        Ok(browser) => browser,
        Err(why) => return skip("a preview in a browser", why),
    };
    browser.open(&text(&lap.try_nexus(&["open", "--json"]).await.success().json()["url"]));
    browser.wait_until_live();
    let origin = text(&browser.run("location.origin"));
    browser.open(&format!("{origin}/tasks/{id}"));
    browser.wait_until_live();
    browser.click("#review-preview button");
    browser.wait_for("document.querySelector('#review-preview-link')");
    let url = text(&browser.run("document.querySelector('#review-preview-link').href"));
    assert_eq!(lap.nexus(&["task", "preview", id, "--print"]).await.trim(), url);
    browser.run("document.cookie = 'of-the-web-ui=1; path=/'");
    browser.open(&url);
    browser.wait_for("document.title === 'connected'");
    browser.click("button");
    browser.wait_for_text("button", "1 items");
    assert_eq!(browser.run("document.cookie"), "");
}

/// Leaves, adds a to-do before and after a restart, and returns.
async fn travel(team: &mut Team, titles: [&str; 2], options: &[&str]) {
    team.cut_off(LAP);
    for title in titles {
        let lap = &mut team.machines[LAP];
        let added = lap.nexus(&[&["task", "add", title], options].concat()).await;
        assert_eq!(added.contains("Not done yet"), !options.is_empty(), "{added}");
        lap.node.terminate().await;
        lap.node.start(&[]).await;
    }
    team.reconnect();
    wait::until("the to-dos on the desk", TIMEOUT, async || {
        let list = team.machines[DESK].nexus(&["task", "list", "--all"]).await;
        if titles.iter().all(|title| list.contains(title)) { Ok(()) } else { Err(list) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn laptop_joins_previews_a_vite_app_and_travels() {
    let network = match Network::new('j') {
        Ok(network) => network,
        Err(why) => return skip("a second machine, which needs root and ip", why),
    };
    let mut team = TeamSetup::new(Link::Namespaces(network)).start_apart().await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    if let Err(why) = install_vite(desk).await {
        return skip("a preview of a Vite app", why);
    }
    team.create_project(&PROJECT).await;
    desk.add_repository(&["--sandbox"]).await;
    let command = text(&desk.node.invite(&["--mine"]).await["joinCommand"]);
    drop(lap.node.nexus(&Vec::from_iter(command.split(' ').skip(1))).await.success());
    lap.add_repository(&["--sandbox"]).await;
    wait::until("the laptop's hardware", TIMEOUT, async || {
        let shown = lap.nexus(&["machine", "workers"]).await;
        if shown.matches("linux").count() == 2 { Ok(()) } else { Err(shown) }
    })
    .await;
    let add = ["task", "add", "Cart", "-c", "it counts", "--project", "shop", "--json"];
    let id = text(&lap.try_nexus(&add).await.success().json()["task_id"]);
    team.wait_for_stage(&id, "review").await;
    assert!(desk.workspace(&id).is_some() && lap.workspace(&id).is_none());
    use_the_app(lap, &id).await;

    travel(&mut team, ["Queued one", "Queued two"], &["--queue"]).await;
    drop(team.machines[LAP].node.nexus(&["machine", "away"]).await.success());
    travel(&mut team, ["Written one", "Written two"], &[]).await;
    for machine in &team.machines {
        let list = machine.nexus(&["task", "list", "--all"]).await;
        assert_eq!(["Queued ", "Written "].map(|it| list.matches(it).count()), [2, 2], "{list}");
    }
}
