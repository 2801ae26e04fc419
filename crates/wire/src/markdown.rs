//! Markdown as a syntax tree, from which a client builds its own elements without parsing HTML.

use pulldown_cmark::{Alignment, CodeBlockKind, Event, LinkType, Options, Parser, Tag};
use serde::Serialize;
use url::Url;
use utoipa::ToSchema;

/// A node of a syntax tree. Its parent is the nearest earlier node with a smaller `depth`.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct MarkdownNode {
    /// `text`, `paragraph`, `heading`, `quote`, `code_block`, `list`, `item`, `checked`, `unchecked`, `table`,
    /// `table_head`, `table_row`, `table_cell`, `emphasis`, `strong`, `strikethrough`, `code`, `link`, `image`, `rule`
    /// or `span`. Treat an unknown kind as `span`, which only groups its children.
    kind: &'static str,
    /// The number of ancestors.
    depth: usize,
    /// The content of `text` and `code`. Raw HTML and line breaks are `text`.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// The level of a heading, or the first number of an ordered list.
    #[serde(skip_serializing_if = "Option::is_none")]
    number: Option<u64>,
    /// The language of a code block.
    #[serde(skip_serializing_if = "Option::is_none")]
    language: Option<String>,
    /// The target of a link or image. Absent unless it is an absolute `http`, `https` or `mailto` URL.
    #[serde(skip_serializing_if = "Option::is_none")]
    url: Option<String>,
    /// The alignment of each column of a table: `left`, `center` or `right`.
    #[serde(skip_serializing_if = "Option::is_none")]
    columns: Option<Vec<String>>,
}

impl MarkdownNode {
    fn leaf(kind: &'static str, text: Option<&str>) -> Self {
        Self {
            kind,
            text: text.map(str::to_owned),
            ..Self::default()
        }
    }

    fn container(tag: &Tag<'_>) -> Self {
        let mut node = Self::leaf(kind_of(tag), None);
        match tag {
            Tag::Heading { level, .. } => node.number = Some(*level as u64),
            Tag::List(start) => node.number = *start,
            Tag::CodeBlock(CodeBlockKind::Fenced(info)) => {
                node.language = info.split_whitespace().next().map(str::to_owned);
            }
            Tag::Table(columns) => {
                node.columns = Some(columns.iter().map(alignment_name).collect())
            }
            Tag::Link {
                link_type: LinkType::Email,
                dest_url,
                ..
            } => node.url = safe_url(&format!("mailto:{dest_url}")),
            Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. } => {
                node.url = safe_url(dest_url)
            }
            _ => {}
        }
        node
    }
}

fn kind_of(tag: &Tag<'_>) -> &'static str {
    match tag {
        Tag::Paragraph | Tag::HtmlBlock => "paragraph",
        Tag::Heading { .. } => "heading",
        Tag::BlockQuote(_) => "quote",
        Tag::CodeBlock(_) => "code_block",
        Tag::List(_) => "list",
        Tag::Item => "item",
        Tag::Table(_) => "table",
        Tag::TableHead => "table_head",
        Tag::TableRow => "table_row",
        Tag::TableCell => "table_cell",
        Tag::Emphasis => "emphasis",
        Tag::Strong => "strong",
        Tag::Strikethrough => "strikethrough",
        Tag::Link { .. } => "link",
        Tag::Image { .. } => "image",
        _ => "span",
    }
}

fn alignment_name(alignment: &Alignment) -> String {
    let name = match alignment {
        Alignment::None | Alignment::Left => "left",
        Alignment::Center => "center",
        Alignment::Right => "right",
    };
    name.to_owned()
}

fn safe_url(target: &str) -> Option<String> {
    let url = Url::parse(target).ok()?;
    matches!(url.scheme(), "http" | "https" | "mailto").then(|| url.to_string())
}

/// An upper bound of the number of table cells. The parser pads short rows, so a few kilobytes can make 250,000 cells.
fn table_cells_bound(text: &str) -> usize {
    let mut columns = 0_usize;
    let mut cells = 0;
    for line in text.lines().flat_map(|line| line.split('\r')) {
        columns = if line.is_empty() {
            0
        } else {
            columns.max(line.split('|').count())
        };
        cells += columns;
    }
    cells
}

/// Parses CommonMark with GitHub's tables, task lists and strikethrough. The nodes are in document order.
pub fn parse(text: &str) -> Vec<MarkdownNode> {
    let mut options = Options::ENABLE_TASKLISTS | Options::ENABLE_STRIKETHROUGH;
    options.set(
        Options::ENABLE_TABLES,
        table_cells_bound(text) <= text.len(),
    );
    let mut nodes = Vec::new();
    let mut depth = 0;
    for event in Parser::new_ext(text, options) {
        let mut node = match &event {
            Event::Start(tag) => MarkdownNode::container(tag),
            Event::End(_) => {
                depth -= 1;
                continue;
            }
            Event::Text(text)
            | Event::Html(text)
            | Event::InlineHtml(text)
            | Event::InlineMath(text)
            | Event::DisplayMath(text)
            | Event::FootnoteReference(text) => MarkdownNode::leaf("text", Some(&**text)),
            Event::Code(code) => MarkdownNode::leaf("code", Some(&**code)),
            Event::SoftBreak | Event::HardBreak => MarkdownNode::leaf("text", Some("\n")),
            Event::Rule => MarkdownNode::leaf("rule", None),
            Event::TaskListMarker(true) => MarkdownNode::leaf("checked", None),
            Event::TaskListMarker(false) => MarkdownNode::leaf("unchecked", None),
        };
        node.depth = depth;
        nodes.push(node);
        depth += usize::from(matches!(event, Event::Start(_)));
    }
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outline(text: &str) -> String {
        let nodes = parse(text);
        let labels = nodes.iter().map(|node| {
            format!(
                "{}:{}",
                node.depth,
                node.text.as_deref().unwrap_or(node.kind)
            )
        });
        labels.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_nested_list_does_not_renumber_its_parent() {
        assert_eq!(
            outline("1. a\n   - note\n2. b"),
            "0:list 1:item 2:a 2:list 3:item 4:note 1:item 2:b"
        );
    }

    #[test]
    fn html_is_text() {
        assert_eq!(
            outline("<script>a</script>"),
            "0:paragraph 1:<script>a</script>"
        );
        assert_eq!(outline("a<b>"), "0:paragraph 1:a 1:<b>");
    }

    #[test]
    fn only_web_and_mail_targets_are_returned() {
        for (text, expected) in [
            ("[a](HTTPS://example.com)", Some("https://example.com/")),
            ("<a@example.com>", Some("mailto:a@example.com")),
            ("[a](JavaScript:alert(1))", None),
            ("[a](java&#9;script:alert(1))", None),
            ("![a](data:text/html,a)", None),
            ("[a](//example.com)", None),
            ("[a](../api/me)", None),
        ] {
            assert_eq!(parse(text)[1].url.as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn the_tree_is_proportional_to_the_text() {
        assert_eq!(parse("a|b\n-|-\n1|2")[0].kind, "table");
        let sparse_table = ["|a".repeat(300), "|-".repeat(300), "a\n".repeat(300)].join("\n");
        for text in [
            sparse_table.replace('\n', "\r\n"),
            sparse_table,
            ">".repeat(5000),
        ] {
            assert!(parse(&text).len() <= 2 * text.len());
        }
    }
}
