//! `mcp-v8 docs`: prints a page of the manual or one section of it, or searches the manual.

mod headings;
mod search;

use std::io::Write as _;

use clap::Args;

use self::headings::{anchor_of, headings};
use super::Exit;
use super::terminal;

const INDEX: &str = "README";
const MATCHES_MAX: usize = 10;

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
  mcp-v8 docs reference/globals#sleep     Print the section that a link or an error names
  mcp-v8 docs --search fork a session     List the sections that match these words")]
pub struct DocsArgs {
    /// The page, optionally with #SECTION [default: the index]
    page: Option<String>,
    /// List the sections that best match these words. The exit code is 1 if none does
    #[arg(
        long,
        value_name = "WORDS",
        num_args = 1..,
        allow_hyphen_values = true,
        conflicts_with = "page"
    )]
    search: Vec<String>,
}

#[derive(Debug, PartialEq, thiserror::Error)]
enum LookupError {
    #[error(
        "the manual has no page {name:?}; run `mcp-v8 docs` to list the pages, or `mcp-v8 docs --search {name}` to search them"
    )]
    Page { name: String },
    #[error("the page {page} has no section {anchor:?}; its sections are {}", anchors.join(", "))]
    Section {
        page: &'static str,
        anchor: String,
        anchors: Vec<String>,
    },
}

/// Prints the requested part of `manual`, or the sections that match a search.
pub fn docs(manual: &[ManualPage], args: &DocsArgs) -> anyhow::Result<Exit> {
    if !args.search.is_empty() {
        return print_matches(manual, &args.search.join(" "));
    }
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

fn print_matches(manual: &[ManualPage], query: &str) -> anyhow::Result<Exit> {
    let matches = search::search(manual, query, MATCHES_MAX);
    let Some(best) = matches.first() else {
        eprintln!(
            "mcp-v8: no section of the manual matches {query:?}; try other words, or run `mcp-v8 docs` to list the pages"
        );
        return Ok(Exit::Failed);
    };
    let mut stdout = terminal::stdout();
    for found in &matches {
        writeln!(stdout, "{found}")?;
    }
    writeln!(
        stdout,
        "\nTo read a section: mcp-v8 docs {}",
        best.reference
    )?;
    Ok(Exit::Completed)
}

/// Finds a page or a section. What a guide lacks is looked up in the reference page of the same name, because the
/// reference pages link to each other without their directory.
fn lookup(manual: &[ManualPage], reference: &str) -> Result<&'static str, LookupError> {
    let (path, anchor) = reference.split_once('#').unwrap_or((reference, ""));
    let wanted = page_name(path);
    let names = [wanted.clone(), format!("reference/{wanted}")];
    let mut pages = names
        .iter()
        .filter_map(|name| manual.iter().find(|page| page_name(page.path) == *name));
    let page = pages.next().ok_or_else(|| LookupError::Page {
        name: path.to_owned(),
    })?;
    if anchor.is_empty() {
        return Ok(page.text);
    }
    let anchor = anchor_of(anchor);
    section(page, &anchor).or_else(|error| {
        pages
            .find_map(|page| section(page, &anchor).ok())
            .ok_or(error)
    })
}

/// Links are relative to their own page, so directories are ignored, except `reference`: its pages have the names of
/// the guides.
fn page_name(path: &str) -> String {
    let path = path.to_lowercase();
    let parts: Vec<&str> = path
        .trim_end_matches(".md")
        .split('/')
        .skip_while(|part| matches!(*part, "." | ".." | "docs" | "tutorials"))
        .collect();
    match parts[..] {
        [] | ["" | "index" | "llms.txt" | "reference"] => INDEX.to_lowercase(),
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
        ManualPage {
            path: "reference/guide",
            text: "# Reference\n## Last\nother\n## Limits\nten\n",
        },
        ManualPage {
            path: "reference/globals",
            text: "globals",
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
    fn the_reference_supplies_what_the_guides_lack() {
        assert_eq!(lookup(MANUAL, "globals.md"), Ok("globals"));
        assert_eq!(lookup(MANUAL, "guide#limits"), Ok("## Limits\nten\n"));
        assert_eq!(
            lookup(MANUAL, "docs/reference/guide.md#last"),
            Ok("## Last\nother\n")
        );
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
