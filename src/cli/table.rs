//! Tables that fit the width of a terminal.
//!
//! `comfy-table` would replace only the padding: it passes control characters on, and cannot continue a wide table in a
//! second block, which is how ids stay whole.

use std::os::fd::AsFd;

use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

const GAP: &str = "  ";
/// The width of a terminal that does not report one.
const DEFAULT_WIDTH: usize = 80;
/// A text column is not made narrower than this.
const TEXT_WIDTH_MIN: usize = 10;

/// The width of `stream`, or `None` if it is not a terminal.
pub fn terminal_width(stream: impl AsFd) -> Option<usize> {
    match rustix::termios::tcgetwinsize(stream).ok()?.ws_col {
        0 => Some(DEFAULT_WIDTH),
        columns => Some(usize::from(columns)),
    }
}

/// Collapses white space, and removes the characters with which untrusted text could control the terminal.
pub fn single_line(text: &str) -> String {
    let is_separator = |character: char| {
        character.is_whitespace()
            || character.is_control()
            || matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    let words: Vec<_> = text
        .split(is_separator)
        .filter(|word| !word.is_empty())
        .collect();
    words.join(" ")
}

/// Shortens `text` to `width` terminal columns, with an ellipsis.
pub fn truncate(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    let mut used = 0;
    let fits = |character: &char| {
        used += character.width().unwrap_or(0);
        used < width
    };
    let mut short: String = text.chars().take_while(fits).collect();
    // An emoji sequence can be wider than the sum of its characters.
    while short.width() >= width && short.pop().is_some() {}
    short + "…"
}

struct Column {
    /// The header, and then one cell for each row.
    cells: Vec<String>,
    width: usize,
    /// Text can be shortened, unlike ids and numbers.
    is_text: bool,
}

/// A table, built column by column.
#[derive(Default)]
pub struct Table {
    columns: Vec<Column>,
    note: Option<String>,
}

impl Table {
    /// Adds a column that is shown in full.
    pub fn column(self, header: &str, cells: impl Iterator<Item = String>) -> Self {
        self.with_column(header, cells.collect(), false)
    }

    /// Adds a column that is shortened if the table is too wide.
    pub fn text(self, header: &str, cells: impl Iterator<Item = String>) -> Self {
        self.with_column(header, cells.collect(), true)
    }

    /// Sets a line that follows the table.
    pub fn note(self, note: Option<String>) -> Self {
        Self { note, ..self }
    }

    fn with_column(mut self, header: &str, mut cells: Vec<String>, is_text: bool) -> Self {
        cells.insert(0, header.to_owned());
        let cells: Vec<String> = cells.iter().map(|cell| single_line(cell)).collect();
        let width = cells.iter().map(|cell| cell.as_str().width()).max();
        self.columns.push(Column {
            cells,
            width: width.unwrap_or(0),
            is_text,
        });
        self
    }

    /// Renders every column in full, for a pipe or a file.
    pub fn render_full(&self) -> String {
        render_block(&self.columns.iter().collect::<Vec<_>>(), usize::MAX)
    }

    /// Renders lines of at most `width` columns. If shortening the text is not enough, the remaining columns continue
    /// in another block, which repeats the first column. A column whose cells are all empty is omitted.
    pub fn render(mut self, width: usize) -> String {
        self.columns.retain(|column| {
            let rows = &column.cells[1..];
            rows.is_empty() || rows.iter().any(|cell| !cell.is_empty())
        });
        self.shrink(width);
        let Some((key, others)) = self.columns.split_first() else {
            return String::new();
        };
        let mut blocks = Vec::new();
        let mut block = vec![key];
        let mut used = key.width;
        for column in others {
            if block.len() > 1 && used + GAP.len() + column.width > width {
                blocks.push(render_block(&block, width));
                block.truncate(1);
                used = key.width;
            }
            used += GAP.len() + column.width;
            block.push(column);
        }
        blocks.push(render_block(&block, width));
        blocks.extend(self.note);
        blocks.join("\n\n")
    }

    /// Narrows the widest text column until the table fits.
    fn shrink(&mut self, width: usize) {
        let mut total = 0;
        for column in &mut self.columns {
            column.width = column.width.min(width);
            total += column.width + GAP.len();
        }
        for _ in width + GAP.len()..total {
            let texts = self.columns.iter_mut().filter(|column| column.is_text);
            match texts.max_by_key(|column| column.width) {
                Some(column) if column.width > TEXT_WIDTH_MIN => column.width -= 1,
                _ => break,
            }
        }
    }
}

fn render_block(columns: &[&Column], width: usize) -> String {
    let mut lines = vec![String::new(); columns[0].cells.len()];
    for column in columns {
        for (line, cell) in lines.iter_mut().zip(&column.cells) {
            let cell = truncate(cell, column.width);
            line.push_str(&cell);
            line.push_str(&" ".repeat(column.width.saturating_sub(cell.as_str().width())));
            line.push_str(GAP);
        }
    }
    let lines: Vec<_> = lines
        .iter()
        .map(|line| truncate(line.trim_end(), width))
        .collect();
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> Table {
        let cells = |cells: [&str; 2]| cells.map(str::to_owned).into_iter();
        Table::default()
            .column("ID", cells(["1", "2"]))
            .column("OWNER", cells(["", ""]))
            .text(
                "CODE",
                cells(["a\n  \u{1b}b", "日本語のとても長い文❤️❤️❤️"]),
            )
            .column("RUNS", cells(["123456", "7"]))
    }

    #[test]
    fn shortens_text_but_not_numbers() {
        assert_eq!(
            table().render(23),
            "ID  CODE         RUNS\n1   a b          123456\n2   日本語のと…  7"
        );
        assert!(
            table()
                .render(20)
                .ends_with("\n\nID  RUNS\n1   123456\n2   7")
        );
    }

    #[test]
    fn a_full_table_has_every_column_but_no_control_character() {
        assert_eq!(
            table().render_full(),
            "ID  OWNER  CODE                        RUNS\n\
             1          a b                         123456\n\
             2          日本語のとても長い文❤️❤️❤️  7"
        );
    }

    #[test]
    fn fits_every_width() {
        for width in 1..50 {
            let text = table().render(width);
            assert!(
                text.lines().all(|line| line.width() <= width),
                "{width}:\n{text}"
            );
        }
    }
}
