//! The warnings that a run collects for its caller.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::util::shorten::truncated;

const ORDINARY_MAX: usize = 32;
const TEXT_BYTES_MAX: usize = 16 << 10;
const MORE_ORDINARY: &str = "further warnings were omitted";
const MORE_CRITICAL: &str = "further writes or requests may have taken effect";

/// A bounded list without duplicates, in the order in which the warnings arose. Clones share the list.
#[derive(Clone, Debug, Default)]
pub struct Warnings(Arc<Mutex<Vec<Warning>>>);

#[derive(Debug)]
struct Warning {
    text: String,
    is_critical: bool,
}

impl Warnings {
    /// Maximum number of critical warnings. They have a bound of their own, so that no other can displace them.
    pub const CRITICAL_MAX: usize = 16;

    /// Adds an ordinary warning.
    pub fn add(&self, text: String) {
        self.insert(text, false);
    }

    /// Adds ordinary warnings.
    pub fn extend(&self, texts: impl IntoIterator<Item = String>) {
        texts.into_iter().for_each(|text| self.add(text));
    }

    /// Adds a warning about a write whose outcome is in doubt.
    pub fn add_critical(&self, text: String) {
        self.insert(text, true);
    }

    /// Appends the warnings that `reported` lacks.
    pub fn append_to(&self, reported: &mut Vec<String>) {
        for warning in &*self.list() {
            if !reported.contains(&warning.text) {
                reported.push(warning.text.clone());
            }
        }
    }

    /// The texts, from which [`Self::extend`] restores the list. The critical ones come first, so they always fit.
    pub fn to_stored(&self) -> Vec<String> {
        let list = self.list();
        let critical = list.iter().filter(|warning| warning.is_critical);
        let ordinary = list.iter().filter(|warning| !warning.is_critical);
        critical
            .chain(ordinary)
            .map(|warning| warning.text.clone())
            .collect()
    }

    fn insert(&self, text: String, is_critical: bool) {
        let (count_max, more) = match is_critical {
            true => (Self::CRITICAL_MAX, MORE_CRITICAL),
            false => (ORDINARY_MAX, MORE_ORDINARY),
        };
        let mut list = self.list();
        let has = |text: &str| list.iter().any(|warning| warning.text == text);
        let mut text = truncated(text, TEXT_BYTES_MAX);
        let alike = list
            .iter()
            .filter(|warning| warning.is_critical == is_critical);
        if alike.count() >= count_max && !has(&text) {
            text = more.to_owned();
        }
        if !has(&text) {
            list.push(Warning { text, is_critical });
        }
    }

    fn list(&self) -> MutexGuard<'_, Vec<Warning>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reported(warnings: &Warnings) -> Vec<String> {
        let mut reported = Vec::new();
        warnings.append_to(&mut reported);
        reported
    }

    #[test]
    fn reports_each_warning_once_and_in_order() {
        let warnings = Warnings::default();
        warnings.add("a".to_owned());
        warnings.add_critical("b".to_owned());
        warnings.extend(["a", "b", "c"].map(str::to_owned));
        let mut reply = vec!["c".to_owned()];
        warnings.append_to(&mut reply);
        warnings.append_to(&mut reply);
        assert_eq!(reply, ["c", "a", "b"]);
    }

    #[test]
    fn ordinary_warnings_never_displace_a_critical_one() {
        let mut warnings = Warnings::default();
        for step in 0..3 {
            warnings.extend((0..100).map(|number| format!("ordinary {step} {number}")));
            warnings.add_critical(format!("critical {step}"));
            let stored = warnings.to_stored();
            warnings = Warnings::default();
            warnings.extend(stored);
        }
        let reported = reported(&warnings);
        assert_eq!(reported[..3], ["critical 2", "critical 1", "critical 0"]);
        assert_eq!(reported[ORDINARY_MAX..], [MORE_ORDINARY]);
    }

    #[test]
    fn says_that_critical_warnings_are_missing() {
        let warnings = Warnings::default();
        for number in 0..100 {
            warnings.add_critical(number.to_string());
        }
        assert_eq!(
            reported(&warnings)[Warnings::CRITICAL_MAX..],
            [MORE_CRITICAL]
        );
    }
}
