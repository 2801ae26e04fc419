//! The `write` tool.

use common::util::file_text;
use runs::files::view::Inode;
use serde::Deserialize;

use super::ToolOutput;
use super::context::{
    FILE_BYTES_MAX, ToolContext, ToolError, ToolPlan, absolute, display, if_accessible,
};

const BYTE_ORDER_MARK: &str = "\u{FEFF}";

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WriteInput {
    pub file_path: String,
    pub content: String,
}

/// Plans to create or replace a file. An existing file keeps its mode, and what `read` hides: CRLF and a byte order mark.
pub(super) fn plan(context: &mut ToolContext, input: WriteInput) -> Result<ToolPlan, ToolError> {
    let path = absolute(&input.file_path);
    let file = context.resolve(&path)?;
    let verb = if file.inode.is_some() {
        "Replaced"
    } else {
        "Created"
    };
    let old = match file.inode {
        Some(Inode::File { bytes }) => {
            if_accessible(context.view.read(&file.real, bytes, FILE_BYTES_MAX))?
        }
        _ => None,
    };
    let old = old.as_deref().and_then(file_text::decode);
    let encoding = old.as_ref().map(|old| old.encoding);
    let mut content = input.content;
    let mut notes = String::new();
    if old.is_some_and(|old| has_only_crlf(old.text.as_bytes()))
        && content.contains('\n')
        && !content.contains('\r')
    {
        content = content.replace('\n', "\r\n");
        notes += " It keeps its CRLF line endings.";
    }
    if encoding.is_some_and(|encoding| encoding.is_utf8() && encoding.has_mark())
        && !content.is_empty()
        && !content.starts_with(BYTE_ORDER_MARK)
    {
        content.insert_str(0, BYTE_ORDER_MARK);
        notes += " It keeps its byte order mark.";
    }
    if encoding.is_some_and(|encoding| !encoding.is_utf8()) {
        notes += " It is now UTF-8, which it was not before.";
    }
    Ok(ToolPlan {
        output: ToolOutput::succeeded(format!(
            "{verb} {} ({} bytes).{notes}",
            display(&path),
            content.len()
        )),
        write: Some(context.plan_write(path, &file, content.into_bytes())?),
    })
}

fn has_only_crlf(contents: &[u8]) -> bool {
    let mut ends = memchr::memchr_iter(b'\n', contents).peekable();
    ends.peek().is_some() && ends.all(|end| contents[..end].ends_with(b"\r"))
}
