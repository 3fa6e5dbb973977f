//! A cache of token counts per session file. Files only grow, so only new lines are parsed.

use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use nexus_vendors::sessions::Ledger;
use nexus_vendors::sessions::files::{SessionFile, is_compressed};
use nexus_vendors::sessions::source::{UNPACKED_BYTES_MAX, open, open_all};

use super::lines::each_object;
use super::scan::mark;

/// Number of cached files and answers, about 50 MB. Beyond that the cache is cleared.
const CACHED_MAX: usize = 500_000;

/// The ledgers of the files that were read.
#[derive(Debug, Default)]
pub(super) struct Ledgers(Mutex<Cache>);

#[derive(Debug, Default)]
struct Cache {
    files: BTreeMap<PathBuf, (SessionFile, Progress)>,
    /// The number of files plus the number of answers.
    count: usize,
}

/// A ledger, and the part of its file that it covers.
#[derive(Debug, Clone, Default)]
struct Progress {
    ledger: Arc<Ledger>,
    end: u64,
    /// The bytes before `end`, to detect that the file was replaced.
    mark: Vec<u8>,
}

impl Progress {
    /// Parses the lines that were appended, or all lines if the file was replaced.
    fn advance(&mut self, file: &SessionFile) -> io::Result<()> {
        let parse = file.reader().usage_parser().ok_or(io::ErrorKind::Unsupported)?;
        if is_compressed(&file.path) || mark(file, self.end)? != self.mark {
            *self = Self::default();
        }
        let home = file.other_home.as_deref();
        let lines = match is_compressed(&file.path) {
            true => Box::new(open_all(&file.path, home)?.take(UNPACKED_BYTES_MAX)),
            false => open(&file.path, home, self.end, file.size)?,
        };
        let ledger = Arc::make_mut(&mut self.ledger);
        self.end += each_object(lines, |object| parse(ledger, file, object).is_ok());
        self.mark = mark(file, self.end)?;
        Ok(())
    }
}

impl Ledgers {
    /// Returns the ledger of a file. An unreadable file gets an answer of unknown cost.
    pub(super) fn read(&self, file: &SessionFile) -> Arc<Ledger> {
        let before = nexus_rt::lock(&self.0).files.get(&file.path).cloned();
        let mut progress = match before {
            Some((known, progress)) if known == *file => return progress.ledger,
            Some((_, progress)) => progress,
            None => Progress::default(),
        };
        if progress.advance(file).is_err() {
            let ledger = Arc::make_mut(&mut progress.ledger);
            ledger.waits_since = None;
            ledger.record(&file.path, file.modified_millis(), None);
            return progress.ledger;
        }
        let ledger = Arc::clone(&progress.ledger);
        let mut cache = nexus_rt::lock(&self.0);
        if cache.count >= CACHED_MAX {
            *cache = Cache::default();
        }
        let old = cache.files.insert(file.path.clone(), (file.clone(), progress));
        cache.count += 1 + ledger.answers.len();
        cache.count -= old.map_or(0, |(_, old)| 1 + old.ledger.answers.len());
        ledger
    }
}
