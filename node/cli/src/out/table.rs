//! Fits tables to the width of the terminal.
//!
//! Each row takes one line. The widest columns are shortened first, and minor ones give way to
//! them. If that is not enough, columns are hidden from the right. Ids and names are always shown
//! in full, because users type them.

use comfy_table::{ColumnConstraint, Table, Width, presets};
use nexus_rt::terminal::plain;

/// Headings of the columns that are always shown in full. So is the first column of every table.
const KEY_HEADINGS: [&str; 6] = ["ID", "NAME", "AGENT", "MACHINE", "SESSION", "RUN"];
/// The minor columns of the list of tasks, the least important first.
const MINOR_HEADINGS: [&str; 2] = ["TOKENS", "ASSIGNEE"];
/// The width below which a task's title is shortened only after those columns are hidden.
const TITLE_WIDTH_MIN: u16 = 30;
/// The width below which a shortened cell is not worth showing.
const SHORTENED_WIDTH_MIN: u16 = 12;
/// The spaces around a cell.
const PADDING: u16 = 2;

/// Returns a table at its full width. Control characters are removed, since cells are untrusted.
pub(super) fn new(header: &[&str], rows: Vec<Vec<String>>) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(header.iter().copied());
    for row in rows {
        table.add_row(row.iter().map(|cell| plain(cell)));
    }
    table
}

/// Fits a table to a width, and returns the headings of the columns that it had to hide.
/// Empty columns are hidden too, but not returned.
pub(super) fn fit<'a>(table: &mut Table, header: &[&'a str], width: u16) -> Vec<&'a str> {
    let is_empty = |index: usize| {
        table.column_cells_iter(index).flatten().all(|cell| cell.content().is_empty())
    };
    let empty: Vec<bool> = (0..header.len()).map(|index| index > 0 && is_empty(index)).collect();
    let widths = header.iter().copied().zip(table.column_max_content_widths());
    let mut columns: Vec<Column<'a>> = widths
        .zip(empty)
        .enumerate()
        .map(|(index, ((heading, width), is_empty))| {
            let is_key = index == 0 || KEY_HEADINGS.contains(&heading);
            Column { heading, width, is_key, is_empty, is_hidden: is_empty }
        })
        .collect();
    let fits = |columns: &[Column<'_>], limit: u16| {
        let shown = columns.iter().filter(|column| !column.is_hidden);
        shown.map(|column| usize::from(column.padded_width(limit))).sum::<usize>()
            <= usize::from(width)
    };
    if header.contains(&"STAGE") {
        for heading in MINOR_HEADINGS {
            if !fits(&columns, TITLE_WIDTH_MIN)
                && let Some(minor) = columns.iter_mut().find(|column| column.heading == heading)
            {
                minor.is_hidden = true;
            }
        }
    }
    while !fits(&columns, SHORTENED_WIDTH_MIN) {
        let last = columns.iter_mut().rfind(|column| !column.is_key && !column.is_hidden);
        let Some(last) = last else { break };
        last.is_hidden = true;
    }
    let limit = (SHORTENED_WIDTH_MIN..=width).rfind(|limit| fits(&columns, *limit));
    let limit = limit.unwrap_or(SHORTENED_WIDTH_MIN);
    table.set_constraints(columns.iter().map(|column| column.constraint(limit)));
    // No cell contains this delimiter, so a cell is cut at its column's edge and not at a space.
    table.set_delimiter('\0').set_truncation_indicator("…");
    for row in table.row_iter_mut() {
        row.max_height(1);
    }
    let hidden = columns.iter().filter(|column| column.is_hidden && !column.is_empty);
    hidden.map(|column| column.heading).collect()
}

struct Column<'a> {
    heading: &'a str,
    /// The width of the widest cell.
    width: u16,
    is_key: bool,
    is_empty: bool,
    is_hidden: bool,
}

impl Column<'_> {
    /// Returns the width if cells are shortened to `limit`. Headings are never shortened.
    fn padded_width(&self, limit: u16) -> u16 {
        let heading = u16::try_from(self.heading.len()).unwrap_or(u16::MAX);
        let width = if self.is_key { self.width } else { self.width.min(limit.max(heading)) };
        width.saturating_add(PADDING)
    }

    fn constraint(&self, limit: u16) -> ColumnConstraint {
        if self.is_hidden {
            return ColumnConstraint::Hidden;
        }
        ColumnConstraint::Absolute(Width::Fixed(self.padded_width(limit)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: [&str; 4] = ["ID", "STATE", "TITLE", "FOLDER"];

    /// Returns the only row of a fitted table, and the hidden columns.
    fn fitted(title: &str, width: u16) -> (String, Vec<&'static str>) {
        let row = ["0123456789-0123456789", "idle", title, "/srv/shop/backend"];
        let mut table = new(&HEADER, vec![row.map(str::to_owned).into()]);
        let hidden = fit(&mut table, &HEADER, width);
        let lines: Vec<String> = table.lines().collect();
        assert_eq!(lines.len(), 2, "{lines:?}");
        (lines[1].trim().to_owned(), hidden)
    }

    #[test]
    fn table_that_fits_is_unchanged() {
        let (row, hidden) = fitted("Add a cart", 80);
        assert_eq!(row, "0123456789-0123456789  idle   Add a cart  /srv/shop/backend");
        assert!(hidden.is_empty());
    }

    #[test]
    fn empty_column_is_left_out() {
        let (row, hidden) = fitted("", 80);
        assert_eq!(row, "0123456789-0123456789  idle   /srv/shop/backend");
        assert!(hidden.is_empty());
    }

    #[test]
    fn widest_column_is_shortened_first() {
        let (row, _) = fitted("Add a cart with coupons that expire", 71);
        assert_eq!(row, "0123456789-0123456789  idle   Add a cart with cou…  /srv/shop/backend");
    }

    #[test]
    fn titles_of_tasks_take_the_place_of_minor_columns() {
        let header = ["ID", "STAGE", "TASK", "ASSIGNEE", "TOKENS", "NOTE"];
        let title = "Add a cart with coupons too";
        let row = ["12", "in progress", title, "task-12 on desk", "19220", &"waits ".repeat(20)];
        let mut table = new(&header, vec![row.map(str::to_owned).into()]);
        assert_eq!(fit(&mut table, &header, 80), ["ASSIGNEE", "TOKENS"]);
        assert!(table.to_string().contains(title), "{table}");
    }

    #[test]
    fn wide_characters_count_as_two_columns() {
        let (row, _) = fitted(&"车".repeat(30), 72);
        assert!(row.contains(&format!(" {}… ", "车".repeat(10))), "{row}");
    }

    #[test]
    fn narrow_terminal_hides_columns_but_keeps_ids() {
        let (row, hidden) = fitted("Add a cart with coupons that expire", 46);
        assert_eq!(row, "0123456789-0123456789  idle   Add a cart wi…");
        assert_eq!(hidden, ["FOLDER"]);
        let (row, hidden) = fitted("Add a cart", 5);
        assert_eq!(row, "0123456789-0123456789");
        assert_eq!(hidden, ["STATE", "TITLE", "FOLDER"]);
    }
}
