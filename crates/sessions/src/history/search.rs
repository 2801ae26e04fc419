//! Lists sessions by text, labels or last use, optionally with their sizes.

use std::collections::BTreeMap;

use base::erased::boxed;
use base::names::Name;
use cluster::state::{SessionMatch, SessionSearch};
use common::caller::{Caller, Scope};

use super::{SessionPage, check_limit};
use crate::names::cursor;
use crate::{Error, HeapId, Sessions};

/// A request for one page of sessions.
#[derive(Clone, Debug)]
pub struct SessionQuery {
    /// The prefix of the names.
    pub prefix: String,
    /// Words that must all occur in a session's name or labels, ignoring case.
    pub text: String,
    /// The labels that a session must have.
    pub labels: BTreeMap<String, String>,
    /// Whether to sort by last use instead of by name.
    pub is_recent_first: bool,
    /// Whether to measure each session's history.
    pub with_sizes: bool,
    /// The cursor of the previous page. When sorting by last use, it has the form `MILLISECONDS:NAME`.
    pub after: Option<String>,
    /// Maximum number of sessions.
    pub limit: usize,
}

impl Sessions {
    /// Lists the sessions that match a query.
    ///
    /// # Errors
    /// Fails if the limit or the cursor is invalid, or the cluster state cannot be read.
    #[boxed]
    pub async fn find_sessions(
        &self,
        caller: &Caller,
        query: SessionQuery,
    ) -> Result<SessionPage, Error> {
        let with_sizes = query.with_sizes;
        let mut page =
            if query.is_recent_first || !query.text.is_empty() || !query.labels.is_empty() {
                self.search_index(caller, query).await?
            } else {
                self.list(caller, &query.prefix, query.after.as_deref(), query.limit)
                    .await?
            };
        if with_sizes {
            for session in &mut page.sessions {
                let heap = HeapId::to_record(session.heap);
                session.history_bytes = Some(self.inner.cluster.state().history_bytes(heap).await?);
            }
        }
        Ok(page)
    }

    async fn search_index(
        &self,
        caller: &Caller,
        query: SessionQuery,
    ) -> Result<SessionPage, Error> {
        let SessionQuery {
            limit,
            is_recent_first,
            ..
        } = query;
        check_limit(limit)?;
        let after = query
            .after
            .map(|text| parse_cursor(caller, &text, is_recent_first));
        let search = SessionSearch {
            owner: match caller.scope() {
                Scope::One(owner) => Some(owner.record().to_owned()),
                Scope::All => None,
            },
            prefix: query.prefix,
            text: query.text,
            labels: query.labels,
            is_recent_first,
            after: after.transpose()?,
        };
        let state = self.inner.cluster.linearizable(caller.deadline()).await?;
        let mut matches = state.search_sessions(search, limit + 1).await?;
        let next = (matches.len() > limit)
            .then(|| format_cursor(caller, &matches[limit - 1], is_recent_first));
        matches.truncate(limit);
        let mut sessions = Vec::new();
        for found in matches {
            // The session may have been deleted since the search.
            if let Some(record) = state.session_by_name(&found.name).await? {
                sessions.push(self.info_from_record(record).await?);
            }
        }
        Ok(SessionPage { sessions, next })
    }
}

fn format_cursor(caller: &Caller, last: &SessionMatch, is_recent_first: bool) -> String {
    let name = cursor(caller, &last.name);
    if is_recent_first {
        format!("{}:{name}", last.used_ms)
    } else {
        name
    }
}

fn parse_cursor(caller: &Caller, text: &str, is_recent_first: bool) -> Result<SessionMatch, Error> {
    let (time, name) = if is_recent_first {
        text.split_once(':').ok_or(Error::Cursor)?
    } else {
        ("0", text)
    };
    Ok(SessionMatch {
        name: match caller.scope() {
            Scope::One(owner) => Name::new(owner.record(), name),
            Scope::All => Name::from_stored(name),
        },
        used_ms: time.parse().map_err(|_| Error::Cursor)?,
    })
}
