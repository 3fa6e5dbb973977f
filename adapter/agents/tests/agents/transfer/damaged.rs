//! Damaged or malicious archives change nothing.

use std::fs;
use std::path::Path;

use nexus_agents::transfer::Manifest;
use serde_json::{Value, json};

use super::support::{ID, Machines, change, everything};

/// Rewrites the archive with another manifest and other file names.
fn rewrite(machines: &Machines, manifest: &Value, rename: impl Fn(&str) -> String) {
    let old = fs::read(machines.archive()).unwrap();
    let mut new = tar::Builder::new(Vec::new());
    for entry in tar::Archive::new(&*old).entries().unwrap() {
        let mut entry = entry.unwrap();
        let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let mut header = entry.header().clone();
        if name == "manifest.json" {
            let text = manifest.to_string();
            header.set_size(text.len() as u64);
            new.append_data(&mut header, name, text.as_bytes()).unwrap();
            continue;
        }
        // `append_data` refuses such names.
        let name = rename(&name);
        let field = &mut header.as_old_mut().name;
        field.fill(0);
        field.iter_mut().zip(name.bytes()).for_each(|(to, byte)| *to = byte);
        header.set_cksum();
        new.append(&header, &mut entry).unwrap();
    }
    fs::write(machines.archive(), new.into_inner().unwrap()).unwrap();
}

fn refused(machines: &Machines) -> String {
    let before = everything(&machines.there.user);
    let error = machines.place(None).unwrap_err().to_string();
    let mut after = everything(&machines.there.user);
    // The agent's own folder may have been created.
    after.retain(|line| !line.ends_with("/.claude") && !line.ends_with("/projects"));
    let mut before = before;
    before.retain(|line| !line.ends_with("/.claude") && !line.ends_with("/projects"));
    assert_eq!(after, before, "{error}");
    error
}

#[test]
fn truncated_archive_is_refused() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    change(&folder);
    machines.pack(&folder, &[]);
    let whole = fs::read(machines.archive()).unwrap();
    // The last blocks of a tar are empty.
    let cuts = (0..whole.len().saturating_sub(1024)).step_by(1499);
    for cut in cuts {
        fs::write(machines.archive(), &whole[..cut]).unwrap();
        let error = refused(&machines);
        assert!(error.contains("try the move again"), "{cut}: {error}");
    }
    for at in (0..whole.len()).step_by(1999) {
        let mut damaged = whole.clone();
        damaged[at] ^= 0x55;
        fs::write(machines.archive(), damaged).unwrap();
        // Damage to the text of a message cannot be detected.
        if machines.place(None).is_ok() {
            fs::remove_dir_all(&machines.there.user).unwrap();
            fs::create_dir(&machines.there.user).unwrap();
        }
    }
}

#[test]
fn archive_can_only_write_its_own_session() {
    let machines = Machines::new();
    let folder = machines.here.user.join("gone");
    machines.pack(&folder, &[]);
    let whole = fs::read(machines.archive()).unwrap();
    let manifest = serde_json::to_value(Manifest::read(&machines.archive()).unwrap()).unwrap();
    let file = format!("session/{ID}.jsonl");
    for name in [
        format!("session/{ID}/../../../../x"),
        format!("session/{ID}/./x"),
        format!("session//{ID}.jsonl"),
        "session/../settings.json".to_owned(),
        "/session/x".to_owned(),
        "session/other.jsonl".to_owned(),
        "folder.bundle".to_owned(),
    ] {
        fs::write(machines.archive(), &whole).unwrap();
        let mut manifest = manifest.clone();
        let bytes = manifest["files"][&file].clone();
        manifest["files"] = json!({ name.clone(): bytes });
        rewrite(&machines, &manifest, |_| name.clone());
        assert!(refused(&machines).contains("damaged"), "{name}");
    }
    for (field, value) in [
        ("session", json!("../x")),
        ("folder", json!(format!("{}/../../x", folder.display()))),
        ("agent", json!("cursor")),
    ] {
        fs::write(machines.archive(), &whole).unwrap();
        let mut manifest = manifest.clone();
        manifest[field] = value;
        rewrite(&machines, &manifest, str::to_owned);
        refused(&machines);
    }
}

#[test]
fn archive_cannot_make_git_run_commands() {
    let machines = Machines::new();
    machines.pack(&machines.repository("pot"), &[]);
    let whole = fs::read(machines.archive()).unwrap();
    let manifest = serde_json::to_value(Manifest::read(&machines.archive()).unwrap()).unwrap();
    for (field, value) in [
        ("/state/settings", json!({"core.fsmonitor": "touch ran"})),
        ("/state/id", json!("--upload-pack=x")),
        ("/commit", json!("--orphan")),
        ("/branch", json!("../../config")),
        ("/branch", json!("--orphan")),
    ] {
        fs::write(machines.archive(), &whole).unwrap();
        let mut manifest = manifest.clone();
        *manifest.pointer_mut(field).unwrap() = value;
        rewrite(&machines, &manifest, str::to_owned);
        refused(&machines);
    }
}

#[test]
fn newer_format_asks_for_an_upgrade() {
    let machines = Machines::new();
    machines.pack(&machines.here.user.join("gone"), &[]);
    rewrite(&machines, &json!({"format": 3, "other": true}), str::to_owned);
    assert!(refused(&machines).contains("upgrade nexus"));
    fs::write(machines.archive(), "no tar").unwrap();
    assert!(refused(&machines).contains("try the move again"));
    assert!(Manifest::read(Path::new("/nowhere")).is_err());
}
