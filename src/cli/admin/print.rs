//! Prints a command's result as a table or as JSON.

use std::io::{self, Write as _};

use serde::Serialize;

use super::args::OutputFormat;
use crate::cli::table::{Table, terminal_width};
use crate::cli::terminal;

/// Prints `value` in the requested format. `table` renders the human-readable form.
pub fn print<T: Serialize>(
    form: OutputFormat,
    value: &T,
    table: impl FnOnce(&T) -> String,
) -> io::Result<()> {
    let text = match form {
        OutputFormat::Json => {
            serde_json::to_string_pretty(value).expect("plain data serializes to JSON")
        }
        OutputFormat::Table => table(value),
    };
    writeln!(terminal::stdout(), "{}", text.trim_end())
}

/// Renders a table for standard output. On a terminal, it fits the terminal's width.
pub fn columns(head: &[&str], rows: &[Vec<String>]) -> String {
    let mut table = Table::default();
    for (index, header) in head.iter().enumerate() {
        let cells = rows
            .iter()
            .map(|row| row.get(index).cloned().unwrap_or_default());
        table = table.column(header, cells);
    }
    match terminal_width(io::stdout()) {
        Some(width) => table.render(width),
        None => table.render_full(),
    }
}
