//! All output of the CLI: data goes to standard output, everything else to standard error.
//!
//! Much of it is untrusted text, so terminal control sequences are escaped.
//!
//! Commands block until their output is written. Long-running processes (a node or an MCP server)
//! never block: their output goes through the same queue as their log.

mod pager;
mod table;
mod wrap;

use std::io::Write as _;
use std::os::fd::AsFd;

use anstyle::{AnsiColor, Style};
use comfy_table::{ColumnConstraint, ContentArrangement};
use nexus_node_format::health::HealthLevel;
use nexus_node_format::{join_names, time};
use nexus_rt::terminal::escaped;
use nexus_rt::{Clock as _, SystemClock, console};
use serde::Serialize;

use crate::Failure;

/// The output of a command.
#[derive(Debug)]
pub struct Out {
    json: bool,
    is_blocking: bool,
    /// The first failure to write data.
    failure: Option<std::io::Error>,
}

impl Out {
    /// Creates the output of a command. With `json`, results and errors are JSON on standard
    /// output.
    pub fn new(json: bool) -> Self {
        Self { json, is_blocking: true, failure: None }
    }

    /// Creates the non-blocking output of a long-running process.
    pub fn non_blocking() -> Self {
        Self { json: false, is_blocking: false, failure: None }
    }

    /// Returns whether answers are JSON.
    pub fn is_json(&self) -> bool {
        self.json
    }

    /// Returns whether some data could not be written.
    pub(crate) fn has_lost_data(&self) -> bool {
        self.failure.is_some()
    }

