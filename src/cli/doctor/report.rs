//! The results of `mcp-v8 doctor`.

use std::collections::BTreeMap;

use agents::AgentWarning;

const ADVICE: &str = "\
Put these keys in the server's --config file, in place of any that have the same name. Check the paths first: everyone
who may run commands can read them. Then run this command again, and restart the server.";

#[derive(Default)]
pub(super) struct Report {
    pub passed: Vec<String>,
    /// Facts that may matter, but are not problems.
    pub notes: Vec<String>,
    pub warnings: Vec<AgentWarning>,
}

impl Report {
    /// The settings of all warnings as one TOML document, in which a table may appear only once.
    fn configuration(&self) -> String {
        let mut tables = BTreeMap::<&str, Vec<&str>>::new();
        for text in self
            .warnings
            .iter()
            .filter_map(|warning| warning.configuration.as_deref())
        {
            let mut header = "";
            for line in text.lines().filter(|line| !line.is_empty()) {
                if line.starts_with('[') {
                    // Without the bracket, a table sorts before its subtables.
                    header = line.trim_end_matches(']');
                }
                let lines = tables.entry(header).or_default();
                let key = line.split(" = ").next();
                if lines.iter().all(|known| known.split(" = ").next() != key) {
                    lines.push(line);
                }
            }
        }
        let tables: Vec<_> = tables
            .values()
            .map(|lines| lines.join("\n") + "\n")
            .collect();
        tables.join("\n")
    }

    pub fn to_json(&self) -> String {
        let report = serde_json::json!({
            "passed": self.passed,
            "notes": self.notes,
            "warnings": self.warnings,
            "configuration": self.configuration(),
        });
        format!("{report:#}")
    }

    pub fn to_text(&self) -> String {
        let mut lines: Vec<_> = self
            .passed
            .iter()
            .map(|text| format!("ok       {text}"))
            .collect();
        lines.extend(self.notes.iter().map(|text| format!("note     {text}")));
        lines.extend(
            self.warnings
                .iter()
                .map(|warning| format!("warning  {}", warning.message)),
        );
        let configuration = self.configuration();
        if !configuration.is_empty() {
            lines.push(format!("\n{ADVICE}\n\n{configuration}"));
        }
        lines.join("\n")
    }
}
