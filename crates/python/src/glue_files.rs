//! Embeds the JavaScript and Python files of `glue/`.

use std::collections::BTreeMap;

use common::util::hex;
use sha2::{Digest as _, Sha256};

use super::time_zones;

macro_rules! embed {
    ($($path:literal,)*) => {
        &[$(($path, include_str!(concat!("glue/", $path))),)*]
    };
}

const FILES: &[(&str, &str)] = embed![
    "_mcp_v8/__init__.py",
    "_mcp_v8/abandonment.py",
    "_mcp_v8/bridge.py",
    "_mcp_v8/builtin_functions.py",
    "_mcp_v8/builtin_types.py",
    "_mcp_v8/bytecode.py",
    "_mcp_v8/bytecode_compiler.py",
    "_mcp_v8/call_sites.py",
    "_mcp_v8/callers.py",
    "_mcp_v8/cancellation.py",
    "_mcp_v8/cells.py",
    "_mcp_v8/commands.py",
    "_mcp_v8/container_copies.py",
    "_mcp_v8/contents_hash.py",
    "_mcp_v8/databases.py",
    "_mcp_v8/entry.py",
    "_mcp_v8/event_loop.py",
    "_mcp_v8/exits.py",
    "_mcp_v8/fetch.py",
    "_mcp_v8/figures.py",
    "_mcp_v8/file_utilities.py",
    "_mcp_v8/hooks.py",
    "_mcp_v8/http_socket.py",
    "_mcp_v8/httpx_transport.py",
    "_mcp_v8/immediate_exit.py",
    "_mcp_v8/immortality.py",
    "_mcp_v8/integer_checks.py",
    "_mcp_v8/integer_libraries.py",
    "_mcp_v8/integer_methods.py",
    "_mcp_v8/integers.py",
    "_mcp_v8/ipython.py",
    "_mcp_v8/libraries.py",
    "_mcp_v8/local_time.py",
    "_mcp_v8/locales.py",
    "_mcp_v8/loop_control.py",
    "_mcp_v8/magic_calls.py",
    "_mcp_v8/magic_syntax.py",
    "_mcp_v8/magics.py",
    "_mcp_v8/mapped_files.py",
    "_mcp_v8/matrix_products.py",
    "_mcp_v8/mysql_dialect.py",
    "_mcp_v8/numpy_view.py",
    "_mcp_v8/open_files.py",
    "_mcp_v8/operations.py",
    "_mcp_v8/origins.py",
    "_mcp_v8/packages.py",
    "_mcp_v8/patch_logs.py",
    "_mcp_v8/pdf_encryption.py",
    "_mcp_v8/pip.py",
    "_mcp_v8/pip_options.py",
    "_mcp_v8/placeholders.py",
    "_mcp_v8/pools.py",
    "_mcp_v8/postgres_dialect.py",
    "_mcp_v8/postgres_driver.py",
    "_mcp_v8/postgres_literals.py",
    "_mcp_v8/postgres_options.py",
    "_mcp_v8/postgres_results.py",
    "_mcp_v8/preloaded.py",
    "_mcp_v8/process_state.py",
    "_mcp_v8/randomness.py",
    "_mcp_v8/run_magic.py",
    "_mcp_v8/runs.py",
    "_mcp_v8/sample_cells.py",
    "_mcp_v8/scripts.py",
    "_mcp_v8/secure_sockets.py",
    "_mcp_v8/session_imports.py",
    "_mcp_v8/shell_lines.py",
    "_mcp_v8/shell_magics.py",
    "_mcp_v8/similar_names.py",
    "_mcp_v8/socket_polling.py",
    "_mcp_v8/sockets.py",
    "_mcp_v8/sql_engines.py",
    "_mcp_v8/sql_recovery.py",
    "_mcp_v8/stand_ins.py",
    "_mcp_v8/system_calls.py",
    "_mcp_v8/test_runners.py",
    "_mcp_v8/texts.py",
    "_mcp_v8/thread_waits.py",
    "_mcp_v8/time_zones.py",
    "_mcp_v8/timers.py",
    "_mcp_v8/tools.py",
    "_mcp_v8/tracebacks.py",
    "_mcp_v8/tuning.py",
    "_mcp_v8/unsupported.py",
    "_mcp_v8/values.py",
    "_mcp_v8/waits.py",
    "_mcp_v8/warming.py",
    "_mcp_v8/widening.py",
    "bridge.js",
    "bytecode.js",
    "ciphers.js",
    "commands.js",
    "databases.js",
    "devices.js",
    "files.js",
    "free_memory.js",
    "journals.js",
    "loader.js",
    "local_time.js",
    "location.js",
    "main.js",
    "matrix_products.js",
    "mounted_databases.js",
    "open_files.js",
    "operations.js",
    "overflows.js",
    "packages.js",
    "randomness.js",
    "recursion.js",
    "scheduler.js",
    "source_edits.js",
    "strftime.js",
    "symbols.js",
    "time_zones.js",
    "transactions.js",
];

/// The id of the glue's archive. Its version is a hash of the files.
pub fn id() -> String {
    let mut hash = Sha256::new();
    for (path, text) in FILES {
        hash.update(format!("{path} {}\n", text.len()));
        hash.update(text);
    }
    hash.update(time_zones::version());
    format!("python+glue@{:.16}", hex::encode(&hash.finalize()))
}

pub fn files() -> BTreeMap<String, Vec<u8>> {
    FILES
        .iter()
        .chain(&[("package.json", r#"{"type":"module"}"#)])
        .map(|&(path, text)| (path.to_owned(), text.as_bytes().to_vec()))
        .chain(time_zones::files())
        .collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    #[test]
    fn every_glue_file_is_embedded() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/glue");
        let embedded = super::files();
        for (directory, suffix) in [("", ".js"), ("_mcp_v8/", ".py")] {
            for entry in root.join(directory).read_dir().unwrap() {
                let path = format!(
                    "{directory}{}",
                    entry.unwrap().file_name().to_string_lossy()
                );
                assert!(
                    !path.ends_with(suffix) || embedded.contains_key(&path),
                    "add {path} to FILES"
                );
            }
        }
    }
}