    /// Fails if some data could not be written. A closed pipe is not an error: its reader, such as
    /// `head`, wants no more.
    ///
    /// # Errors
    /// For example, if the disk is full.
    pub fn finish(&mut self) -> Result<(), Failure> {
        if self.is_blocking {
            self.note_outcome(std::io::stdout().flush());
        }
        match self.failure.take() {
            Some(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
                // An error in JSON would go to the same output.
                self.json = false;
                Err(anyhow::Error::new(error).context("cannot write to standard output").into())
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Keeps the first failure to write data.
    pub(crate) fn note_outcome(&mut self, written: std::io::Result<()>) {
        if let Err(error) = written {
            self.failure.get_or_insert(error);
        }
    }

    /// Writes one line of data.
    pub fn line(&mut self, text: &str) {
        let text = escaped(text);
        if !self.is_blocking {
            return console::stdout().send(format!("{text}\n").as_bytes());
        }
        let mut stdout = std::io::stdout().lock();
        self.note_outcome(writeln!(stdout, "{text}").and_then(|()| stdout.flush()));
    }

    /// Writes prose. On a terminal, it is wrapped, and continuations are indented by `indent`.
    pub(crate) fn paragraph(&mut self, text: &str, indent: usize) {
        self.line(&wrapped_for(std::io::stdout(), text, indent));
    }

    /// Writes the contents of a file: unchanged to a pipe, escaped to a terminal.
    pub(crate) fn contents(&mut self, text: &str) {
        if std::io::IsTerminal::is_terminal(&std::io::stdout()) {
            return self.line(text);
        }
        let mut stdout = std::io::stdout().lock();
        self.note_outcome(stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()));
    }

    /// Like [`Self::contents`], for one part of a stream. The caller stops at the first error.
    pub(crate) fn contents_part(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        let mut stdout = std::io::stdout().lock();
        if std::io::IsTerminal::is_terminal(&stdout) {
            write!(stdout, "{}", escaped(&String::from_utf8_lossy(bytes)))?;
        } else {
            stdout.write_all(bytes)?;
        }
        stdout.flush()
    }

    /// Clears the screen, and returns whether standard output has one.
    pub(crate) fn clear_screen(&mut self) -> bool {
        let is_terminal = terminal_width(std::io::stdout()).is_some();
        if is_terminal {
            // A closed terminal is not an error.
            write!(std::io::stdout(), "\x1b[H\x1b[J").ok();
        }
        is_terminal
    }

    /// Writes a QR code, black on white regardless of the terminal's colours.
    pub(crate) fn qr_code(&mut self, lines: &str) {
        let style = AnsiColor::Black.on(AnsiColor::BrightWhite);
        for line in lines.lines() {
            self.note_outcome(writeln!(anstream::stdout(), "{style}{line}{style:#}"));
        }
    }

    /// Writes a health summary, in colour if the terminal supports it.
    pub(crate) fn health(&mut self, level: HealthLevel, text: &str) {
        let style = colour(level).on_default();
        let text = wrapped_for(std::io::stdout(), text, 0);
        self.note_outcome(writeln!(anstream::stdout(), "{style}{}{style:#}", escaped(&text)));
    }

    /// Writes one line of data. The parts marked `true` stand out if the terminal supports it.
    pub(crate) fn highlighted(&mut self, parts: &[(&str, bool)]) {
        let style = AnsiColor::Yellow.on_default().bold();
        let show = |(text, is_marked): &(&str, bool)| {
            let text = escaped(text);
            if *is_marked { format!("{style}{text}{style:#}") } else { text.into_owned() }
        };
        self.note_outcome(writeln!(
            anstream::stdout(),
            "{}",
            parts.iter().map(show).collect::<String>()
        ));
    }

    /// Writes lines in their styles, if the terminal supports them. More lines than fit on the
    /// screen go to the user's pager.
    pub(crate) fn paged(&mut self, lines: &[(Style, &str)]) {
        let choice = anstream::AutoStream::choice(&std::io::stdout());
        let mut text = String::new();
        for (style, line) in lines {
            let style = if choice == anstream::ColorChoice::Never { Style::new() } else { *style };
            text.push_str(&format!("{style}{}{style:#}\n", escaped(line)));
        }

        if !pager::is_needed(&text) || !pager::show(&text) {
            self.note_outcome(std::io::stdout().write_all(text.as_bytes()));
        }
    }

    /// Writes a value as JSON, in one document.
    pub fn value(&mut self, value: &impl Serialize) {
        match serde_json::to_string_pretty(value) {
            Ok(text) => self.line(&text),
            Err(error) => self.note(&format!("cannot write the result as JSON: {error}")),
        }
    }

    /// Writes a table with one line for each row. On a terminal, empty columns are left out, and
    /// long cells are shortened to fit.
    pub(crate) fn table(&mut self, header: &[&str], rows: Vec<Vec<String>>) {
        let mut table = table::new(header, rows);
        let hidden =
            terminal_width(std::io::stdout()).map(|width| table::fit(&mut table, header, width));
        self.line(&table.trim_fmt());
        if let Some(hidden) = hidden.filter(|hidden| !hidden.is_empty()) {
            let hidden = join_names(&hidden, "and");
            self.hint(&format!("to see {hidden}, widen the terminal or add `| cat`"));
        }
    }

    /// Writes a table of text that must be read in full. On a terminal, long cells are wrapped.
    pub(crate) fn wrapped_table(&mut self, header: &[&str], rows: Vec<Vec<String>>) {
        let mut table = table::new(header, rows);
        if let Some(width) = terminal_width(std::io::stdout()) {
            table.set_content_arrangement(ContentArrangement::Dynamic).set_width(width);
            table.set_constraints([ColumnConstraint::ContentWidth]);
        }
        self.line(&table.trim_fmt());
    }

    /// Writes a remark that is not data.
    pub fn note(&mut self, text: &str) {
        let text = escaped(text);
        if !self.is_blocking {
            return console::stderr().send(format!("{text}\n").as_bytes());
        }
        // Flushes the log first, to keep the order.
        console::stderr().finish();
        writeln!(std::io::stderr().lock(), "{text}").ok();
    }

    /// Writes a remark in prose, wrapped on a terminal.
    pub(crate) fn remark(&mut self, text: &str) {
        self.wrapped_note(text);
    }

    /// Writes a hint.
    pub fn hint(&mut self, text: &str) {
        self.wrapped_note(&format!("hint: {text}"));
    }

    /// Writes a warning.
    pub fn warning(&mut self, text: &str) {
        self.wrapped_note(&format!("warning: {text}"));
    }

    /// Writes a remark, wrapped on a terminal. The output of long-running processes is a log, and
    /// keeps its lines.
    fn wrapped_note(&mut self, text: &str) {
        if self.is_blocking {
            self.note(&wrapped_for(std::io::stderr(), text, 2));
        } else {
            self.note(text);
        }
    }

    /// Writes why the command failed. Only the first line is wrapped on a terminal, because further
    /// lines may be text to copy into a file.
    pub fn error(&mut self, text: &str) {
        let Some((first, rest)) = text.split_once('\n') else {
            return self.wrapped_note(&format!("error: {text}"));
        };
        self.wrapped_note(&format!("error: {first}"));
        self.note(rest);
    }
}

impl nexus_client::Output for Out {
    fn is_json(&self) -> bool {
        self.json
    }

    fn json(&mut self, value: &serde_json::Value) {
        self.value(value);
    }

    fn line(&mut self, text: &str) {
        Self::line(self, text);
    }

    fn paragraph(&mut self, text: &str, indent: usize) {
        Self::paragraph(self, text, indent);
    }

    fn note(&mut self, text: &str) {
        Self::note(self, text);
    }

    fn hint(&mut self, text: &str) {
        Self::hint(self, text);
    }

    fn warning(&mut self, text: &str) {
        Self::warning(self, text);
    }

    fn error(&mut self, text: &str) {
        Self::error(self, text);
    }
}

/// Formats a past time for a table: as an age on a terminal, and in full in a pipe.
pub(crate) fn time_cell(millis: u64) -> String {
    if terminal_width(std::io::stdout()).is_some() {
        time::ago(SystemClock.wall_millis().saturating_sub(millis))
    } else {
        time::local_time(millis)
    }
}

/// Like [`time_cell`], for a timestamp. Other text is returned unchanged.
pub(crate) fn age_cell(timestamp: &str) -> String {
    time::millis(timestamp).map_or_else(|| timestamp.to_owned(), time_cell)
}

/// Formats a past or future timestamp for a table: briefly on a terminal, and in full in a pipe.
pub(crate) fn date_cell(timestamp: &str) -> String {
    if let Some(millis) = time::millis(timestamp)
        && terminal_width(std::io::stdout()).is_some()
    {
        return time::short_time(millis, SystemClock.wall_millis());
    }
    time::local_text(timestamp)
}

/// Wraps prose if the stream is a terminal.
fn wrapped_for(stream: impl AsFd, text: &str, indent: usize) -> String {
    terminal_width(stream)
        .map_or_else(|| text.to_owned(), |width| wrap::wrap(text, usize::from(width), indent))
}

/// Returns the width of the terminal, if the stream is one. `COLUMNS` overrides its size.
fn terminal_width(stream: impl AsFd) -> Option<u16> {
    let size = rustix::termios::tcgetwinsize(stream).ok()?;
    Some(nexus_node_config::columns().unwrap_or(size.ws_col)).filter(|columns| *columns > 0)
}

/// Returns the terminal colour of a health level.
fn colour(level: HealthLevel) -> AnsiColor {
    match level {
        HealthLevel::Good => AnsiColor::Green,
        HealthLevel::Fair => AnsiColor::Yellow,
        HealthLevel::Bad => AnsiColor::Red,
    }
}
