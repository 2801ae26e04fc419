//! The scripts that read values in the old engine and rebuild them in the new one.

use std::sync::LazyLock;

use serde_json::{Value, json};

use crate::workspace::FilePath;

/// Holds the scripts and the values while they move. The last run removes it.
const DIRECTORY: &str = "/tmp/.mcp-v8-move";

/// Whether the heap has an interpreter. It uses no global, which the session may have replaced.
pub(super) const HAS_PYTHON: &str = r#"(await import("node:vm")).runInNewContext("(global) => String(Symbol.for('mcp-v8.python') in global)")((await import("node:vm")).runInThisContext("this"))"#;

/// The code of the runs that the session's history shows. The scripts themselves are files, which sessions share.
pub(super) const RESTORE_JAVASCRIPT: &str = "\
// Rebuilds the files and variables that the session had in its previous engine.
await require(\"node:vm\").runInThisContext(require(\"node:fs\").readFileSync(\"/tmp/.mcp-v8-move/restore.js\", \"utf8\"))((code) => (0, eval)(code))";
pub(super) const RESTORE_PYTHON: &str = "\
# Rebuilds the Python variables that the session had in its previous engine.
(lambda scope: exec(open('/tmp/.mcp-v8-move/restore.py').read(), scope) or scope['result'])({})";
pub(super) const COPY_FILES: &str =
    "// Copies some of the files that the session had in its previous engine.";

/// Each lookup of a global in a `node:vm` context calls an interceptor, which would dominate the loops over values.
const LOCAL_BUILTINS: &str = "const { Array, ArrayBuffer, Boolean, Date, Function, JSON, Map, Number, Object, Reflect, Set, String, Symbol, undefined } = globalThis;";

macro_rules! sources {
    ($($path:literal),*) => { [$(include_str!($path)),*] };
}

/// The path of a script or of values.
pub(super) fn path(name: &str) -> FilePath {
    FilePath::of_request(&format!("{DIRECTORY}/{name}")).expect("a constant path in /tmp")
}

/// Joins modules that import only each other into the body of one function.
fn bundle_javascript(modules: &[&str]) -> String {
    let lines = modules.iter().flat_map(|module| module.lines());
    let lines = lines
        .filter(|line| !line.starts_with("import "))
        .map(|line| line.strip_prefix("export ").unwrap_or(line));
    let body = lines.collect::<Vec<_>>().join("\n");
    format!("\"use strict\";\n{body}")
}

/// Describes the built-ins of an empty heap.
pub(super) fn survey_javascript() -> &'static str {
    static CODE: LazyLock<String> = LazyLock::new(|| {
        let modules = sources!["javascript/common.js", "javascript/builtins.js"];
        in_new_context(&modules, "survey", &Value::Null)
    });
    &CODE
}

pub(super) fn extract_javascript(request: &Value) -> String {
    let modules = sources![
        "javascript/common.js",
        "javascript/shapes.js",
        "javascript/builtins.js",
        "javascript/origins.js",
        "javascript/patches.js",
        "javascript/encoder.js",
        "javascript/leftovers.js",
        "javascript/extract.js"
    ];
    in_new_context(&modules, "extract", request)
}

/// Calls a function of the modules with `request`, in a context where the session has replaced no built-in.
fn in_new_context(modules: &[&str], function: &str, request: &Value) -> String {
    let body = bundle_javascript(modules);
    let script = json!(format!(
        "(session, request) => {{ {LOCAL_BUILTINS} return (() => {{ {body}\nreturn {function}(session, JSON.parse(request)); }})(); }}"
    ));
    let request = json!(request.to_string());
    format!(
        "await (await import(\"node:vm\")).runInNewContext({script})({{ \
         load: (specifier, options) => import(specifier, options), run: (code) => (() => {{}}).constructor(`return ${{code}}`)(), \
         createRequire: (await import(\"node:module\")).createRequire }}, {request})"
    )
}

pub(super) fn restore_javascript() -> String {
    let body = bundle_javascript(&sources![
        "javascript/common.js",
        "javascript/shapes.js",
        "javascript/definitions.js",
        "javascript/decoder.js",
        "javascript/restore.js"
    ]);
    format!("(() => {{ {body}\nreturn restore; }})()")
}

/// Runs modules under their own names, which pickled values refer to, and assigns `result` the value of `call`.
fn bundle_python(modules: &[(&str, &str)], call: &str) -> String {
    // A JSON array of strings is also a Python literal.
    let modules = json!(modules);
    format!(
        "import sys, types\n\
         for name, source in {modules}:\n    \
             module = sys.modules[name] = types.ModuleType(name)\n    \
             exec(compile(source, f'<{{name}}>', 'exec'), vars(module))\n\
         result = module.{call}\n"
    )
}

/// The session may have replaced any name, so the code starts from a literal.
pub(super) fn extract_python(request: &Value) -> String {
    let [rebuild, settings, reducers, patches, round_trips, extract] = sources![
        "python/_move_rebuild.py",
        "python/_move_settings.py",
        "python/_move_reducers.py",
        "python/_move_patches.py",
        "python/_move_round_trips.py",
        "python/_move_extract.py"
    ];
    let script = json!(bundle_python(
        &[
            ("_move_rebuild", rebuild),
            ("_move_settings", settings),
            ("_move_reducers", reducers),
            ("_move_patches", patches),
            ("_move_round_trips", round_trips),
            ("_move_extract", extract),
        ],
        &format!("extract({})", json!(request.to_string())),
    ));
    format!("(lambda scope: __import__('builtins').exec({script}, scope) or scope['result'])({{}})")
}

pub(super) fn restore_python() -> String {
    let [rebuild, settings, restore] = sources![
        "python/_move_rebuild.py",
        "python/_move_settings.py",
        "python/_move_restore.py"
    ];
    bundle_python(
        &[
            ("_move_rebuild", rebuild),
            ("_move_settings", settings),
            ("_move_restore", restore),
        ],
        "restore()",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_run_is_marked_as_part_of_a_move() {
        for code in [RESTORE_JAVASCRIPT, RESTORE_PYTHON, COPY_FILES] {
            let first_line = code.lines().next().expect("a line");
            assert!(first_line.ends_with(sessions::CARRIED_RUN_MARK), "{code}");
        }
        assert!(restore_javascript().contains(sessions::CARRIED_RUN_MARK));
    }
}
