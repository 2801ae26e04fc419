//! The `allow_net` and `allow_tools` lists that restrict a run. Heaps, sessions, tasks and requests each contribute
//! some, and a later one can only narrow what an earlier one allows.

use cluster::proto::{HostList, Restrictions};
use cluster::state::are_host_lists;
use common::config::RunOptions;

use crate::Error;

/// Maximum number of entries in one `allow_tools` list.
const TOOL_ENTRIES_MAX: usize = 64;
/// Maximum size of one `allow_tools` list. A task stores its list in its record.
const TOOL_LIST_BYTES_MAX: usize = 2048;

/// Restrictions of hosts and tools. A host or tool must be allowed by every list of its kind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Allowlists {
    /// The host lists.
    pub net: Vec<Vec<String>>,
    /// The tool lists as they are stored. Use [`Self::tool_lists`] to decide what is allowed.
    pub tools: Vec<Vec<String>>,
}

/// An `allow_tools` list is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ToolListError {
    /// The list exceeds a limit.
    #[error("the list may have at most {TOOL_ENTRIES_MAX} entries and {TOOL_LIST_BYTES_MAX} bytes")]
    TooLong,
    /// An entry is empty or contains whitespace, a comma or a control character.
    #[error(
        "{0:?} is not a server or a tool; write entries such as \"github\" or \"github.search_*\""
    )]
    Entry(String),
}

impl From<&RunOptions> for Allowlists {
    fn from(options: &RunOptions) -> Self {
        Self::of(options.allow_net.clone(), options.allow_tools.clone())
    }
}

impl From<Restrictions> for Allowlists {
    fn from(stored: Restrictions) -> Self {
        let plain = |lists: Vec<HostList>| lists.into_iter().map(|list| list.hosts).collect();
        Self {
            net: plain(stored.allow_net),
            tools: plain(stored.allow_tools),
        }
    }
}

impl From<Allowlists> for Restrictions {
    fn from(allowlists: Allowlists) -> Self {
        let stored =
            |lists: Vec<Vec<String>>| lists.into_iter().map(|hosts| HostList { hosts }).collect();
        Self {
            allow_net: stored(allowlists.net),
            allow_tools: stored(allowlists.tools),
        }
    }
}

/// Joins two sets of lists. A history passes the same lists on many times, and they must not pile up.
fn union(mut lists: Vec<Vec<String>>, others: Vec<Vec<String>>) -> Vec<Vec<String>> {
    for list in others {
        if !lists.contains(&list) {
            lists.push(list);
        }
    }
    lists
}

impl Allowlists {
    /// Whether there is no restriction.
    pub fn is_empty(&self) -> bool {
        self.net.is_empty() && self.tools.is_empty()
    }

    /// The restrictions of one request.
    pub fn of(allow_net: Option<Vec<String>>, allow_tools: Option<Vec<String>>) -> Self {
        Self {
            net: allow_net.into_iter().collect(),
            tools: allow_tools.into_iter().collect(),
        }
    }

    /// Validates one `allow_tools` list.
    ///
    /// # Errors
    /// The list is too long or has a malformed entry.
    pub fn check_tools(list: Option<&[String]>) -> Result<(), ToolListError> {
        let list = list.unwrap_or_default();
        let bytes: usize = list.iter().map(String::len).sum();
        if list.len() > TOOL_ENTRIES_MAX || bytes > TOOL_LIST_BYTES_MAX {
            return Err(ToolListError::TooLong);
        }
        let is_invalid = |it: char| it.is_whitespace() || it.is_control() || it == ',';
        match list
            .iter()
            .find(|it| it.is_empty() || it.contains(is_invalid))
        {
            Some(entry) => Err(ToolListError::Entry(entry.clone())),
            None => Ok(()),
        }
    }

    /// Converts the lists for a session's record, unless the cluster would refuse them.
    pub(crate) fn into_stored(self) -> Result<Restrictions, Error> {
        let stored = Restrictions::from(self);
        for (field, lists) in [
            ("allow_net", &stored.allow_net),
            ("allow_tools", &stored.allow_tools),
        ] {
            if !are_host_lists(lists) {
                let reason = "is too long: with the inherited lists, it can have 4 KiB, counting 8 bytes more for each \
                              entry, and an entry can have 256 bytes; shorten it with patterns that contain *";
                return Err(Error::Field { field, reason });
            }
        }
        Ok(stored)
    }

    /// The lists that a tool must match. A tool's server can reach any host, so host lists without a tool list allow
    /// no tools.
    pub fn tool_lists(self) -> Vec<Vec<String>> {
        match self.tools.is_empty() && !self.net.is_empty() {
            true => vec![Vec::new()],
            false => self.tools,
        }
    }

    /// Combines two sets of restrictions into one that allows only what both allow.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        let net = union(self.net.clone(), other.net.clone());
        // Without any tool list, the result stays storable by a cluster that does not know tool lists yet.
        let tools = match self.tools.is_empty() && other.tools.is_empty() {
            true => Vec::new(),
            false => union(self.tool_lists(), other.tool_lists()),
        };
        Self { net, tools }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(entry: &str) -> Option<Vec<String>> {
        Some(vec![entry.to_owned()])
    }

    #[test]
    fn a_tool_list_cannot_lift_an_inherited_host_list() {
        let hosts_only = || Allowlists::of(list("a.example"), None);
        let github = || Allowlists::of(None, list("github"));
        for combined in [
            hosts_only(),
            hosts_only().and(github()),
            github().and(hosts_only()),
            hosts_only().and(Allowlists::default()).and(github()),
        ] {
            assert!(combined.tool_lists().contains(&Vec::new()));
        }
        let both = Allowlists::of(list("a.example"), list("github"));
        assert_eq!(both.and(Allowlists::default()).tool_lists(), [["github"]]);
        assert!(Allowlists::default().tool_lists().is_empty());
        assert_eq!(hosts_only().and(hosts_only()), hosts_only());
    }

    #[test]
    fn rejects_malformed_tool_lists() {
        assert_eq!(Allowlists::check_tools(list("a.b_*").as_deref()), Ok(()));
        for entry in ["", "a b", "a,b", &"x".repeat(3000)] {
            assert!(Allowlists::check_tools(list(entry).as_deref()).is_err());
        }
    }
}
