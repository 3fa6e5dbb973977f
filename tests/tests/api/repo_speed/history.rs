//! Generates a large repository with `git fast-import`. Its content is random, so that no transfer
//! gains from compression or deltas.

use std::fs::File;
use std::io::{BufWriter, Read as _, Write as _};
use std::process::{Child, ChildStdin, Stdio};

use data_encoding::BASE64_MIME;
use nexus_tests::repos::Machine;

/// The number of folders with source files, and of the files in each: 50,000 in all.
const FOLDERS: usize = 1_000;
const FOLDER_FILES: usize = 50;
/// The number of commits. Each writes the files of one folder, which makes about 200 MB.
const COMMITS: usize = 2_500;
/// The random bytes in a source file, which has them as lines of Base64.
const SOURCE_BYTES: usize = 1_500;
/// The number and size of the binary files that take the repository to 1 GB.
const LARGE_FILES: usize = 200;
const LARGE_BYTES: usize = 4_000_000;
/// The time of the first commit. git walks history by date, so each commit is a minute later.
const FIRST_SECONDS: usize = 1_700_000_000;

/// Adds an empty first commit to the clone's branch `main`.
pub(super) fn add_root(machine: &Machine) {
    let mut import = Import::start(machine, 1);
    import.commit(0);
    import.finish();
}

/// Adds the source files and their history after the first commit.
pub(super) fn add_sources(machine: &Machine) {
    let mut import = Import::start(machine, 1);
    import.continue_branch();
    for commit in 0..COMMITS {
        import.commit(1 + commit);
        for file in 0..FOLDER_FILES {
            let content = BASE64_MIME.encode(&import.random_bytes(SOURCE_BYTES));
            import.file(&source_path(commit % FOLDERS, file), content.as_bytes());
        }
    }
    import.finish();
}

/// Adds a commit with the large files after that history.
pub(super) fn add_large_files(machine: &Machine) {
    let mut import = Import::start(machine, 0);
    import.continue_branch();
    import.commit(1 + COMMITS);
    for file in 0..LARGE_FILES {
        let content = import.random_bytes(LARGE_BYTES);
        import.file(&format!("assets/{file}.bin"), &content);
    }
    import.finish();
}

/// Returns the path of a source file.
pub(super) fn source_path(folder: usize, file: usize) -> String {
    format!("crate{}/module{}/file{file}.txt", folder / 20, folder % 20)
}

/// A running `git fast-import`.
struct Import {
    git: Child,
    input: BufWriter<ChildStdin>,
    random: File,
}

impl Import {
    fn start(machine: &Machine, compression: u8) -> Self {
        let level = format!("pack.compression={compression}");
        let arguments = ["-c", &level, "fast-import", "--quiet", "--depth=0"];
        let mut git = machine.git_command(&machine.clone_folder(), &arguments);
        let mut git = git.stdin(Stdio::piped()).spawn().unwrap();
        let input = BufWriter::with_capacity(1 << 16, git.stdin.take().unwrap());
        Self { git, input, random: File::open("/dev/urandom").unwrap() }
    }

    /// Makes the next commit a child of the branch's tip on disk.
    fn continue_branch(&mut self) {
        writeln!(self.input, "reset refs/heads/main\nfrom refs/heads/main^0").unwrap();
    }

    /// Begins the commit with this position in the history.
    fn commit(&mut self, number: usize) {
        let committer = format!("Anna <anna@example.com> {} +0000", FIRST_SECONDS + 60 * number);
        writeln!(self.input, "commit refs/heads/main\ncommitter {committer}").unwrap();
        self.data(format!("Change {number}\n").as_bytes());
    }

    fn file(&mut self, path: &str, content: &[u8]) {
        writeln!(self.input, "M 100644 inline {path}").unwrap();
        self.data(content);
    }

    fn data(&mut self, bytes: &[u8]) {
        writeln!(self.input, "data {}", bytes.len()).unwrap();
        self.input.write_all(bytes).unwrap();
    }

    fn random_bytes(&mut self, count: usize) -> Vec<u8> {
        let mut bytes = vec![0; count];
        self.random.read_exact(&mut bytes).unwrap();
        bytes
    }

    fn finish(self) {
        let Self { mut git, input, .. } = self;
        drop(input.into_inner().unwrap());
        assert!(git.wait().unwrap().success(), "git fast-import failed");
    }
}
