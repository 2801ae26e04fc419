//! Checks a value against [`Rules`]. It stops at the first few violations, and words only those.

use std::collections::{BTreeSet, HashMap, HashSet};

use common::util::json_document::{Document, Node};
use common::util::shorten::ellipsize_bytes;
use serde_json::{Number, Value};

use super::effort::{Effort, Interruption};
use super::integers::SAFE_INTEGER_MAX;
use super::pattern::Caches;
use super::rules::{Fields, Fingerprints, Measure, Rule, Rules, Side};

const REASONS_MAX: usize = 6;
const REASON_BYTES_MAX: usize = 300;
/// A message has room for no more names.
const NAMES_MAX: usize = 60;

type Verdict = Result<bool, Interruption>;

/// Returns the first violations, each with its place.
pub(super) fn violations(
    rules: &Rules,
    value: Node<'_>,
    fingerprints: &Fingerprints,
    effort: &mut Effort<'_>,
) -> Result<Vec<String>, Interruption> {
    let mut checker = Checker {
        fingerprints,
        effort,
        caches: Caches::default(),
        is_silent: false,
        reasons: Vec::new(),
    };
    checker.rules(rules, value, &Place::Root)?;
    Ok(checker.reasons)
}

/// The path to a value.
enum Place<'a> {
    Root,
    Item(&'a Place<'a>, usize),
    Member(&'a Place<'a>, Node<'a>),
}

impl Place<'_> {
    fn pointer(&self) -> String {
        match self {
            Self::Root => String::new(),
            Self::Item(parent, index) => format!("{}/{index}", parent.pointer()),
            Self::Member(parent, member) => {
                let name = ellipsize_bytes(&member.key(), REASON_BYTES_MAX);
                let name = name.replace('~', "~0").replace('/', "~1");
                format!("{}/{name}", parent.pointer())
            }
        }
    }
}

struct Checker<'a, 'e> {
    fingerprints: &'a Fingerprints,
    effort: &'a mut Effort<'e>,
    caches: Caches,
    /// Only the verdict matters, as for a branch that may not apply.
    is_silent: bool,
    reasons: Vec<String>,
}

impl Checker<'_, '_> {
    fn wants_reasons(&self) -> bool {
        !self.is_silent && self.reasons.len() < REASONS_MAX
    }

    /// Returns `holds`, and records the reason if it does not.
    fn require(&mut self, holds: bool, place: &Place<'_>, reason: &dyn Fn() -> String) -> Verdict {
        if !holds && self.wants_reasons() {
            let rule = ellipsize_bytes(&reason(), REASON_BYTES_MAX);
            self.reasons.push(match place.pointer() {
                pointer if pointer.is_empty() => rule,
                pointer => format!(
                    "at '{}': {rule}",
                    ellipsize_bytes(&pointer, REASON_BYTES_MAX)
                ),
            });
        }
        Ok(holds)
    }

    fn fits(&mut self, rules: &Rules, value: Node<'_>) -> Verdict {
        let was_silent = std::mem::replace(&mut self.is_silent, true);
        let verdict = self.rules(rules, value, &Place::Root);
        self.is_silent = was_silent;
        verdict
    }

    /// Whether `check` accepts all parts. It continues after a violation only while there is room for reasons.
    fn all<Part>(
        &mut self,
        parts: impl IntoIterator<Item = Part>,
        mut check: impl FnMut(&mut Self, Part) -> Verdict,
    ) -> Verdict {
        let mut is_valid = true;
        for part in parts {
            is_valid &= check(self, part)?;
            if !is_valid && !self.wants_reasons() {
                break;
            }
        }
        Ok(is_valid)
    }

    fn rules(&mut self, rules: &Rules, value: Node<'_>, place: &Place<'_>) -> Verdict {
        self.effort
            .skip(if value.is_string() { value.text() } else { "" })?;
        let mut is_valid = true;
        for rule in &rules.0 {
            self.effort.spend(1)?;
            is_valid &= self.rule(rule, value, place)?;
            // After a wrong type or choice, the other rules would only add noise.
            let is_basic = matches!(rule, Rule::Types(_) | Rule::Choices(..));
            if !is_valid && (is_basic || !self.wants_reasons()) {
                break;
            }
        }
        Ok(is_valid)
    }

