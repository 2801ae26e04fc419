//! Previews the tables of a SQLite database among a session's files.

use base::erased::boxed;
use common::caller::Caller;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sessions::Point;
use supervisor::Outcome;
use utoipa::ToSchema;

use super::{Error, Files};
use crate::workspace::{EntryKind, FilePath};

/// Returns a [`DatabasePreview`]. SQL shortens the values, so that large ones never enter the JavaScript heap.
const PREVIEW_SCRIPT: &str = r#"
const TABLES_MAX = 1000, COLUMNS_MAX = 50, ROWS_MAX = 100, CHARS_MAX = 200;
const database = new (require("node:sqlite").DatabaseSync)("file", { readOnly: true });
const quote = (name) => `"${name.replaceAll('"', '""')}"`;
const asText = (column) => `CASE
  WHEN typeof(${column}) = 'blob' THEN '<' || length(${column}) || ' bytes>'
  WHEN length(${column}) > ${CHARS_MAX} THEN substr(${column}, 1, ${CHARS_MAX}) || char(8230)
  ELSE CAST(${column} AS TEXT) END`;
const tables = database.prepare(`SELECT name FROM pragma_table_list
  WHERE schema = 'main' AND type != 'shadow' AND name NOT GLOB 'sqlite_*'
  ORDER BY type != 'table', name LIMIT ${TABLES_MAX}`).all().map((row) => row.name);
const table = input.table ?? tables[0];
const preview = { tables, table, columns: [], rows: [], truncated: false };
if (table !== undefined) {
  const columns = database.prepare(`SELECT * FROM ${quote(table)}`).columns();
  preview.columns = columns.slice(0, COLUMNS_MAX).map((column) => column.name);
  const query = database.prepare(`SELECT ${preview.columns.map(quote).map(asText)} FROM ${quote(table)} LIMIT ${ROWS_MAX + 1}`);
  query.setReturnArrays(true);
  const rows = query.all();
  preview.rows = rows.slice(0, ROWS_MAX);
  preview.truncated = rows.length > ROWS_MAX || columns.length > COLUMNS_MAX;
}
preview
"#;

/// The tables of a SQLite database, and the first rows of one of them.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct DatabasePreview {
    /// The names of up to 1,000 tables and views.
    pub tables: Vec<String>,
    /// The table that the rows belong to. Absent if the database has no tables.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
    /// The names of its first 50 columns.
    pub columns: Vec<String>,
    /// Its first 100 rows. Each value is null, or text that is cut after 200 characters. A blob appears as its size.
    pub rows: Vec<Vec<Option<String>>>,
    /// Whether the table has more rows or columns.
    pub truncated: bool,
}

impl Files {
    /// Previews a table of a database. `table` defaults to the first one.
    ///
    /// # Errors
    /// Fails if the session, point or file does not exist, the node is busy, or SQLite cannot read the table.
    #[boxed]
    pub async fn preview_database(
        &self,
        caller: &Caller,
        session: &str,
        point: Point,
        path: FilePath,
        table: Option<String>,
    ) -> Result<DatabasePreview, Error> {
        let file = self
            .find_at(caller, session, point, &path, false)
            .await?
            .itself;
        if file.kind != EntryKind::File {
            let why = "it is not a file".to_owned();
            return Err(Error::Database { path, why });
        }
        let input_json = json!({ "table": table }).to_string();
        let runs = self.executions.runs();
        let outcome =
            Box::pin(runs.run_on_file(&caller.owner, PREVIEW_SCRIPT, input_json, file)).await?;
        parse_preview(outcome).map_err(|why| Error::Database { path, why })
    }
}

fn parse_preview(outcome: Outcome) -> Result<DatabasePreview, String> {
    let Outcome::Done(done) = outcome else {
        return Err("the query ran out of time or memory".to_owned());
    };
    if let Some(error) = done.error {
        return Err(error.message);
    }
    let Some(json) = done.result_json else {
        return Err("the preview is too large".to_owned());
    };
    serde_json::from_str(&json).map_err(|error| error.to_string())
}
