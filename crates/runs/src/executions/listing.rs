//! Lists the executions of the whole cluster, by merging a page of each node.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::time::Duration;

use base::erased::boxed;
use common::caller::{Caller, Scope};
use futures::future::join_all;

use super::remote::Remote;
use super::{Executions, location};
use crate::run::{Error, Execution, ExecutionList, ListCursor, ListPage, Status};

/// A node that does not answer within this time is reported as missing.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// Which executions to list.
#[derive(Clone, Debug)]
pub struct ExecutionQuery {
    /// The cursor that the previous page returned.
    pub after: Option<ExecutionCursor>,
    /// Maximum number of executions to return.
    pub limit: usize,
    /// Return only executions with this status.
    pub status: Option<Status>,
    /// Return only the executions of the node with this name or id.
    pub node: Option<String>,
}

/// A page of executions, newest first.
#[derive(Clone, Debug)]
pub struct ExecutionPage {
    /// The executions, without their results and output.
    pub executions: Vec<Execution>,
    /// The cursor of the next page, or `None` on the last page.
    pub next: Option<ExecutionCursor>,
    /// The names of the nodes whose executions are missing from here on.
    pub missing_nodes: Vec<String>,
}

/// The position in the list of each node that has further executions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExecutionCursor(BTreeMap<u64, ListCursor>);

/// The text is not a valid list cursor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid cursor: pass the cursor from the previous page unchanged")]
pub struct MalformedCursor;

impl fmt::Display for ExecutionCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = self.0.iter();
        let parts = parts.map(|(node, cursor)| format!("{node}c{}", cursor.0));
        f.write_str(&Vec::from_iter(parts).join("-"))
    }
}

impl std::str::FromStr for ExecutionCursor {
    type Err = MalformedCursor;

    fn from_str(text: &str) -> Result<Self, MalformedCursor> {
        let parts = text.split('-').map(|part| {
            let (node, order) = part.split_once('c')?;
            Some((node.parse().ok()?, ListCursor(order.parse().ok()?)))
        });
        let positions = parts.collect::<Option<_>>();
        positions.map(Self).ok_or(MalformedCursor)
    }
}

impl Executions {
    /// Lists the executions that the nodes still retain, newest first.
    ///
    /// # Errors
    /// Fails if the query names a node that does not exist or does not answer.
    #[boxed]
    pub async fn list(
        &self,
        caller: &Caller,
        query: ExecutionQuery,
    ) -> Result<ExecutionPage, Error> {
        let here = self.cluster.node().unwrap_or_default();
        let position = |node: u64| query.after.as_ref()?.0.get(&node).copied();
        let page_of = |node: u64| {
            let page = ListPage {
                after: position(node),
                limit: query.limit,
                status: query.status,
                owner: match caller.scope() {
                    Scope::All => None,
                    Scope::One(owner) => Some(owner.clone()),
                },
            };
            async move {
                if node == here {
                    return Ok(self.runs.list(page));
                }
                Remote::to(&self.cluster, node)?.list(caller, page).await
            }
        };
        if let Some(name) = &query.node {
            let node = location::resolve_node(&self.cluster, name)?.unwrap_or(here);
            let list = page_of(node).await?;
            return Ok(ExecutionPage {
                executions: list.executions,
                next: list.next.map(|next| ExecutionCursor([(node, next)].into())),
                missing_nodes: Vec::new(),
            });
        }

        // The executions of a node that is down are lost.
        let known = self.cluster.state().known_nodes();
        let others = known.iter().filter(|node| node.alive && node.id != here);
        let mut nodes = Vec::from_iter(others.map(|node| node.id).chain([here]));
        nodes.retain(|node| query.after.is_none() || position(*node).is_some());
        let pages = nodes.iter();
        let pages =
            Vec::from_iter(pages.map(|node| tokio::time::timeout(NODE_TIMEOUT, page_of(*node))));
        let (mut lists, mut missing_nodes) = (Vec::new(), Vec::new());
        for (node, page) in nodes.iter().zip(join_all(pages).await) {
            match page {
                Ok(Ok(list)) if list.cursors.len() == list.executions.len() => {
                    lists.push((*node, list));
                }
                _ => missing_nodes.push(self.cluster.peers().name_of(*node)),
            }
        }
        Ok(ExecutionPage {
            missing_nodes,
            ..merge(lists, query.limit)
        })
    }
}

/// What is left of one node's page.
struct Remainder {
    node: u64,
    executions: VecDeque<(Execution, ListCursor)>,
    next: Option<ListCursor>,
}

/// Takes the newest executions. Each node's order stays as it is, so that its cursor can continue it.
fn merge(lists: Vec<(u64, ExecutionList)>, limit: usize) -> ExecutionPage {
    let mut remainders = Vec::from_iter(lists.into_iter().map(|(node, list)| Remainder {
        node,
        executions: list.executions.into_iter().zip(list.cursors).collect(),
        next: list.next,
    }));
    let take_newest = || {
        let newest = remainders.iter_mut().max_by_key(|remainder| {
            let first = remainder.executions.front();
            first.map(|(execution, _)| (execution.created_at_ms, remainder.node))
        });
        Some(newest?.executions.pop_front()?.0)
    };
    let executions = std::iter::from_fn(take_newest).take(limit).collect();
    let positions = BTreeMap::from_iter(remainders.iter().filter_map(|remainder| {
        let first = remainder.executions.front().map(|(_, cursor)| *cursor);
        Some((remainder.node, first.or(remainder.next)?))
    }));
    ExecutionPage {
        executions,
        next: (!positions.is_empty()).then_some(ExecutionCursor(positions)),
        missing_nodes: Vec::new(),
    }
}
