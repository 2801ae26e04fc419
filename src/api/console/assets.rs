//! The embedded files of the web console.

use std::collections::HashMap;
use std::sync::{LazyLock, OnceLock};

use crate::api::live::content_id;

macro_rules! embed {
    ($($path:literal)*) => {
        &[$(($path, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/console/", $path)))),*]
    };
}

/// The path and text of each file. A test checks the list against the directory.
const FILES: &[(&str, &str)] = embed! {
    "components/actions.js"
    "components/agent-actions.js"
    "components/basics.js"
    "components/chart.js"
    "components/code.js"
    "components/connection.js"
    "components/conversation.js"
    "components/diff.js"
    "components/execution.js"
    "components/file-browser.js"
    "components/icons.js"
    "components/markdown.js"
    "components/notebook/cells.js"
    "components/notebook/changes.js"
    "components/notebook/composer.js"
    "components/notebook/forks.js"
    "components/notebook/inspector.js"
    "components/notebook/processes.js"
    "components/notebook/slider.js"
    "components/outcome.js"
    "components/requests.js"
    "components/schema-form.js"
    "components/search.js"
    "components/source.js"
    "components/table.js"
    "components/timeline.js"
    "components/value.js"
    "components/waterfall.js"
    "components/welcome.js"
    "icon.svg"
    "index.html"
    "lib/address.js"
    "lib/api.js"
    "lib/console-text.js"
    "lib/csv.js"
    "lib/diff.js"
    "lib/dom.js"
    "lib/files.js"
    "lib/format.js"
    "lib/highlight.js"
    "lib/inbox.js"
    "lib/json.js"
    "lib/nodes.js"
    "lib/stream.js"
    "lib/terminal-text.js"
    "lib/variables.js"
    "main.js"
    "styles/agent.css"
    "styles/base.css"
    "styles/components.css"
    "styles/documents.css"
    "styles/session.css"
    "styles/task.css"
    "styles/views.css"
    "views/agent-changes.js"
    "views/agent-compare.js"
    "views/agent.js"
    "views/agents.js"
    "views/cluster.js"
    "views/examples.js"
    "views/home.js"
    "views/inbox.js"
    "views/keys.js"
    "views/playground.js"
    "views/run.js"
    "views/schedule.js"
    "views/session.js"
    "views/sessions.js"
    "views/sign-in.js"
    "views/tags.js"
    "views/task-steps.js"
    "views/task-timeline.js"
    "views/task.js"
    "views/tasks.js"
    "views/templates.js"
    "views/tools.js"
    "views/usage.js"
};

/// A static file.
pub struct Asset {
    pub text: &'static str,
    pub content_type: &'static str,
    /// A weak entity tag, because it stands for both encodings.
    pub etag: String,
    gzip: OnceLock<Vec<u8>>,
}

impl Asset {
    fn new(path: &str, text: &'static str) -> Self {
        let content_type = match path.rsplit('.').next() {
            Some("html") => "text/html; charset=utf-8",
            Some("css") => "text/css; charset=utf-8",
            Some("svg") => "image/svg+xml",
            _ => "text/javascript; charset=utf-8",
        };
        Self {
            text,
            content_type,
            etag: format!("W/\"{}\"", content_id(text.as_bytes())),
            gzip: OnceLock::new(),
        }
    }

    /// The compressed text. A file is compressed on first use, which takes about a millisecond.
    pub fn gzip(&self) -> &[u8] {
        self.gzip
            .get_or_init(|| runs::gzip::compress_gzip(self.text.as_bytes()))
    }
}

/// Looks up a file by its path in `console/`.
pub fn find(path: &str) -> Option<&'static Asset> {
    static ASSETS: LazyLock<HashMap<&str, Asset>> = LazyLock::new(|| {
        let files = FILES.iter();
        let assets = files.map(|&(path, text)| (path, Asset::new(path, text)));
        assets.collect()
    });
    ASSETS.get(path)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    #[test]
    fn every_file_is_embedded() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("console");
        let (mut directories, mut found) = (vec![root.clone()], BTreeSet::new());
        while let Some(directory) = directories.pop() {
            for entry in directory.read_dir().unwrap() {
                let path = entry.unwrap().path();
                let name = path.strip_prefix(&root).unwrap().display().to_string();
                if path.is_dir() {
                    directories.push(path);
                } else if !name.ends_with(".md") && !name.ends_with(".d.ts") {
                    found.insert(name);
                }
            }
        }
        let embedded = FILES.iter().map(|(path, _)| (*path).to_owned());
        assert_eq!(embedded.collect::<BTreeSet<_>>(), found);
    }

    #[test]
    fn compressed_size_is_below_150_kb() {
        let sizes = FILES
            .iter()
            .map(|(path, _)| find(path).unwrap().gzip().len());
        let total: usize = sizes.sum();
        assert!(total < 150_000, "{total} bytes");
    }
}
