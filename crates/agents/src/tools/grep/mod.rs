//! The `grep` tool.

mod backtracking;
mod filter;
mod pattern;
mod report;

use std::io;
use std::rc::Rc;

use common::util::file_text::is_binary;
use grep_matcher::Matcher as _;
use grep_searcher::{Searcher, SearcherBuilder, Sink, SinkMatch};
use runs::files::view::{Inode, below, join};
use serde::Deserialize;

use self::filter::FileFilter;
use self::pattern::Pattern;
use self::report::{Line, Report, SearchedFile};
use super::context::{
    FILE_BYTES_MAX, SKIPPED_DIRECTORIES, TimeLimit, ToolContext, ToolError, absolute, decode,
    display, fail, if_accessible,
};

const CONTEXT_LINES_MAX: usize = 50;
/// A file up to this size is searched before the ignore rules are consulted, because they cost more.
const SMALL_FILE_BYTES_MAX: u64 = 32 << 10;
/// The time limit is checked after about this much text.
const CHUNK_BYTES: usize = 32 << 10;
/// A search of one line cannot be interrupted in the node, so V8 searches longer lines.
const LINE_BYTES_MAX: usize = 256 << 10;
/// V8 gets the candidates once they are this many, or once they retain this much text.
const BATCH_LINES: usize = 30_000;
const BATCH_BYTES: usize = 4 << 20;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GrepInput {
    pattern: String,
    path: Option<String>,
    glob: Option<String>,
    context: Option<usize>,
    skip_ignored: Option<bool>,
}

/// Lists the lines that match a regular expression. Links are followed only if `path` names them.
pub(super) fn run(context: &mut ToolContext, input: &GrepInput) -> Result<String, ToolError> {
    let context_lines = input.context.unwrap_or(0);
    if context_lines > CONTEXT_LINES_MAX {
        return fail(format!(
            "context can be at most {CONTEXT_LINES_MAX}. Use read to see more."
        ));
    }
    let path = absolute(input.path.as_deref().unwrap_or_default());
    let root = context.resolve(&path)?;
    let mut search = Search {
        limit: context.time_limit(),
        context,
        pattern: Pattern::new(&input.pattern),
        searcher: SearcherBuilder::new().bom_sniffing(false).build(),
        report: Report::new(context_lines),
        candidates: Vec::new(),
        retained_bytes: 0,
        searched_files: 0,
        unsearched_files: 0,
        has_ignored: false,
    };
    if !search.pattern.is_exact {
        // An invalid pattern must fail even if no line is a candidate.
        backtracking::search(search.context, &search.pattern, &[], &search.limit)?;
    }
    match root.inode {
        None => return fail(format!("{} does not exist.", display(&path))),
        Some(Inode::Directory) => search.directory(&path, &root.real, input)?,
        Some(_) => {
            let contents = search.context.read_text(&path, &root)?;
            search.file(&path, &contents)?;
        }
    }
    search.confirm_candidates()?;
    Ok(search
        .report
        .finish(search.unsearched_files, search.has_ignored))
}

struct Search<'a> {
    context: &'a mut ToolContext,
    limit: TimeLimit,
    pattern: Pattern,
    searcher: Searcher,
    report: Report,
    /// The lines that may match, and the size of the earlier files that they keep in memory.
    candidates: Vec<Line>,
    retained_bytes: usize,
    searched_files: usize,
    unsearched_files: usize,
    /// Whether the ignore rules may have hidden a match.
    has_ignored: bool,
}

