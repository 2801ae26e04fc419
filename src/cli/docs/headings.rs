//! Finds the headings of a Markdown page.

use pulldown_cmark::{Event, HeadingLevel, Parser, Tag, TagEnd};

/// A heading and its position in the page.
pub struct Heading {
    pub title: String,
    pub anchor: String,
    pub level: HeadingLevel,
    /// The byte offset at which the heading starts.
    pub offset: usize,
}

/// Returns the headings in order. A repeated title gets a numbered anchor, as on GitHub.
pub fn headings(markdown: &str) -> Vec<Heading> {
    let mut headings: Vec<Heading> = Vec::new();
    let mut title = String::new();
    for (event, range) in Parser::new(markdown).into_offset_iter() {
        match event {
            Event::Start(Tag::Heading { .. }) => title.clear(),
            Event::Text(text) | Event::Code(text) => title.push_str(&text),
            Event::End(TagEnd::Heading(level)) => {
                let base = anchor_of(&title);
                let mut anchor = base.clone();
                let mut repeats = 0;
                while headings.iter().any(|heading| heading.anchor == anchor) {
                    repeats += 1;
                    anchor = format!("{base}-{repeats}");
                }
                headings.push(Heading {
                    title: title.clone(),
                    anchor,
                    level,
                    offset: range.start,
                });
            }
            _ => {}
        }
    }
    headings
}

/// The anchor that GitHub gives a heading.
pub fn anchor_of(title: &str) -> String {
    let mut anchor = title.to_lowercase().replace(' ', "-");
    anchor.retain(|character| character.is_alphanumeric() || matches!(character, '-' | '_'));
    anchor
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_titles_get_distinct_anchors() {
        let found = headings("# Limits\n## Limits\n## `run()`\n## Limits\n");
        let anchors: Vec<_> = found.iter().map(|heading| &heading.anchor).collect();
        assert_eq!(anchors, ["limits", "limits-1", "run", "limits-2"]);
    }
}