    fn rule(&mut self, rule: &Rule, value: Node<'_>, place: &Place<'_>) -> Verdict {
        match rule {
            Rule::Never => self.require(false, place, &|| "no value is allowed".to_owned()),
            Rule::Types(types) => self.types(types, value, place),
            Rule::Choices(allowed, shown) => {
                let is_allowed = allowed.contains(&self.fingerprint(value, false)?);
                self.require(is_allowed, place, &|| describe_choices(shown))
            }
            Rule::Size(measure, side, limit) => self.size(*measure, *side, *limit, value, place),
            Rule::Required(names) if value.is_object() => self.required(names, value, place),
            Rule::Fields(fields) if value.is_object() => self.fields(fields, value, place),
            Rule::Names(rules) if value.is_object() => {
                self.all(value.children(), |checker, member| {
                    checker.pass(member)?;
                    checker.effort.spend(8 + member.key_text().len() / 8)?;
                    let name = Document::parse(member.key_text()).expect("a name is JSON");
                    checker.rules(rules, name.root(), &Place::Member(place, member))
                })
            }
            Rule::Unique if value.is_array() => self.unique(value, place),
            Rule::Items(first, others) if value.is_array() => {
                self.all(value.children().enumerate(), |checker, (index, item)| {
                    let rules = first.get(index).unwrap_or(others);
                    checker.rules(rules, item, &Place::Item(place, index))
                })
            }
            Rule::Pattern(pattern) if value.is_string() => {
                let text = value.string().unwrap_or_default();
                let is_match = pattern.is_match(&text, &mut self.caches, self.effort)?;
                self.require(is_match, place, &|| {
                    format!(
                        "{} does not match pattern {}",
                        quote(&text),
                        quote(&pattern.source)
                    )
                })
            }
            Rule::Bound {
                side,
                is_exclusive,
                limit,
            } => self.bound(*side, *is_exclusive, limit, value, place),
            Rule::MultipleOf(divisor) => {
                let is_multiple = self.number(value)?.is_none_or(|number| {
                    is_large(number) || (number / *divisor as f64).fract() == 0.0
                });
                self.require(is_multiple, place, &|| {
                    format!("{} is not multipleOf {divisor}", value.text())
                })
            }
            Rule::Not(rules) => {
                // The rules give a large number the benefit of the doubt, which must not turn against it here.
                let is_valid = !self.fits(rules, value)? || self.has_large_number(value)?;
                self.require(is_valid, place, &|| {
                    "the schema's `not` forbids this value".to_owned()
                })
            }
            Rule::AllOf(parts) => {
                self.all(parts, |checker, part| checker.rules(part, value, place))
            }
            Rule::AnyOf(branches, by_choice) => self.any_of(branches, by_choice, value, place),
            _ => Ok(true),
        }
    }

    /// Pays for stepping over an item or a member.
    fn pass(&mut self, child: Node<'_>) -> Result<(), Interruption> {
        self.effort.skip(child.key_text())?;
        match child.is_object() || child.is_array() {
            true => Ok(()),
            false => self.effort.skip(child.text()),
        }
    }

    fn fingerprint(&mut self, value: Node<'_>, is_exact: bool) -> Result<u64, Interruption> {
        let bytes_per_step = if value.is_string() { 16 } else { 2 };
        self.effort.spend(1 + value.text().len() / bytes_per_step)?;
        Ok(self.fingerprints.of(value, is_exact))
    }

    fn number(&mut self, value: Node<'_>) -> Result<Option<f64>, Interruption> {
        if type_of(value) != "number" {
            return Ok(None);
        }
        self.effort.spend(value.text().len() / 8)?;
        Ok(value.text().parse().ok())
    }

    fn has_large_number(&mut self, value: Node<'_>) -> Verdict {
        self.effort.spend(value.text().len() / 2)?;
        let mut numbers = value
            .descendants()
            .filter(|part| type_of(*part) == "number");
        Ok(numbers.any(|number| number.text().parse().is_ok_and(is_large)))
    }

    fn types(&mut self, types: &[&str], value: Node<'_>, place: &Place<'_>) -> Verdict {
        let actual = type_of(value);
        let is_integer = |number: f64| is_large(number) || number.fract() == 0.0;
        let is_valid = types.contains(&actual)
            || (types.contains(&"integer") && self.number(value)?.is_some_and(is_integer));
        self.require(is_valid, place, &|| {
            format!("want {}, but got {actual}", types.join(" or "))
        })
    }

    fn size(
        &mut self,
        measure: Measure,
        side: Side,
        limit: u64,
        value: Node<'_>,
        place: &Place<'_>,
    ) -> Verdict {
        let mut size = 0_u64;
        match (measure, type_of(value)) {
            (Measure::Characters, "string") => {
                self.effort.spend(value.text().len() / 16)?;
                size = value.string().unwrap_or_default().chars().count() as u64;
            }
            (Measure::Items, "array") | (Measure::Properties, "object") => {
                for child in value.children() {
                    self.pass(child)?;
                    size += 1;
                }
            }
            _ => return Ok(true),
        }
        let (is_valid, word, sign) = match side {
            Side::Min => (size >= limit, "minimum", ">="),
            Side::Max => (size <= limit, "maximum", "<="),
        };
        self.require(is_valid, place, &|| match measure {
            Measure::Characters => format!("length must be {sign}{limit}, but got {size}"),
            Measure::Items => format!("{word} {limit} items required, but got {size} items"),
            Measure::Properties => {
                format!("{word} {limit} properties required, but got {size} properties")
            }
        })
    }