impl Search<'_> {
    /// Searches the directory at the real path `root`, which the model knows as `named_root`.
    fn directory(
        &mut self,
        named_root: &str,
        root: &str,
        input: &GrepInput,
    ) -> Result<(), ToolError> {
        let mut filter = FileFilter::new(&mut self.context.view, root, input)?;
        let mut pending = vec![(root.to_owned(), Inode::Directory)];
        while !self.report.is_full()
            && let Some((path, inode)) = pending.pop()
        {
            self.limit.check()?;
            let view = &mut self.context.view;
            match inode {
                Inode::Directory if path == root || filter.includes(&path, true) => {
                    if path != root && filter.is_ignored(&path, true) {
                        self.has_ignored = true;
                        continue;
                    }
                    view.preload(&path, &SKIPPED_DIRECTORIES, true);
                    let Some(entries) = if_accessible(view.list(&path))? else {
                        self.unsearched_files += 1;
                        continue;
                    };
                    filter.enter(view, &path)?;
                    pending.extend(
                        entries
                            .iter()
                            .rev()
                            .map(|(name, inode)| (join(&path, name), inode.clone())),
                    );
                }
                Inode::File { bytes } if filter.includes(&path, false) => {
                    if bytes > SMALL_FILE_BYTES_MAX && filter.is_ignored(&path, false) {
                        self.has_ignored = true;
                        continue;
                    }
                    match if_accessible(view.read_shared(&path, bytes, FILE_BYTES_MAX))? {
                        Some(contents)
                            if contents.len() <= LINE_BYTES_MAX
                                && !is_binary(&contents)
                                && self.pattern.is_absent_from(&contents) => {}
                        _ if filter.is_ignored(&path, false) => self.has_ignored = true,
                        Some(contents) if !is_binary(&contents) => {
                            self.file(
                                &join(named_root, below(&path, root).unwrap_or(&path)),
                                &contents,
                            )?;
                        }
                        _ => self.unsearched_files += 1,
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn file(&mut self, path: &str, contents: &[u8]) -> Result<(), ToolError> {
        let shown = decode(contents);
        let file = Rc::new(SearchedFile {
            index: self.searched_files,
            name: display(path).to_owned(),
            text: shown.text,
            note: shown.note,
        });
        self.searched_files += 1;
        let mut start = 0;
        let mut preceding_lines = 0;
        while start < file.text.len() && !self.report.is_full() {
            self.limit.check()?;
            let chunk = first_chunk(&file.text.as_bytes()[start..]);
            let mut sink = CandidateSink {
                file: &file,
                start,
                preceding_lines,
                candidates: &mut self.candidates,
            };
            let is_long_line = chunk.len() > LINE_BYTES_MAX;
            if is_long_line {
                sink.add(chunk, 0, 1);
            } else {
                let searched = self
                    .searcher
                    .search_slice(&self.pattern.matcher, chunk, sink);
                searched.or_else(|error| {
                    fail(format!("{} could not be searched: {error}.", file.name))
                })?;
            }
            if self.pattern.is_exact || is_long_line || self.candidates.len() >= BATCH_LINES {
                self.confirm_candidates()?;
            }
            start += chunk.len();
            preceding_lines += memchr::memchr_iter(b'\n', chunk).count() as u64;
        }
        if self
            .candidates
            .last()
            .is_some_and(|line| line.file.index == file.index)
        {
            self.retained_bytes += file.text.len();
        }
        if self.retained_bytes >= BATCH_BYTES {
            self.confirm_candidates()?;
        }
        Ok(())
    }

    /// Reports the candidates that match.
    fn confirm_candidates(&mut self) -> Result<(), ToolError> {
        let candidates = std::mem::take(&mut self.candidates);
        self.retained_bytes = 0;
        let lines: Vec<_> = candidates.iter().map(Line::text).collect();
        let offsets = if lines
            .iter()
            .all(|line| self.pattern.is_exact && line.len() <= LINE_BYTES_MAX)
        {
            let matcher = &self.pattern.matcher;
            lines
                .iter()
                .map(|line| Some(matcher.find(line.as_bytes()).ok()??.start()))
                .collect()
        } else {
            backtracking::search(self.context, &self.pattern, &lines, &self.limit)?
        };
        for (line, offset) in candidates.iter().zip(offsets) {
            if let Some(offset) = offset {
                self.report.add(line, offset);
            }
        }
        Ok(())
    }
}

/// The whole lines that fit in [`CHUNK_BYTES`], or else the first line.
fn first_chunk(text: &[u8]) -> &[u8] {
    let Some(head) = text.get(..CHUNK_BYTES) else {
        return text;
    };
    let end = memchr::memrchr(b'\n', head).or_else(|| memchr::memchr(b'\n', text));
    end.map_or(text, |end| &text[..=end])
}

/// Collects the lines that the searcher finds in one chunk.
struct CandidateSink<'a> {
    file: &'a Rc<SearchedFile>,
    /// The chunk's offset in the file.
    start: usize,
    preceding_lines: u64,
    candidates: &'a mut Vec<Line>,
}

impl CandidateSink<'_> {
    fn add(&mut self, line: &[u8], offset: usize, number: u64) {
        let start = self.start + offset;
        self.candidates.push(Line {
            file: Rc::clone(self.file),
            number: self.preceding_lines + number,
            range: start..start + line.strip_suffix(b"\n").unwrap_or(line).len(),
        });
    }
}

impl Sink for CandidateSink<'_> {
    type Error = io::Error;

    fn matched(&mut self, _: &Searcher, found: &SinkMatch<'_>) -> io::Result<bool> {
        let number = found.line_number().expect("the searcher counts lines");
        self.add(found.bytes(), found.absolute_byte_offset() as usize, number);
        Ok(true)
    }
}
