//! The tools as the model sees them. The file tools have the fields of Claude's Managed Agents, which models know.

use common::config::{CommandsConfig, RunConfig};
use models::ToolSpec;
use serde_json::{Value, json};

use crate::code_tool::agent_python_description;

/// The tools of a new agent. `commands` is `None` if it cannot run any.
pub fn specs(config: &RunConfig, commands: Option<&CommandsConfig>) -> Vec<ToolSpec> {
    let file_path = || text("The file's path, absolute or relative to /workspace.");
    let timeout_ms =
        || json!({"type": "integer", "description": "The time limit in milliseconds."});
    let mut specs = vec![
        spec(
            "read",
            "Reads a text file. Each line starts with its number and a tab, which are not part of the file. \
             A long file is returned in pages. A PNG, JPEG, GIF or WebP file is returned as an image.",
            json!({
                "file_path": file_path(),
                "view_range": {
                    "type": "array", "items": {"type": "integer"}, "minItems": 2, "maxItems": 2,
                    "description": "The first and last line, counted from 1. A last line of -1 means the end of the file.",
                },
            }),
            &["file_path"],
        ),
        spec(
            "write",
            "Creates or replaces a file, and creates its parent directories. To change part of a file, use edit.",
            json!({"file_path": file_path(), "content": text("The whole content of the file.")}),
            &["file_path", "content"],
        ),
        spec(
            "edit",
            "Replaces text in a file and returns the diff. old_string must occur exactly once unless replace_all is \
             set, so include enough surrounding lines. Read the file first.",
            json!({
                "file_path": file_path(),
                "old_string": text("The text to replace, with its exact indentation."),
                "new_string": text("The replacement."),
                "replace_all": {"type": "boolean", "description": "Replace every occurrence."},
            }),
            &["file_path", "old_string", "new_string"],
        ),
        spec(
            "glob",
            "Lists the files and directories that match a pattern. Hidden files and node_modules match only if the \
             pattern names them.",
            json!({
                "pattern": text("A glob such as * or src/**/*.{js,ts}."),
                "path": text("The directory to search. The default is /workspace."),
            }),
            &["pattern"],
        ),
        spec(
            "grep",
            "Searches text files and returns the matching lines as path:line:text. It skips node_modules, .git, .venv \
             and whatever git ignores, unless path is inside them.",
            json!({
                "pattern": text("A JavaScript regular expression. Start it with (?i) to ignore case."),
                "path": text("The file or directory to search. The default is /workspace."),
                "glob": text("Search only the files below path that match, such as *.{js,ts}. Start it with ! to skip them."),
                "context": {"type": "integer", "description": "The number of lines to show before and after each match."},
                "skip_ignored": {"type": "boolean", "description": "Set to false to also search the files that git ignores."},
            }),
            &["pattern"],
        ),
        spec(
            "run_js",
            "Runs JavaScript or TypeScript in the workspace, and returns the console output and the value of the last \
             expression. Variables and files persist between calls. Top-level await, import and Node.js modules such \
             as node:fs work. require(\"node:test\").run() runs the project's tests. \
             If the last value is a Buffer with an image, or a string with an SVG document, you get the image. \
             Write an image of more than 1 MB to a file, and use read. \
             If the server has MCP tools, await searchTools(\"words\") finds them and await tools.SERVER.TOOL({…}) calls one.",
            json!({"code": text("The code."), "timeout_ms": timeout_ms()}),
            &["code"],
        ),
        spec(
            "ask_user",
            "Asks the user a question and waits for the answer, which may take hours. Use it only for a decision or a \
             fact that you cannot find in the workspace.",
            json!({"question": text("The question, with the context that the user needs.")}),
            &["question"],
        ),
    ];
    if config.python.is_some() {
        specs.push(spec(
            "run_python",
            &agent_python_description(config),
            json!({"code": text("The code."), "timeout_ms": timeout_ms()}),
            &["code"],
        ));
    }
    if let Some(commands) = commands {
        let mut properties = json!({"command": text("The script."), "timeout_ms": timeout_ms()});
        if commands.background_sessions > 0 {
            properties["keep_processes"] = json!({
                "type": "boolean",
                "description": "Keep the processes that the script starts with &, such as a server, for later calls. \
                    Their output goes to /var/log/background.log. They end when you finish, or when a call times out.",
            });
        }
        specs.push(spec(
            "bash",
            &format!("Runs a bash script in the workspace, and returns its output and exit code. Files, the current directory \
             and exported variables persist between calls, but by default background processes do not. There is no terminal or \
             standard input. A command that exceeds its time limit, by default {} s, returns its output so far and \
             changes no files. {}", commands.timeout.as_secs(), commands.describe_mounts()),
            properties,
            &["command"],
        ));
    }
    specs
}

fn spec(name: &str, description: &str, properties: Value, required: &[&str]) -> ToolSpec {
    ToolSpec {
        name: name.to_owned(),
        description: description.to_owned(),
        input_schema: json!({"type": "object", "properties": properties, "required": required}),
    }
}

fn text(description: &str) -> Value {
    json!({"type": "string", "description": description})
}
