//! The results that a replica gets without git are those of git.

use super::*;

#[test]
fn ref_files_agree_with_git_through_random_updates_and_packing() {
    for (seed, format) in [(1, "sha1"), (2, "sha256")] {
        let fixture = Fixture::with_format(&format!("--object-format={format}"));
        let second = fixture.commit(&fixture.first, &[("a", b"a")]);
        let replica = &fixture.replica;
        for (step, choice) in digest(&SHA256, &[seed]).as_ref().iter().enumerate() {
            let name =
                ["refs/heads/a", "refs/heads/task/1", "refs/nexus/b"][usize::from(choice % 3)];
            let command = match choice / 3 % 4 {
                0 => ["update-ref", name, &fixture.first],
                1 => ["update-ref", name, &second],
                2 => ["update-ref", "-d", name],
                _ => ["pack-refs", "--all", "--prune"],
            };
            replica.git().run(&command).unwrap();
            let of_git = Some(replica.refs_from_git().unwrap());
            assert_eq!(ref_files::read(&replica.folder), of_git, "seed {seed}, step {step}");
        }
        fs::write(replica.folder.join("packed-refs"), format!("{second} refs/heads/cut-o"))
            .unwrap();
        assert_eq!(ref_files::read(&replica.folder), None);
    }
}

#[test]
fn file_of_an_erased_commit_is_not_remembered() {
    let fixture = Fixture::new();
    let commit = fixture.commit(&fixture.first, &[("key", b"secret")]);
    let replica = &fixture.replica;
    assert_eq!(replica.read_file(&commit, "key", 99).unwrap().unwrap(), b"secret");
    let deletions = replica.refs().unwrap().into_keys().map(|name| (name, None)).collect();
    replica.update_refs(&deletions).unwrap();
    replica.git().run(&["gc", "--quiet", "--prune=now"]).unwrap();
    assert!(replica.read_file(&commit, "key", 99).is_err());
}
