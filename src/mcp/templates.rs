//! Adds the caller's templates to the tool list. A caller without templates pays no tokens for them.

use std::sync::Arc;

use agents::code_tool::bounded_list;
use rmcp::model::Tool;
use runs::templates::Template;
use serde_json::json;
use sessions::DEFAULT_TEMPLATE;

/// The tools that accept `template`.
const TOOLS: [&str; 6] = [
    "run_js",
    "run_python",
    "execution_start",
    "bash",
    "task_create",
    "agent_start",
];
const LIST_BYTES_MAX: usize = 1500;

/// Adds the argument `template` to the tools that accept it, and lists the templates in the description of the first.
pub(super) fn announce(tools: &mut [Tool], templates: &[Template]) {
    if templates.is_empty() {
        return;
    }
    for (index, tool) in tools
        .iter_mut()
        .filter(|tool| TOOLS.contains(&&*tool.name))
        .enumerate()
    {
        if let Some(properties) = Arc::make_mut(&mut tool.input_schema).get_mut("properties") {
            properties["template"] = json!({ "type": "string" });
        }
        if index == 0
            && let Some(description) = &mut tool.description
        {
            // Some clients truncate long descriptions, so the list follows the first line.
            let at = description.find('\n').unwrap_or(description.len());
            description.to_mut().insert_str(at, &paragraph(templates));
        }
    }
}

fn paragraph(templates: &[Template]) -> String {
    let entries = templates.iter().map(|it| match it.description.as_str() {
        "" => it.name.clone(),
        description => format!("{} ({description})", it.name),
    });
    let default = match templates.iter().any(|it| it.name == DEFAULT_TEMPLATE) {
        true => " Without `template`, default is used.",
        false => "",
    };
    format!(
        "\nTemplates: `template` starts a run or a new session with ready variables, packages and files: {}.{default}",
        bounded_list(entries, LIST_BYTES_MAX)
    )
}
