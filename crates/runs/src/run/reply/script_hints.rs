//! Hints for common script errors, most of which come from assuming Node, a browser or a function body.
//!
//! V8 and Node.js identify these errors only by their messages.

use common::error_code::ErrorCode;
use common::hint::{Hint, HintName, by_words};
use common::old_engine::EngineCapability;
use worker_protocol::ScriptError;

use super::StoredReply;
use crate::run::feature::ToolAvailability;

/// Returns a hint if the script error is a common mistake.
pub(in crate::run) fn hint(error: &ScriptError) -> Option<Hint> {
    let undefined = error.message.strip_suffix(" is not defined");
    if error.name == "ReferenceError" && undefined.is_some_and(is_type_name) {
        return Some(HintName::RunAsTypeScript.into());
    }
    hint_for_all_readers(error).map(Hint::from)
}

fn is_type_name(name: &str) -> bool {
    const TYPES: &str = "number string boolean any unknown never object bigint symbol Record Partial Readonly Pick Omit";
    TYPES.split(' ').any(|known| known == name)
}

fn hint_for_all_readers(error: &ScriptError) -> Option<&'static str> {
    let message = error.message.as_str();
    if let Some(capability) = by_words::missing_capability(message) {
        return Some(capability.missing());
    }
    match error.name.as_str() {
        "ReferenceError" if message == "Worker is not defined" => Some(
            "threads are not available: call the function directly, or run the script with `node` in a shell command",
        ),
        "ReferenceError" => message
            .strip_suffix(" is not defined")
            .and_then(undefined_name_hint),
        "SyntaxError" => syntax_hint(message),
        // A Markdown code fence parses as a tagged template whose tag is an empty template.
        "TypeError" if message == "\"\" is not a function" => {
            Some("send only the code, without the surrounding ``` fence")
        }
        "TypeError" if is_missing_timer_method(message) => Some(
            "the global setTimeout and setInterval return a number in submitted code; for a Timeout object, use \
             `import { setTimeout, setInterval } from \"node:timers\"`",
        ),
        "Error" if is_missing_host_path(message) => Some(
            "the host's files are not visible: code sees only its own /workspace and /tmp, and directories that the \
             operator has mounted under /mnt. Send the file with the request, or pass its contents as `input`",
        ),
        _ => None,
    }
}

/// Explains a missing tool global: either the node has no MCP servers, or the session's engine predates them.
pub(in crate::run) fn add_tools_hint(reply: &mut StoredReply, tools: ToolAvailability) {
    let Some(error) = reply
        .error
        .as_mut()
        .filter(|error| error.name == "ReferenceError")
    else {
        return;
    };
    let name = error.message.strip_suffix(" is not defined");
    if !matches!(name, Some("tools" | "searchTools" | "ALL_TOOLS")) {
        return;
    }
    let hint = match tools {
        ToolAvailability::Offered => EngineCapability::Tools.missing(),
        ToolAvailability::ServersSkipped => {
            "the node has skipped all of its MCP servers: its log and `mcp-v8 admin status` say what to correct"
        }
        ToolAvailability::NoServers => {
            "tools of other MCP servers are available only if the server is started with --mcp-servers"
        }
    };
    error.hint = Some(hint.into());
}

/// Whether one of the first lines is typical of Python. Every run is checked, because its code is not retained.
pub(in crate::run) fn resembles_python(code: &str) -> bool {
    const SAMPLE_BYTES: usize = 512;
    code[..code.floor_char_boundary(SAMPLE_BYTES)]
        .lines()
        .any(|line| match line.trim_end().split_once(' ') {
            Some(("#" | "def", _)) => true,
            Some(("from", rest)) => rest.contains(" import "),
            Some(("import", rest)) => {
                !rest.contains(['"', '\'', '{', '=']) && !rest.contains(" from")
            }
            Some(("for" | "while" | "if" | "with" | "class", rest)) => rest.ends_with(':'),
            _ => line.starts_with("print(") || line == "try:",
        })
}

/// Explains the error of code that resembles Python, if it did not parse or used Python's `print`.
pub(in crate::run) fn add_python_hint(
    reply: &mut StoredReply,
    has_python: bool,
    has_commands: bool,
) {
    let Some(error) = &mut reply.error else {
        return;
    };
    if error.code != ErrorCode::SyntaxError && error.message != "print is not defined" {
        return;
    }
    let hint = if has_python {
        HintName::RunAsPython.into()
    } else if has_commands {
        HintName::RunPythonCommand.into()
    } else {
        "if this is Python, rewrite it: only JavaScript and TypeScript run here".into()
    };
    error.hint = Some(hint);
}

fn is_missing_timer_method(message: &str) -> bool {
    let callee = message.strip_suffix(" is not a function");
    match callee.and_then(|callee| callee.rsplit_once('.')) {
        Some((_, "unref" | "hasRef")) => true,
        Some((object, "ref" | "refresh")) => {
            object.ends_with("setTimeout(...)") || object.ends_with("setInterval(...)")
        }
        _ => false,
    }
}

/// Whether the message is that of an `ENOENT` for a path that was probably meant to be on the caller's machine.
fn is_missing_host_path(message: &str) -> bool {
    let call = message.strip_prefix("ENOENT: no such file or directory, ");
    let Some(path) = call.and_then(|call| call.split('\'').nth(1)) else {
        return false;
    };
    match path.strip_prefix('/') {
        Some(absolute) => !matches!(absolute.split('/').next(), Some("workspace" | "mnt")),
        None => path.starts_with("~/") || matches!(path.get(1..3), Some(":\\" | ":/")),
    }
}

