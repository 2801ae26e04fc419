//! pnpm records its store's path in `node_modules`, and refuses to change that directory from another store.

/// The file in `node_modules` that names the store. It is YAML, or JSON in recent versions.
pub const STATE_FILE: &str = ".modules.yaml";
/// The parent of the store in commands.
pub(crate) const HOME_IN_CACHE: &str = "/var/cache/user/pnpm";
/// pnpm's default, which releases up to 0.5.0 used.
pub(crate) const DEFAULT_STORE: &str = "/home/user/.local/share/pnpm/store";

pub(crate) fn names_store_in_home(state: &[u8]) -> bool {
    String::from_utf8_lossy(state).contains(DEFAULT_STORE)
}

/// Replaces the store in a [`STATE_FILE`] with that of commands. Returns `None` if the text names no store.
pub fn with_sandbox_store(state: &str) -> Option<String> {
    let (line, value) = state.lines().find_map(|line| {
        let (key, value) = line.split_once(':')?;
        matches!(key, "storeDir" | "  \"storeDir\"").then_some((line, value))
    })?;
    let (store, _version) = value
        .trim_start_matches([' ', '"', '\''])
        .rsplit_once('/')?;
    let translated = line.replacen(store, &format!("{HOME_IN_CACHE}/store"), 1);
    store
        .starts_with('/')
        .then(|| state.replacen(line, &translated, 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn translates_only_the_store() {
        for state in [
            "virtualStoreDir: /a/b\nstoreDir: STORE/v10\nskipped: []\n",
            "storeDir: 'STORE/v3'\r\n",
            "{\n  \"storeDir\": \"STORE/v11\",\n  \"virtualStoreDir\": \".pnpm\"\n}",
        ] {
            let translated = with_sandbox_store(&state.replace("STORE", "/home/a b/store"));
            assert_eq!(
                translated,
                Some(state.replace("STORE", "/var/cache/user/pnpm/store"))
            );
        }
        for state in ["", "storeDir:", "storeDir: /v3", "virtualStoreDir: /a/b"] {
            assert_eq!(with_sandbox_store(state), None);
        }
    }
}
