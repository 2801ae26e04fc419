//! Collects a Jupyter notebook, which the sandbox runs with `%run`, and the local modules that it imports.

use std::path::Path;

use serde::Deserialize;
use serde_json::json;

use super::collector::{Error, FileCollector};
use super::python;

/// The notebook is sent without its outputs, so it must not replace a session's own copy.
const SENT_PATH: &str = ".mcp-v8-exec.ipynb";

#[derive(Deserialize)]
struct Notebook {
    cells: Vec<Cell>,
    #[serde(default)]
    metadata: serde_json::Value,
}

#[derive(Deserialize)]
struct Cell {
    cell_type: String,
    source: CellSource,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum CellSource {
    Text(String),
    Lines(Vec<String>),
}

/// Adds the files for the notebook `file`, whose text is `json`. Returns the code that runs it.
pub fn gather(file: &Path, json: &str, gathered: &mut FileCollector) -> Result<String, Error> {
    let notebook: Notebook = serde_json::from_str(json).map_err(|source| Error::Notebook {
        path: file.to_owned(),
        source,
    })?;
    let mut cells = Vec::new();
    for cell in notebook.cells {
        if cell.cell_type != "code" {
            continue;
        }
        let code = match cell.source {
            CellSource::Text(text) => text,
            CellSource::Lines(lines) => lines.concat(),
        };
        python::gather(file, &code, gathered)?;
        cells.push(json!({"cell_type": "code", "source": code}));
    }
    let metadata = json!({"kernelspec": notebook.metadata.get("kernelspec")});
    let sent = json!({"cells": cells, "metadata": metadata});
    gathered.add(Path::new(SENT_PATH), sent.to_string().into_bytes())?;
    Ok(format!("%run --result /workspace/{SENT_PATH}"))
}