fn undefined_name_hint(name: &str) -> Option<&'static str> {
    Some(match name {
        name if is_newer_than_0_1_0(name) => EngineCapability::Globals.missing(),
        "fs" | "path" | "os" | "util" | "assert" | "EventEmitter" => {
            "import it first, as in `import path from \"node:path\"`"
        }
        "module" | "exports" => {
            "only CommonJS has `module` and `exports`: an ES module uses `export` and `import.meta.main`, and the result \
             of submitted code is the value of its last expression"
        }
        "XMLHttpRequest" | "axios" => "use `fetch`",
        "Deno" | "Bun" => {
            "the Deno and Bun APIs are not available: use Node.js modules such as node:fs, and `fetch`"
        }
        "describe" | "it" | "test" | "suite" | "before" | "after" | "beforeEach" | "afterEach" => {
            "if this is a test function, import it: `import { describe, it, test } from \"node:test\"`"
        }
        "expect" | "jest" | "vi" => {
            "the Jest and Vitest globals are not available: use node:test and node:assert"
        }
        "DOMParser" | "XMLSerializer" => {
            "there is no DOM: parse HTML with an npm package such as linkedom or cheerio, and XML with fast-xml-parser"
        }
        "OffscreenCanvas" | "Image" | "ImageData" | "createImageBitmap" => {
            "there is no canvas: return a drawing as SVG text, which is rendered as PNG, or process pixels with an npm \
             package such as pngjs"
        }
        "window" | "document" | "localStorage" | "sessionStorage" | "alert" => {
            "browser page APIs are not available; use `globalThis` for globals, and a session to keep variables"
        }
        _ => return None,
    })
}

/// Whether this global exists in every engine since 0.2.0 but not in the 0.1.0 engine.
fn is_newer_than_0_1_0(global: &str) -> bool {
    const GLOBALS: &str = "Blob Buffer ByteLengthQueuingStrategy CloseEvent CompressionStream CountQueuingStrategy \
        CryptoKey DecompressionStream ErrorEvent EventSource File FormData Headers MessageChannel MessageEvent \
        MessagePort ReadableStream Request Response TextDecoderStream TextEncoderStream TransformStream URLPattern \
        WebSocket WritableStream __dirname __filename addEventListener clearImmediate fetch global navigator process \
        require scheduler self setImmediate signal sleep";
    GLOBALS.split(' ').any(|known| known == global)
}

fn syntax_hint(message: &str) -> Option<&'static str> {
    if message == "Illegal return statement" || message.contains("'return' statement") {
        Some(
            "remove `return`, which is not supported here or by this session's engine: the value of the last expression is the result",
        )
    } else if message == "Unexpected token ':'" {
        Some(
            "a statement that begins with { is a block: wrap an object in parentheses, as in ({\"a\": 1})",
        )
    } else if message.ends_with("has already been declared") {
        Some("this code declares the name twice; declarations from earlier runs do not conflict")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hint_for(name: &str, message: &str) -> Option<Hint> {
        hint(&ScriptError {
            name: name.to_owned(),
            message: message.to_owned(),
            ..ScriptError::default()
        })
    }

    #[test]
    fn only_common_mistakes_get_a_hint() {
        for (name, message, word) in [
            (
                "ReferenceError",
                "require is not defined",
                "session migrate",
            ),
            ("ReferenceError", "path is not defined", "import"),
            ("ReferenceError", "fetch is not defined", "session migrate"),
            ("ReferenceError", "sleep is not defined", "session migrate"),
            ("ReferenceError", "number is not defined", "typescript"),
            ("ReferenceError", "Deno is not defined", "node:fs"),
            ("ReferenceError", "describe is not defined", "node:test"),
            ("ReferenceError", "DOMParser is not defined", "linkedom"),
            ("ReferenceError", "OffscreenCanvas is not defined", "SVG"),
            ("TypeError", "timer.unref is not a function", "node:timers"),
            (
                "TypeError",
                "setTimeout(...).ref is not a function",
                "node:timers",
            ),
            ("SyntaxError", "Illegal return statement", "last expression"),
            ("SyntaxError", "Unexpected token ':'", "parentheses"),
            ("TypeError", "\"\" is not a function", "```"),
        ] {
            let hint = hint_for(name, message).expect(message);
            assert!(hint.contains(word), "{message}: {hint}");
        }
        assert_eq!(hint_for("ReferenceError", "total is not defined"), None);
        assert_eq!(hint_for("Error", "fetch is not defined"), None);
        assert_eq!(
            hint_for("TypeError", "page.refresh is not a function"),
            None
        );
    }

    #[test]
    fn only_paths_of_the_host_get_a_hint() {
        let has_hint = |path: &str| {
            let message = format!("ENOENT: no such file or directory, open '{path}'");
            hint_for("Error", &message).is_some()
        };
        for path in [
            "/home/ada/a.csv",
            "/tmp/x/a",
            "/workspaces/a",
            "~/a",
            "C:\\a",
        ] {
            assert!(has_hint(path), "{path}");
        }
        for path in ["a.csv", "/workspace/a", "/mnt/data/a", "", "é"] {
            assert!(!has_hint(path), "{path}");
        }
    }
}
