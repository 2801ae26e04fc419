//! The `read` tool.

use common::util::file_text::is_binary;
use serde::Deserialize;

use super::ToolOutput;
use super::context::{ToolContext, ToolError, absolute, decode, display, fail, require_text};
use crate::images::raster_type;

/// A page is small enough that it is never cut.
const PAGE_CHARS_MAX: usize = 28_000;
const LINE_CHARS_MAX: usize = 2000;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReadInput {
    pub file_path: String,
    view_range: Option<[i32; 2]>,
}

/// Returns an image, or one page of numbered lines.
pub(super) fn run(context: &mut ToolContext, input: &ReadInput) -> Result<ToolOutput, ToolError> {
    let path = absolute(&input.file_path);
    let file = context.resolve(&path)?;
    let contents = context.read_file(&path, &file)?;
    if is_binary(&contents) && raster_type(&contents).is_some() {
        let text = format!(
            "{} is an image of {} bytes.",
            display(&path),
            contents.len()
        );
        return Ok(ToolOutput {
            image: Some(contents.into()),
            ..ToolOutput::succeeded(text)
        });
    }
    let shown = decode(&require_text(&path, contents)?);
    let note = shown.note.map(|note| format!("[{note}]\n"));
    let page = numbered_page(&shown.text, input)?;
    Ok(ToolOutput::succeeded(note.unwrap_or_default() + &page))
}

fn numbered_page(text: &str, input: &ReadInput) -> Result<String, ToolError> {
    if text.is_empty() {
        return Ok("(the file is empty)".to_owned());
    }
    let lines = text.split_terminator('\n');
    let count = lines.clone().count();
    let [first, end] = input
        .view_range
        .unwrap_or([1, 0])
        .map(|line| usize::try_from(line).unwrap_or(0));
    if !(1..=count).contains(&first) {
        return fail(format!(
            "view_range must start between 1 and {count}, the number of lines."
        ));
    }
    let last = if end == 0 { count } else { end.min(count) };
    if last < first {
        return fail("view_range must not end before it starts.");
    }
    let mut page = String::new();
    let mut page_chars = 0;
    for (number, line) in (first..=last).zip(lines.skip(first - 1)) {
        let row = match line.char_indices().nth(LINE_CHARS_MAX) {
            Some((cut, _)) => format!(
                "{number}\t{} [{} more characters]\n",
                &line[..cut],
                line[cut..].chars().count()
            ),
            None => format!("{number}\t{line}\n"),
        };
        page_chars += row.chars().count();
        if page_chars > PAGE_CHARS_MAX {
            return Ok(format!(
                "{page}[The file has {count} lines. Continue with view_range [{number}, {last}].]"
            ));
        }
        page += &row;
    }
    Ok(page)
}
