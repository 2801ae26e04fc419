//! Reads and validates the example of each configuration table.

use std::collections::BTreeMap;
use std::path::Path;

use common::config::{Config, Machine, Settings};

/// Each example in this file follows a line `## TABLE`, and is a complete configuration file.
pub const FILE: &str = "src/documentation/table_examples.txt";

/// Returns the examples by the path of their table, such as `net.NAME`.
pub fn read() -> BTreeMap<String, String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(FILE);
    let text = std::fs::read_to_string(path).expect("the file of examples exists");
    let examples = text.split("\n## ").skip(1).map(|entry| {
        let (table, example) = entry.split_once('\n').expect("an example follows");
        (table.to_owned(), example.trim().to_owned())
    });
    examples.collect()
}

#[test]
fn every_example_is_a_valid_configuration() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("example.toml");
    // An empty root has no memory limits, so the result does not depend on this machine.
    let machine = Machine {
        memory_bytes: 16 << 30,
        ..Machine::read_from(directory.path(), 4)
    };
    let mut faults = Vec::new();
    for (table, example) in read() {
        if !example.lines().any(|line| is_header_of(&table, line)) {
            faults.push(format!("[{table}]: the example lacks this table"));
        }
        std::fs::write(&file, example).unwrap();
        let config =
            Settings::from_file(&file).and_then(|settings| Config::new(settings, &machine));
        if let Err(error) = config {
            faults.push(format!("[{table}]: {error}"));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

/// Whether `line` opens the table, with any name in place of `NAME`.
fn is_header_of(table: &str, line: &str) -> bool {
    let Some((header, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) else {
        return false;
    };
    header.split('.').count() == table.split('.').count()
        && header
            .split('.')
            .zip(table.split('.'))
            .all(|(actual, expected)| expected == "NAME" || actual == expected)
}
