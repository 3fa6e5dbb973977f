//! Moves a session from one home to another: `cargo run -p nexus-agents --example transfer`.
//!
//! ```text
//! transfer pack HOME claude|codex SESSION ARCHIVE [KNOWN_COMMIT...]
//! transfer place HOME ARCHIVE [FOLDER]
//! transfer changes FOLDER
//! ```
#![expect(clippy::print_stdout, reason = "it is a program that prints")]

use std::path::Path;

use nexus_agents::changes::changes;
use nexus_agents::sessions::Sessions;
use nexus_agents::transfer::{pack, place};
use nexus_vendors::Homes;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let homes = |home: &str| Homes::find(Path::new(home), |_| None);
    match arguments.as_slice() {
        ["pack", home, agent, session, archive, known @ ..] => {
            let known: Vec<_> = known.iter().map(|id| (*id).to_owned()).collect();
            let sessions = Sessions::new(homes(home));
            let manifest = pack(&sessions, agent.parse()?, session, &known, Path::new(archive))?;
            println!("{}", serde_json::to_string_pretty(&manifest)?);
        }
        ["place", home, archive, folder @ ..] => {
            let folder = folder.first().map(Path::new);
            let aside = Path::new(home).join("set-aside");
            let placed = place(Path::new(archive), &homes(home), folder, &aside)?;
            println!("{}", serde_json::to_string_pretty(&placed)?);
        }
        ["changes", folder] => {
            println!("{}", serde_json::to_string_pretty(&changes(Path::new(folder))?)?);
        }
        _ => return Err("it takes: pack, place or changes".into()),
    }
    Ok(())
}
