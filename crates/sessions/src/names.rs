//! Key ranges for listing named resources. Owners see their own names, and admins see everyone's.

use base::names::Name;
use common::caller::{Caller, Scope};

/// A contiguous range of stored names that a caller may list.
pub struct NameRange {
    /// The prefix of the stored names, including the owner.
    pub prefix: Name,
    /// The exclusive lower bound.
    pub after: Option<Name>,
    /// The prefix that a name must have once its owner is stripped.
    begin: String,
}

impl NameRange {
    /// The ranges that the caller may see, in order: names with this `prefix`, after the previous page's cursor.
    pub fn of(caller: &Caller, prefix: &str, after: Option<&str>) -> Vec<Self> {
        let range = |owner: &str, after: Option<Name>| Self {
            prefix: Name::new(owner, prefix),
            after,
            begin: String::new(),
        };
        // `admin` has no owner prefix, so without a lower bound its range would include all other owners' names.
        let of_admin = |after: Option<&str>| {
            let after = after.map_or_else(Name::admin_start_cursor, Name::from_stored);
            range("", Some(after.max(Name::admin_start_cursor())))
        };
        let of_others = |after| Self {
            prefix: Name::non_admin_prefix(),
            after,
            begin: prefix.to_owned(),
        };
        match caller.scope() {
            Scope::One(owner) if owner.is_admin() => vec![of_admin(after)],
            Scope::One(owner) => {
                let owner = owner.record();
                vec![range(owner, after.map(|name| Name::new(owner, name)))]
            }
            Scope::All => match after.map(Name::from_stored) {
                Some(after) if !after.owner().is_empty() => vec![of_others(Some(after))],
                _ => vec![of_admin(after), of_others(None)],
            },
        }
    }

    /// Whether a name from this range matches the requested prefix.
    pub fn has(&self, name: &Name) -> bool {
        name.plain().starts_with(&self.begin)
    }

    /// Moves the lower bound past `name`. If `name` does not match, also skips its owner's following names that cannot
    /// match, so that a search across owners does not read every name.
    pub fn advance(&mut self, name: Name) {
        if self.has(&name) {
            self.after = Some(name);
            return;
        }
        let mut bound = String::new();
        if name.plain() < self.begin.as_str() {
            // The bound is exclusive, so it must sort just before the prefix.
            bound.push_str(&self.begin);
            let previous = bound.pop().and_then(|last| ('\0'..last).next_back());
            let Some(previous) = previous else {
                self.after = Some(name);
                return;
            };
            bound.push(previous);
        }
        bound.push(char::MAX);
        self.after = Some(Name::new(name.owner(), &bound).max(name));
    }
}

/// The cursor with which the caller continues a listing after `name`.
pub fn cursor(caller: &Caller, name: &Name) -> String {
    match caller.scope() {
        Scope::One(_) => name.plain().to_owned(),
        Scope::All => name.as_stored().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use common::caller::{Identity, Owner, Role};

    use super::*;

    /// Simulates a listing, with the cluster's ordering and prefix matching.
    fn listed(caller: &Caller, prefix: &str, after: Option<&str>) -> Vec<String> {
        let kept: BTreeSet<Name> = [
            ("", "a"),
            ("", "ab"),
            ("", "z"),
            ("bob", "ab"),
            ("eve", "a"),
        ]
        .map(|(owner, name)| Name::new(owner, name))
        .into();
        let ranges = NameRange::of(caller, prefix, after);
        let names = ranges.iter().flat_map(|range| {
            let fits = |name: &&Name| {
                name.as_stored().starts_with(range.prefix.as_stored())
                    && range.after.as_ref().is_none_or(|after| *name > after)
                    && range.has(name)
            };
            kept.iter().filter(fits).map(|name| cursor(caller, name))
        });
        names.collect()
    }

    #[test]
    fn a_search_across_owners_skips_names_that_cannot_match() {
        let names: BTreeSet<Name> = ["bob", "bobby", "eve"]
            .into_iter()
            .flat_map(|owner| (0..500).map(move |it| Name::new(owner, &format!("é{it}"))))
            .collect();
        for prefix in ["", "a", "é", "é0", "é25", "é499", "é4990", "ü"] {
            let mut ranges = NameRange::of(&Caller::anonymous_admin(), prefix, None);
            let mut range = ranges.pop().expect("the range of other owners");
            let (mut found, mut misses) = (Vec::new(), 0);
            for name in &names {
                if range.after.as_ref().is_some_and(|after| name <= after) {
                    continue;
                }
                match range.has(name) {
                    true => found.push(name),
                    false => misses += 1,
                }
                range.advance(name.clone());
            }
            let expected = names.iter().filter(|it| it.plain().starts_with(prefix));
            assert_eq!(found, expected.collect::<Vec<_>>(), "{prefix}");
            assert!(misses <= 6, "{prefix}: {misses} misses");
        }
    }

    #[test]
    fn owners_see_their_own_names_and_admins_all() {
        let eve = Caller::anonymous_admin().with_identity(Identity {
            owner: "eve".parse().expect("a valid owner"),
            role: Role::User,
            ..Identity::default()
        });
        assert_eq!(listed(&eve, "", None), ["a"]);
        assert_eq!(listed(&eve, "", Some("a")), [""; 0]);
        let admin = Caller::anonymous_admin();
        let bobs = Name::new("bob", "ab").as_stored().to_owned();
        let eves = Name::new("eve", "a").as_stored().to_owned();
        let all = listed(&admin, "", None);
        assert_eq!(all, ["a", "ab", "z", &bobs, &eves]);
        // Each page continues where the previous one ended.
        for (index, name) in all.iter().enumerate() {
            assert_eq!(listed(&admin, "", Some(name)), all[index + 1..]);
        }
        assert_eq!(listed(&admin, "ab", None), ["ab", &bobs]);
        let own = admin.for_owner(Owner::default());
        assert_eq!(listed(&own, "", None), ["a", "ab", "z"]);
    }
}
