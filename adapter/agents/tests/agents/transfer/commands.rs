//! git runs no command that an agent could have configured.

use std::fs;
use std::path::Path;

use nexus_agents::changes::{ChangesError, changes, changes_within};

use super::support::{Machines, commit, git, write};

/// Defines commands in an included file. Each creates `ran`.
fn configure_commands(folder: &Path, ran: &Path) {
    let run = format!("\"touch {}; cat\"", ran.display());
    let text = format!(
        "[filter \"a=b\"]\nclean={run}\nsmudge={run}\n[diff \"x\"]\ntextconv={run}\ncommand={run}\n\
         [core]\nfsmonitor={run}\n[commit]\ngpgSign\n[gpg]\nprogram={run}\n"
    );
    write(&folder.join(".git/more"), text);
    write(&folder.join(".git/info/attributes"), "* diff=x\nold filter=a=b\n");
    git(folder, &["config", "include.path", "more"]);
}

#[test]
fn commands_of_a_repository_and_its_submodules_never_run() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let inner = machines.repository("pot/sub");
    commit(&folder, "submodule");
    let ran = machines.here.user.join("ran");
    for folder in [&folder, &inner] {
        configure_commands(folder, &ran);
        write(&folder.join("old"), "key\n");
    }
    write(&folder.join("pot.txt"), "visible\n");
    let diff = changes(&folder).unwrap().diff;
    assert!(diff.starts_with("Not shown") && diff.contains("+visible"), "{diff}");
    assert!(!diff.contains("+key"), "{diff}");
    let left = machines.pack(&folder, &[]).left_out.join("\n");
    assert!(left.contains("a=b") && left.contains("inside submodules: sub"), "{left}");
    assert!(!ran.exists());
}

#[test]
fn an_embedded_bare_repository_is_refused() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let bare = machines.here.user.join("bare");
    fs::rename(folder.join(".git"), &bare).unwrap();
    git(&bare, &["config", "core.worktree", bare.to_str().unwrap()]);
    assert!(changes(&bare).unwrap_err().to_string().contains("bare repository"));
}

#[test]
fn changes_stay_within_the_allowed_folders() {
    let machines = Machines::new();
    let private = machines.repository("private");
    let open = machines.here.user.join("open");
    write(&open.join("false/.git"), format!("gitdir: {}/.git\n", private.display()));
    git(&private, &["worktree", "add", "-q", "../open/linked"]);
    let within = |folder: &Path, top: &Path| changes_within(folder, |it| it.starts_with(top));
    assert!(matches!(within(&open.join("false"), &open), Err(ChangesError::NotAllowed)));
    let below = private.join("src");
    assert!(matches!(within(&below, &below), Err(ChangesError::NotAllowed)));
    assert!(within(&open.join("linked"), &open).unwrap().files.is_empty());
}

#[test]
fn a_diff_names_the_submodules_and_nested_repositories_that_it_skips() {
    let machines = Machines::new();
    let folder = machines.repository("pot");
    let submodule = machines.repository("pot/sub");
    commit(&folder, "submodule");
    machines.repository("pot/nested");
    write(&submodule.join("pot.txt"), "edited\n");
    let diff = changes(&folder).unwrap().diff;
    assert_eq!(
        diff,
        "Not shown: changes inside submodules and nested repositories: sub, nested/\n"
    );
}
