//! Generates the reference sections of `docs/`: settings, configuration tables, errors, problems and routes.
//!
//! For each section, a test compares the page with the generated text. `make docs` regenerates the pages.

mod api;
mod errors;
mod problems;
mod settings;
mod table_examples;
mod tables;

use std::path::Path;

/// Generated text goes between these markers. The rest of the page is written by hand.
const BEGIN: &str = "<!-- Made from the program by `make docs`: -->\n\n";
const END: &str = "\n<!-- until here. -->";

/// Asserts that the page contains the generated text, or writes the text there if `WRITE_DOCS` is set.
fn check_generated_section(page: &str, made: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("docs")
        .join(page);
    let text = std::fs::read_to_string(&path).expect("the page exists");
    let parts = text.split_once(BEGIN).and_then(|(before, rest)| {
        let (there, after) = rest.split_once(END)?;
        Some((before, there, after))
    });
    let (before, there, after) = parts.expect("the page has markers for the generated section");
    if std::env::var_os("WRITE_DOCS").is_some() {
        std::fs::write(path, [before, BEGIN, made, END, after].concat())
            .expect("the page is writable");
        return;
    }
    let differs = made
        .lines()
        .find(|line| !there.lines().any(|it| it == *line));
    assert!(
        there == made,
        "docs/{page} is out of date: run `make docs` to regenerate it. First missing line: {differs:?}"
    );
}

/// Formats a row of a Markdown table.
fn row(cells: &[&str]) -> String {
    let cells = cells.iter().map(|cell| cell.replace('|', "\\|"));
    format!("| {} |\n", cells.collect::<Vec<_>>().join(" | "))
}

/// Formats the header and separator rows of a Markdown table.
fn head(cells: &[&str]) -> String {
    row(cells) + &"|---".repeat(cells.len()) + "|\n"
}

/// Joins multi-line text into one line, turning paragraphs into sentences.
fn line(text: &str) -> String {
    let words = |part: &str| part.split_whitespace().collect::<Vec<_>>().join(" ");
    let parts = text.trim().split("\n\n").map(words);
    parts.collect::<Vec<_>>().join(". ").replace(".. ", ". ")
}
