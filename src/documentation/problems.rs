//! Generates the list of problems, and checks the alert rules against it.

use wire::diagnosis::PROBLEM_KINDS;

use super::{check_generated_section, head, row};

fn sentence(text: &str) -> String {
    format!("{}{}.", text[..1].to_uppercase(), &text[1..])
}

#[test]
fn page_and_alert_rules_match_the_catalog() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/prometheus/rules.yml");
    let file = std::fs::read_to_string(path).expect("the rules exist");
    let mut rules: Vec<_> = file
        .split("- alert: ")
        .filter(|rule| rule.contains(", code: "))
        .collect();
    let mut table = head(&["Code", "Meaning", "Remedy", "Own alert"]);
    for kind in PROBLEM_KINDS {
        let remedy = sentence(kind.remedy);
        let label = format!(", code: {}}}", kind.code);
        let mut alert = String::new();
        for rule in rules.extract_if(.., |rule| rule.contains(&label)) {
            assert!(rule.contains(&remedy), "{rule} lacks the remedy: {remedy}");
            alert = format!("`{}`", rule.lines().next().expect("a name"));
        }
        table += &row(&[
            &format!("`{}`", kind.code),
            &sentence(kind.summary),
            &remedy,
            &alert,
        ]);
    }
    assert!(
        rules.is_empty(),
        "these rules have unknown codes: {rules:?}"
    );
    check_generated_section("problems.md", &table);
}
