//! Carries a page of a server's tool list through rmcp as text, and reads its tools.

use std::collections::HashSet;

use common::util::bounded::Extent;
use common::util::json_document::{Document, Node};
use rmcp::model::ListToolsResult;
use serde_json::{Value, json};

use crate::schema::HEADER_KEYWORD;
use crate::server::Server;
use crate::{Schema, Tool};

/// The member of `_meta` that has the text of the list.
const TEXT_KEY: &str = "tools";
/// Maximum number of values in a schema, whose tree is built for each use. The same bounds those that rmcp gets.
const SCHEMA_VALUES_MAX: usize = 1 << 17;
/// What a listed tool costs besides its text.
const TOOL_BYTES: usize = 128;

/// One page of a tool list.
#[derive(Default)]
pub(crate) struct Page {
    /// The tools that the server's include and exclude lists let through.
    pub offered: Vec<Tool>,
    /// The names of all tools.
    pub names: Vec<String>,
    /// The size of the page. If that exceeds the limit, the lists are incomplete.
    pub bytes: usize,
}

fn value_count(node: Node<'_>) -> usize {
    Extent::of(node.text().as_bytes()).values
}

/// The input schema of a tool, if rmcp needs it in order to send arguments as headers.
fn schema_with_headers(tool: Node<'_>) -> Option<Node<'_>> {
    tool.get("inputSchema")
        .filter(|schema| schema.is_object() && schema.text().contains(HEADER_KEYWORD))
}

/// The result for rmcp. `tools` is the list in the server's `result`.
pub(crate) fn wrap(result: Node<'_>, tools: Node<'_>) -> Value {
    let mut values = 0;
    let with_headers = tools.children().filter_map(|tool| {
        let schema = schema_with_headers(tool)?;
        let name = tool.get("name")?.string()?;
        values = Some(values + 8 + value_count(schema)).filter(|sum| *sum <= SCHEMA_VALUES_MAX)?;
        Some(json!({"name": name, "inputSchema": schema.approximate()}))
    });
    let string = |name| result.get(name).and_then(Node::string);
    let mut wrapped =
        json!({"nextCursor": string("nextCursor"), "resultType": string("resultType")});
    wrapped["tools"] = with_headers.collect();
    wrapped["_meta"][TEXT_KEY] = tools.text().into();
    wrapped
}

/// The text of the list in a result of [`wrap`].
pub(crate) fn text(result: &ListToolsResult) -> &str {
    let text = result.meta.as_ref().and_then(|meta| meta.0.get(TEXT_KEY));
    text.and_then(Value::as_str).unwrap_or("[]")
}

impl Page {
    /// Reads a result of [`wrap`], up to `bytes_max`.
    pub fn read(
        server: &Server,
        result: &ListToolsResult,
        bytes_max: usize,
    ) -> Result<Self, String> {
        // A description may quote the server's settings.
        let redacted = server.redact(text(result).as_bytes().to_vec());
        let document = Document::parse(&String::from_utf8_lossy(&redacted))
            .map_err(|error| format!("its tool list is not valid: {error}"))?;
        drop(redacted);
        let accepted: HashSet<&str> = result.tools.iter().map(|tool| &*tool.name).collect();
        let mut page = Self::default();
        for listed in document.root().children() {
            page.bytes += TOOL_BYTES + listed.text().len();
            if page.bytes > bytes_max {
                break;
            }
            let tool = usable_tool(listed).and_then(|tool| {
                match schema_with_headers(listed).is_none() || accepted.contains(tool.name.as_str())
                {
                    true => Ok(tool),
                    false => Err(format!(
                        "{}, whose `{HEADER_KEYWORD}` is not usable",
                        tool.name
                    )),
                }
            });
            match tool {
                Ok(tool) => {
                    page.names.push(tool.name.clone());
                    page.offered
                        .extend(server.config.offers(&tool.name).then_some(tool));
                }
                Err(what) => {
                    server.record_output(format!("(tools/list) skipped {what}").as_bytes())
                }
            }
        }
        Ok(page)
    }
}

/// Keeps the well-formed fields of a listed tool. Without a schema, the server alone checks the arguments. The error
/// describes a tool that cannot be called.
pub(crate) fn usable_tool(tool: Node<'_>) -> Result<Tool, String> {
    let string = |name| Some(tool.get(name)?.string()?.into_owned());
    let nested = |outer, inner| Some(tool.get(outer)?.get(inner)?.text());
    let schema = |name| {
        let schema = tool.get(name)?;
        (value_count(schema) <= SCHEMA_VALUES_MAX).then(|| Schema::of_node(schema))?
    };
    let Some(name) = string("name").filter(|name| !name.is_empty()) else {
        return Err(format!("a tool without a name: {}", tool.text()));
    };
    if nested("execution", "taskSupport") == Some("\"required\"") {
        return Err(format!("{name}, which can only be called as an MCP task"));
    }
    Ok(Tool {
        name,
        description: string("description")
            .or_else(|| string("title"))
            .unwrap_or_default(),
        input_schema: schema("inputSchema").unwrap_or_else(Schema::any_object),
        output_schema: schema("outputSchema"),
        is_read_only: nested("annotations", "readOnlyHint") == Some("true"),
    })
}
