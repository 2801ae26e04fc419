//! `mcp-v8 docs`: prints a page of the manual, or one section of it.

use std::io::Write as _;

use clap::Args;
use pulldown_cmark::{Event, HeadingLevel, Parser, Tag, TagEnd};

use super::Exit;
use super::terminal;

const INDEX: &str = "README";

/// A page of the manual.
#[derive(Debug)]
pub struct ManualPage {
    /// The page's path relative to `docs/`, without `.md`.
    pub path: &'static str,
    /// The page's Markdown.
    pub text: &'static str,
}

/// Arguments of `docs`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  mcp-v8 docs                             List the pages
  mcp-v8 docs tutorials/data-analysis     Print a page
  mcp-v8 docs docs/cluster.md#clocks      Print the section that a link or an error names")]
pub struct DocsArgs {
    /// The page, optionally with #SECTION [default: the index]
    page: Option<String>,
}

#[derive(Debug, PartialEq, thiserror::Error)]
enum LookupError {
    #[error("the manual has no page {name:?}; run `mcp-v8 docs` to list the pages")]
    Page { name: String },
    #[error("the page {page} has no section {anchor:?}; its sections are {}", anchors.join(", "))]
    Section {
        page: &'static str,
        anchor: String,
        anchors: Vec<String>,
    },
}

struct Heading {
    anchor: String,
    level: HeadingLevel,
    offset: usize,
}

/// Prints the requested part of `manual`.
pub fn docs(manual: &[ManualPage], args: &DocsArgs) -> anyhow::Result<Exit> {
    match lookup(manual, args.page.as_deref().unwrap_or(INDEX)) {
        Ok(text) => {
            terminal::stdout().write_all(text.as_bytes())?;
            Ok(Exit::Completed)
        }
        Err(error) => {
            eprintln!("mcp-v8: {error}");
            Ok(Exit::Usage)
        }
    }
}

fn lookup(manual: &[ManualPage], reference: &str) -> Result<&'static str, LookupError> {
    let (path, anchor) = reference.split_once('#').unwrap_or((reference, ""));
    let wanted = page_name(path);
    let page = manual
        .iter()
        .find(|page| page_name(page.path) == wanted)
        .ok_or_else(|| LookupError::Page {
            name: path.to_owned(),
        })?;
    if anchor.is_empty() {
        Ok(page.text)
    } else {
        section(page, &anchor_of(anchor))
    }
}

/// Links are relative to their own page, so the directories of the manual are ignored. File names are unique.
fn page_name(path: &str) -> String {
    let path = path.to_lowercase();
    let parts: Vec<&str> = path
        .trim_end_matches(".md")
        .split('/')
        .skip_while(|part| matches!(*part, "." | ".." | "docs" | "tutorials"))
        .collect();
    match parts[..] {
        [] | ["" | "index" | "llms.txt"] => INDEX.to_lowercase(),
        _ => parts.join("/"),
    }
}

/// The section with this anchor, including its subsections.
fn section(page: &ManualPage, anchor: &str) -> Result<&'static str, LookupError> {
    let headings = headings(page.text);
    let mut remaining = headings.iter();
    let Some(first) = remaining.find(|heading| heading.anchor == anchor) else {
        return Err(LookupError::Section {
            page: page.path,
            anchor: anchor.to_owned(),
            anchors: headings.into_iter().map(|heading| heading.anchor).collect(),
        });
    };
    let end = remaining
        .find(|heading| heading.level <= first.level)
        .map_or(page.text.len(), |heading| heading.offset);
    Ok(&page.text[first.offset..end])
}

fn headings(markdown: &str) -> Vec<Heading> {
    let mut headings = Vec::new();
    let mut title = String::new();
    for (event, range) in Parser::new(markdown).into_offset_iter() {
        match event {
            Event::Start(Tag::Heading { .. }) => title.clear(),
            Event::Text(text) | Event::Code(text) => title.push_str(&text),
            Event::End(TagEnd::Heading(level)) => headings.push(Heading {
                anchor: anchor_of(&title),
                level,
                offset: range.start,
            }),
            _ => {}
        }
    }
    headings
}

/// The anchor that GitHub gives a heading.
fn anchor_of(title: &str) -> String {
    let mut anchor = title.to_lowercase().replace(' ', "-");
    anchor.retain(|character| character.is_alphanumeric() || matches!(character, '-' | '_'));
    anchor
}

#[cfg(test)]
mod tests {
    use super::*;

    const GUIDE: &str =
        "# Guide\n## The `fetch` call, again\n```sh\n# comment\n```\n### Inner\n## Last\nend\n";
    const MANUAL: &[ManualPage] = &[
        ManualPage {
            path: INDEX,
            text: "index",
        },
        ManualPage {
            path: "tutorials/guide",
            text: GUIDE,
        },
    ];

    #[test]
    fn finds_a_page_by_its_name_or_a_link() {
        for reference in ["guide", "Guide.md", "../docs/tutorials/guide.md#"] {
            assert_eq!(lookup(MANUAL, reference), Ok(GUIDE));
        }
        for reference in ["", "llms.txt", "tutorials", "docs/"] {
            assert_eq!(lookup(MANUAL, reference), Ok("index"));
        }
        for reference in ["guid", "../bench/README.md", "/etc/guide"] {
            let name = reference.to_owned();
            assert_eq!(lookup(MANUAL, reference), Err(LookupError::Page { name }));
        }
    }

    #[test]
    fn a_section_ends_at_the_next_heading_of_its_level() {
        assert_eq!(
            lookup(MANUAL, "guide#the-fetch-call-again"),
            Ok("## The `fetch` call, again\n```sh\n# comment\n```\n### Inner\n")
        );
        assert_eq!(lookup(MANUAL, "guide#Last"), Ok("## Last\nend\n"));
    }

    #[test]
    fn an_unknown_section_lists_the_existing_ones() {
        let Err(LookupError::Section { anchors, .. }) = lookup(MANUAL, "guide#comment") else {
            panic!("a comment in a code block is not a heading");
        };
        assert_eq!(anchors, ["guide", "the-fetch-call-again", "inner", "last"]);
    }
}
