//! Tables that fit a terminal. `-o wide` shows all columns in full.

use std::cmp::Reverse;

use model::printable;

use crate::cli::Format;

/// The width that a table should not exceed, in characters. It does not depend on the terminal, so pipes get the same text.
pub(crate) const WIDTH_MAX: usize = 120;
/// The space between columns, as in Kuma's tables.
const GAP: usize = 3;
/// A text that would be cut to less than this is left out instead.
const CUT_WIDTH_MIN: usize = 24;

/// What happens to a column in a table that would be too wide. Columns with a lower rank are left out first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fit {
    /// It is always shown in full. Use this for names that the user must type.
    Always,
    /// It is left out if there is no room, or if all its cells are empty. It has this rank.
    Optional(u8),
    /// The same, but its cells are cut first. A table has at most one such column.
    Cut(u8),
    /// For the last column: a cell that has no room is printed below its row. It is left out if all its cells are empty.
    Below,
    /// Only `-o wide` shows it.
    Wide,
}

impl Fit {
    /// Optional if the rows differ in this column, and otherwise wide.
    pub(crate) fn if_varying<T: PartialEq>(rank: u8, mut cells: impl Iterator<Item = T>) -> Self {
        let first = cells.next();
        if cells.any(|cell| Some(cell) != first) { Self::Optional(rank) } else { Self::Wide }
    }

    fn rank(self) -> Option<u8> {
        match self {
            Self::Optional(rank) | Self::Cut(rank) => Some(rank),
            Self::Always | Self::Below | Self::Wide => None,
        }
    }
}

/// A column that is shown.
#[derive(Clone, Copy)]
struct Column {
    index: usize,
    fit: Fit,
    width: usize,
}

/// Formats rows that have one cell for each header. An empty cell is shown as `-`, unless its column is [`Fit::Always`].
pub(crate) fn table(format: Format, headers: &[(&str, Fit)], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let rows: Vec<Vec<_>> = rows.into_iter().map(|row| row.iter().map(|cell| printable(cell)).collect()).collect();
    let columns = headers.iter().enumerate().filter_map(|(index, &(header, fit))| {
        let widest = rows.iter().map(|row| row[index].chars().count()).max().unwrap_or(0);
        let is_shown = format == Format::Wide || fit == Fit::Always || fit != Fit::Wide && widest > 0;
        is_shown.then_some(Column { index, fit, width: widest.max(header.len()) })
    });
    let mut columns: Vec<_> = columns.collect();
    let last = columns.pop_if(|last| last.fit == Fit::Below && format != Format::Wide);
    if format != Format::Wide {
        shrink(&mut columns);
    }
    let room = WIDTH_MAX.saturating_sub(columns.iter().map(|it| it.width + GAP).sum());
    let room = last.filter(|last| headers[last.index].0.len() <= room).map_or(0, |_| room);
    columns.extend(last.filter(|_| room > 0).map(|last| Column { width: room, ..last }));
    let mut text = format_row(&columns, |index| headers[index].0);
    for row in &rows {
        let below = last.map(|last| &row[last.index]).filter(|cell| cell.chars().count() > room);
        let inline: Vec<_> = columns.iter().copied().filter(|it| below.is_none() || it.fit != Fit::Below).collect();
        text += &format_row(&inline, |index| &row[index]);
        text.extend(below.map(|cell| wrap(cell)));
    }
    text
}

/// A table after an empty line; nothing without rows.
pub(crate) fn section(
    format: Format,
    headers: &[(&str, Fit)],
    rows: impl ExactSizeIterator<Item = Vec<String>>,
) -> String {
    if rows.len() == 0 { String::new() } else { format!("\n{}", table(format, headers, rows)) }
}

/// One line for each value that is not empty. The first one of a fact has its title.
pub(crate) fn fact_lines<'a>(facts: impl IntoIterator<Item = (&'a str, Vec<String>)>) -> String {
    let mut text = String::new();
    for (title, values) in facts {
        for (index, value) in values.iter().filter(|value| !value.is_empty()).enumerate() {
            text += &format!("{:13}{}\n", if index == 0 { title } else { "" }, super::clean(value));
        }
    }
    text
}

/// Gives the room to the optional columns, the highest rank first, and removes those for which none is left.
fn shrink(columns: &mut Vec<Column>) {
    let fixed_width = columns.iter().filter(|it| it.fit.rank().is_none()).map(|it| it.width + GAP).sum::<usize>();
    let mut room = (WIDTH_MAX + GAP).saturating_sub(fixed_width);
    let least_width = |it: &Column| if matches!(it.fit, Fit::Cut(_)) { it.width.min(CUT_WIDTH_MIN) } else { it.width };
    let mut optional: Vec<_> = columns.iter().copied().filter(|it| it.fit.rank().is_some()).collect();
    optional.sort_by_key(|it| Reverse(it.fit.rank()));
    for column in optional {
        match room.checked_sub(least_width(&column) + GAP) {
            Some(rest) => room = rest,
            None => columns.retain(|it| it.index != column.index),
        }
    }
    if let Some(cut) = columns.iter_mut().find(|it| matches!(it.fit, Fit::Cut(_))) {
        cut.width = cut.width.min(CUT_WIDTH_MIN + room);
    }
}

fn format_row<'a>(columns: &[Column], cell: impl Fn(usize) -> &'a str) -> String {
    let cells = columns.iter().map(|&Column { index, fit, width }| match cell(index) {
        "" if fit != Fit::Always => pad("-", width),
        text if text.chars().count() > width => text.chars().take(width - 1).chain(['…']).collect(),
        text => pad(text, width),
    });
    cells.collect::<Vec<_>>().join(&" ".repeat(GAP)).trim_end().to_owned() + "\n"
}

/// `format!` would panic at a width above 65,535, which a text from a proxy can have.
fn pad(text: &str, width: usize) -> String {
    text.to_owned() + &" ".repeat(width - text.chars().count())
}

/// Indented lines, broken between words.
pub(crate) fn wrap(text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut().filter(|line| line.chars().count() + word.chars().count() < WIDTH_MAX) {
            Some(line) => *line += &format!(" {word}"),
            None => lines.push(format!("  {word}")),
        }
    }
    lines.into_iter().map(|line| line + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::Fit::{Always, Below, Cut, Optional, Wide};
    use super::*;
    use crate::testing::check_tables;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let rows = [row!["default", "x"], row!["m", "long"]];
        let text = table(Format::Table, &[("MESH", Always), ("NAME", Always)], rows);
        assert_eq!(text, "MESH      NAME\ndefault   x\nm         long\n");
        assert_eq!(table(Format::Table, &[("NAME", Always), ("AGE", Always)], []), "NAME   AGE\n");
    }

    #[test]
    fn texts_are_cut_before_columns_are_left_out_and_names_stay_whole() {
        check_tables("table_fit", |format| {
            let text = |fit, name_len: usize| {
                let headers =
                    [("NAME", Always), ("ZONE", Optional(2)), ("IP", Optional(1)), ("AGE", Wide), ("TEXT", fit)];
                table(
                    format,
                    &headers,
                    [row!["n".repeat(name_len), "east", "10.0.0.1", "1d", "some words ".repeat(12)]],
                )
            };
            [text(Cut(3), 10), text(Cut(3), 80), text(Cut(3), 110), text(Below, 80)].join("\n")
        });
    }
}