    fn bound(
        &mut self,
        side: Side,
        is_exclusive: bool,
        limit: &Number,
        value: Node<'_>,
        place: &Place<'_>,
    ) -> Verdict {
        let (Some(number), Some(nearest)) = (self.number(value)?, limit.as_f64()) else {
            return Ok(true);
        };
        let (is_inside, sign) = match side {
            Side::Min => (number > nearest, '>'),
            Side::Max => (number < nearest, '<'),
        };
        let is_valid = is_inside || (number == nearest && (!is_exclusive || is_large(number)));
        self.require(is_valid, place, &|| match is_exclusive {
            true => format!("must be {sign} {limit} but got {}", value.text()),
            false => format!("must be {sign}={limit}, but got {}", value.text()),
        })
    }

    /// The members have different names, so it is enough to count them.
    fn required(
        &mut self,
        names: &BTreeSet<String>,
        value: Node<'_>,
        place: &Place<'_>,
    ) -> Verdict {
        let mut present = 0;
        for member in value.children() {
            self.pass(member)?;
            present += usize::from(names.contains(member.key_text()));
        }
        self.require(present == names.len(), place, &|| {
            let mut missing = names.clone();
            for member in value.children() {
                missing.remove(member.key_text());
            }
            let missing = missing.iter().take(NAMES_MAX);
            let missing = missing.map(|name| serde_json::from_str(name).unwrap_or_default());
            format!("missing properties {}", quote_all(missing))
        })
    }

    fn fields(&mut self, fields: &Fields, value: Node<'_>, place: &Place<'_>) -> Verdict {
        let is_closed = fields.others.as_ref().is_some_and(Rules::is_never);
        let mut has_others = false;
        let is_valid = self.all(value.children(), |checker, member| {
            checker.pass(member)?;
            let declared = fields.declared.get(member.key_text());
            if declared.is_none() && is_closed {
                has_others = true;
                return Ok(false);
            }
            match declared.or(fields.others.as_ref()) {
                Some(rules) => checker.rules(rules, member, &Place::Member(place, member)),
                None => Ok(true),
            }
        })?;
        self.require(!has_others, place, &|| {
            let others = value.children();
            let others = others.filter(|member| !fields.declared.contains_key(member.key_text()));
            let names = others
                .take(NAMES_MAX)
                .map(|member| member.key().into_owned());
            format!("additionalProperties {} not allowed", quote_all(names))
        })?;
        Ok(is_valid)
    }

    fn unique(&mut self, value: Node<'_>, place: &Place<'_>) -> Verdict {
        let mut seen = HashSet::new();
        for (index, item) in value.children().enumerate() {
            if seen.insert(self.fingerprint(item, true)?) {
                continue;
            }
            // Among millions of items, two may have the same fingerprint by chance, but not under another key too.
            self.effort.spend(value.text().len() / 2)?;
            let other_key = Fingerprints::default();
            let wanted = other_key.of(item, true);
            let mut earlier = value.children().take(index);
            if let Some(first) = earlier.position(|other| other_key.of(other, true) == wanted) {
                return self.require(false, place, &|| {
                    format!("items at {first} and {index} are equal")
                });
            }
        }
        Ok(true)
    }

    fn any_of(
        &mut self,
        branches: &[Rules],
        by_choice: &HashMap<u64, usize>,
        value: Node<'_>,
        place: &Place<'_>,
    ) -> Verdict {
        let likely = match by_choice.is_empty() {
            true => None,
            false => by_choice.get(&self.fingerprint(value, false)?).copied(),
        };
        let others = (0..branches.len()).filter(|index| Some(*index) != likely);
        for index in likely.into_iter().chain(others) {
            if self.fits(&branches[index], value)? {
                return Ok(true);
            }
        }
        if self.wants_reasons() {
            self.all(branches, |checker, branch| {
                checker.rules(branch, value, place)
            })?;
        }
        Ok(false)
    }
}

/// A double lacks the last digits of such a number, so the server decides whatever depends on them.
fn is_large(number: f64) -> bool {
    number.abs() > SAFE_INTEGER_MAX as f64
}

fn type_of(value: Node<'_>) -> &'static str {
    match value.text().as_bytes()[0] {
        b'{' => "object",
        b'[' => "array",
        b'"' => "string",
        b't' | b'f' => "boolean",
        b'n' => "null",
        _ => "number",
    }
}

fn describe_choices(shown: &[Value]) -> String {
    let texts = shown.iter().map(|value| match value {
        Value::Array(_) => None,
        Value::String(text) => Some(quote(text)),
        other => Some(other.to_string()),
    });
    match texts.collect::<Option<Vec<_>>>().as_deref() {
        Some([only]) => format!("value must be {only}"),
        Some([]) | None => "value must be one that the schema's `const` or `enum` lists".to_owned(),
        Some(texts) => format!("value must be one of {}", texts.join(", ")),
    }
}

/// Leaves room in a reason for what follows the text.
fn quote(text: &str) -> String {
    let escaped = format!("{:?}", ellipsize_bytes(text, REASON_BYTES_MAX / 2));
    let inner = &escaped[1..escaped.len() - 1];
    format!("'{}'", inner.replace(r#"\""#, "\"").replace('\'', r"\'"))
}

fn quote_all(names: impl Iterator<Item = String>) -> String {
    names
        .map(|name| quote(&name))
        .collect::<Vec<_>>()
        .join(", ")
}
