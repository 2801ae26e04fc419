//! The names of the backups in a directory or a bucket.

/// The name `backup-NUMBER.mcpv8` or `backup-NUMBER.partial.mcpv8`. Names sort in the order of their creation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BackupName {
    number: u64,
    pub is_partial: bool,
}

impl BackupName {
    pub const PREFIX: &str = "backup-";

    /// Names a backup after its log index, or gives it the next number if that is higher. A restored cluster repeats
    /// log indexes and a clock can be wrong, so neither can order the backups.
    pub fn next(existing: impl IntoIterator<Item = Self>, index: u64, is_partial: bool) -> Self {
        let numbers = existing
            .into_iter()
            .map(|name| name.number.saturating_add(1));
        Self {
            number: numbers.fold(index, u64::max),
            is_partial,
        }
    }

    /// Returns `None` for any name that this type does not generate.
    pub fn parse(text: &str) -> Option<Self> {
        let (number, suffix) = text.strip_prefix(Self::PREFIX)?.split_once('.')?;
        let name = Self {
            number: number.parse().ok()?,
            is_partial: suffix != "mcpv8",
        };
        (name.to_string() == text).then_some(name)
    }
}

impl std::fmt::Display for BackupName {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let kind = if self.is_partial { ".partial" } else { "" };
        write!(formatter, "{}{:020}{kind}.mcpv8", Self::PREFIX, self.number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_name_sorts_last_whatever_its_index() {
        let old = BackupName::parse("backup-00000000000000000160.mcpv8");
        let next = |index, is_partial| BackupName::next(old, index, is_partial).to_string();
        assert_eq!(next(7, true), "backup-00000000000000000161.partial.mcpv8");
        assert_eq!(next(160, false), "backup-00000000000000000161.mcpv8");
        assert_eq!(next(200, false), "backup-00000000000000000200.mcpv8");
        assert!(BackupName::parse(&next(7, true)).unwrap().is_partial);
        assert_eq!(BackupName::parse("backup-2026.mcpv8"), None);
    }
}
