//! In-memory index of the templates, because every run looks one up.

use std::collections::BTreeMap;

use base::names::Name;
use prost::Message as _;

use super::store::{Store, StoreError};
use super::table::Table;
use crate::proto::TemplateRecord;

/// All template records, by their stored names.
#[derive(Debug, Default)]
pub struct TemplateIndex(BTreeMap<String, TemplateRecord>);

impl TemplateIndex {
    pub(super) fn load(store: &Store) -> Result<Self, StoreError> {
        let mut rows = Vec::new();
        let (from, to) = (Table::Templates.key(&[]), Table::Templates.end());
        store.scan(&from, &to, |key, value| {
            rows.push(
                TemplateRecord::decode(value).map_err(|source| StoreError::malformed(&key, source)),
            );
            true
        })?;
        let named = rows
            .into_iter()
            .map(|row| row.map(|it| (it.name.clone(), it)));
        named.collect::<Result<_, _>>().map(Self)
    }

    /// Looks up one of an owner's own templates.
    pub fn owned(&self, owner: &str, name: &str) -> Option<&TemplateRecord> {
        let name = Name::new(owner, name);
        self.0
            .get(name.as_stored())
            .filter(|_| name.owner() == owner)
    }

    /// Looks up what `name` means to an owner: the owner's own template, or else a shared one.
    pub fn resolve(&self, owner: &str, name: &str) -> Option<&TemplateRecord> {
        self.owned(owner, name)
            .or_else(|| self.owned(base::chat_names::account_of(owner), name))
            .or_else(|| self.0.get(name).filter(|it| it.shared))
    }

    /// Returns the templates that an owner can start from.
    pub fn usable_by(&self, owner: &str) -> Vec<&TemplateRecord> {
        let is_usable = |record: &&TemplateRecord| {
            let found = self.resolve(owner, Name::from_stored(&record.name).plain());
            found.is_some_and(|it| it.name == record.name)
        };
        self.all().filter(is_usable).collect()
    }

    /// Returns the templates of all owners.
    pub fn all(&self) -> impl Iterator<Item = &TemplateRecord> {
        self.0.values()
    }
}
