//! Validates the arguments of a call, and names the nearest valid field for a wrong one.

use std::collections::HashSet;

use common::util::json_document::Node;
use common::util::shorten::ellipsize_bytes;
use serde_json::Value;

use super::check::violations;
use super::effort::{Effort, Interruption};
use super::pattern::Patterns;
use super::rules::{Compiler, Fields, Fingerprints, Rule, Rules};
use super::simplify::simplify;
use super::{Checks, names};

/// Maximum number of unknown fields that are compared with the declared ones.
const UNKNOWN_FIELDS_MAX: usize = 8;
/// The steps of comparing two names.
const COMPARISON_STEPS: usize = 64;

/// The compiled input schema of a tool.
pub(super) struct ArgumentValidator {
    rules: Rules,
    fingerprints: Fingerprints,
    /// An estimate of its memory.
    pub bytes: usize,
}

/// A field that the schema does not declare.
struct UnknownField<'a> {
    written: String,
    /// The most similar declared field that the arguments lack.
    nearest: &'a str,
}

impl ArgumentValidator {
    pub fn new(input_schema: &Value, fills_defaults: bool) -> Self {
        let mut patterns = Patterns::default();
        let mut simplified = simplify(input_schema, &mut |source| patterns.get(source).is_some());
        if fills_defaults {
            super::defaults::make_optional(&mut simplified.schema);
        }
        let fingerprints = Fingerprints::default();
        let mut compiler = Compiler {
            patterns: &mut patterns,
            fingerprints: &fingerprints,
        };
        Self {
            rules: compiler.rules(&simplified.schema),
            fingerprints,
            bytes: patterns.bytes() + 256 * simplified.nodes + 4 * simplified.text_bytes,
        }
    }

    /// Returns what is wrong with the arguments, whose objects have no two members of the same name.
    pub fn problem(
        &self,
        arguments: Node<'_>,
        checks: Checks,
        effort: &mut Effort<'_>,
    ) -> Result<Option<String>, Interruption> {
        if !arguments.is_object() {
            return Ok(Some("pass one object with named fields".to_owned()));
        }
        let mut reasons = match checks {
            Checks::Schema => violations(&self.rules, arguments, &self.fingerprints, effort)?,
            Checks::Spelling => Vec::new(),
        };
        let mut search = FieldSearch {
            is_deep: !reasons.is_empty(),
            comparisons_left: UNKNOWN_FIELDS_MAX,
            found: Vec::new(),
        };
        search.visit(&self.rules, arguments, effort)?;
        if reasons.is_empty() {
            // Most schemas do not forbid unknown fields, and their servers would silently ignore a misspelled option.
            let found = &mut search.found;
            found.retain(|field| names::is_misspelling(&field.written, field.nearest));
        }
        let suggestions = search.found.iter().map(|field| {
            let written = ellipsize_bytes(&field.written, 64);
            let nearest = ellipsize_bytes(field.nearest, 128);
            format!("there is no field '{written}' (did you mean '{nearest}'?)")
        });
        reasons.splice(0..0, suggestions);
        Ok((!reasons.is_empty()).then(|| reasons.join("; ")))
    }
}

/// Looks for unknown fields that resemble declared ones.
struct FieldSearch<'a> {
    /// Whether to look below the top level.
    is_deep: bool,
    comparisons_left: usize,
    found: Vec<UnknownField<'a>>,
}

impl<'a> FieldSearch<'a> {
    fn visit(
        &mut self,
        rules: &'a Rules,
        value: Node<'_>,
        effort: &mut Effort<'_>,
    ) -> Result<(), Interruption> {
        effort.spend(1)?;
        if self.comparisons_left == 0 || !(value.is_object() || value.is_array()) {
            return Ok(());
        }
        for rule in &rules.0 {
            match rule {
                Rule::AllOf(branches) | Rule::AnyOf(branches, _) if self.is_deep => {
                    for branch in branches {
                        self.visit(branch, value, effort)?;
                    }
                }
                Rule::Items(_, rules) if value.is_array() => {
                    // The items of a long list are alike.
                    for item in value.children().take(1000) {
                        self.visit(rules, item, effort)?;
                    }
                }
                Rule::Fields(fields) if value.is_object() => {
                    self.visit_fields(fields, value, effort)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn visit_fields(
        &mut self,
        fields: &'a Fields,
        object: Node<'_>,
        effort: &mut Effort<'_>,
    ) -> Result<(), Interruption> {
        let expects_others = fields.names.is_empty()
            || fields
                .others
                .as_ref()
                .is_some_and(|rules| !rules.is_never());
        for member in object.children() {
            effort.skip(member.key_text())?;
            match fields.declared.get(member.key_text()) {
                Some(rules) if self.is_deep => self.visit(rules, member, effort)?,
                None if !expects_others && self.comparisons_left > 0 => {
                    self.comparisons_left -= 1;
                    effort
                        .spend(COMPARISON_STEPS * fields.names.len() + object.text().len() / 8)?;
                    self.compare(member.key().into_owned(), fields, object);
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn compare(&mut self, written: String, fields: &'a Fields, object: Node<'_>) {
        let present = object.children();
        let present = present.filter(|member| fields.declared.contains_key(member.key_text()));
        let present: HashSet<_> = present.map(Node::key).collect();
        let absent = fields.names.iter().map(String::as_str);
        let absent = absent.filter(|name| !present.contains(*name));
        if let Some(nearest) = names::nearest(&written, absent, |name| name)
            && self.found.iter().all(|field| field.written != written)
        {
            self.found.push(UnknownField { written, nearest });
        }
    }
}
