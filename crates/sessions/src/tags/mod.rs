//! Tags: small named JSON values that are replicated to all nodes. Agents use them as shared memory and to name heaps.
//! A heap is retained as long as a tag points at it.

mod error;

use std::sync::Arc;

use base::erased::boxed;
use base::names::{Name, is_name};
use cluster::node::{Cluster, ProposeError};
use cluster::proto::command::Kind;
use cluster::proto::hand_over::What;
use cluster::proto::reply::Outcome;
use cluster::proto::{DeleteTag, HandOver, PutTag, Reason, Refused, TagRecord};
use cluster::state::{PAGE_ROWS_MAX, TAG_VALUE_BYTES_MAX};
use common::caller::{Caller, Owner};
use common::util::reserved_key;
use serde_json::value::RawValue;
use stored_data::proposal::{Proposal, Verdict, admit_write};
use stored_data::quotas::OverQuota;

pub use self::error::Error;
use super::names::{NameRange, cursor};
use crate::{HeapId, Sessions};

/// A page ends once its values have this size.
const PAGE_BYTES_MAX: usize = 8 << 20;
/// How many records are read at once, so that few are read in vain.
const READ_ROWS_MAX: usize = 128;

/// The tags of the cluster. Cheap to clone.
#[derive(Clone)]
pub struct Tags {
    cluster: Cluster,
    sessions: Option<Sessions>,
}

/// A tag.
#[derive(Clone, Debug)]
pub struct Tag {
    /// The tag's name.
    pub name: String,
    /// The user or team that owns the tag.
    pub belongs_to: Owner,
    /// The tag's JSON value.
    pub value: Box<RawValue>,
    /// The heap that the tag points at.
    pub heap: Option<HeapId>,
    /// The version, which increases with every write.
    pub version: u64,
    /// Time of the last write, in milliseconds since the Unix epoch.
    pub changed_ms: u64,
}

/// A request to write a tag.
#[derive(Clone, Debug)]
pub struct NewTag {
    /// The tag's name.
    pub name: String,
    /// The tag's value. Defaults to JSON `null`.
    pub value: Option<Arc<RawValue>>,
    /// The heap that the tag should point at.
    pub heap: Option<HeapId>,
    /// Write only if the tag has this version. 0 means that the tag must not exist.
    pub if_version: Option<u64>,
}

/// Selects the tags to list.
#[derive(Clone, Copy, Debug, Default)]
pub struct Filter<'a> {
    /// Only tags whose names start with this prefix.
    pub prefix: &'a str,
    /// Only tags that point at this heap.
    pub heap: Option<HeapId>,
    /// Only tags that sort after this cursor.
    pub after: Option<&'a str>,
}

/// A page of tags, ordered by name.
#[derive(Clone, Debug)]
pub struct TagPage {
    /// The tags.
    pub tags: Vec<Tag>,
    /// The cursor for the next page, or `None` on the last page.
    pub next: Option<String>,
}

/// The consistency that a read requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// Linearizable: includes every write that any node acknowledged before the request.
    Newest,
    /// This node's local state, which may be stale.
    Local,
}

impl Freshness {
    /// Converts a request's `local` flag.
    pub fn of(local: bool) -> Self {
        match local {
            true => Self::Local,
            false => Self::Newest,
        }
    }
}

impl Tags {
    /// Creates the tag service. `sessions` is used to check access to the heaps that tags point at.
    pub fn new(cluster: Cluster, sessions: Option<Sessions>) -> Self {
        Self { cluster, sessions }
    }

    /// Writes a tag and returns its new version.
    ///
    /// # Errors
    /// Fails on an invalid name, an oversized value, an unknown heap, a version mismatch, an exceeded quota or a failed
    /// write. Only after [`ProposeError::Unknown`] may the write have taken effect.
    #[boxed]
    pub async fn put(&self, caller: &Caller, new: NewTag) -> Result<u64, Error> {
        let NewTag { name, heap, .. } = new;
        check(&name)?;
        crate::refuse_dot_name(&name).map_err(|_| Error::DotName)?;
        let value = new.value.as_ref().map_or("null", |value| value.get());
        let bytes = value.len();
        if bytes > TAG_VALUE_BYTES_MAX {
            return Err(Error::ValueTooLarge { bytes });
        }
        if let Some(heap) = heap {
            self.require_heap_access(&caller.owner, heap).await?;
        }
        let _permit = admit_write(&self.cluster, caller, bytes).await?;
        let put = PutTag {
            name: caller.name(&name).as_stored().to_owned(),
            value: value.as_bytes().to_vec(),
            if_version: new.if_version,
            heap_id: HeapId::to_record(heap),
        };
        let kind = Kind::PutTag(put);
        let committed = Proposal::by(&self.cluster, kind, caller).send().await?;
        version(committed, || match heap {
            Some(heap) => Error::HeapNotFound { heap },
            None => Error::NotFound { name },
        })
    }

    /// Reads a tag.
    ///
    /// # Errors
    /// Fails if the name is invalid, the tag does not exist, or the cluster state cannot be read.
    pub async fn get(
        &self,
        caller: &Caller,
        name: &str,
        freshness: Freshness,
    ) -> Result<Tag, Error> {
        check(name)?;
        self.ensure_freshness(caller, freshness).await?;
        let record = self.cluster.state().tag(&caller.name(name)).await?;
        let record = record.ok_or_else(|| Error::NotFound {
            name: name.to_owned(),
        })?;
        tag(record)
    }

    /// Deletes a tag and returns its last version. With `if_version`, the tag must have that version.
    ///
    /// # Errors
    /// Fails if the name is invalid, the tag does not exist, the version does not match, or the write fails.
    pub async fn delete(
        &self,
        caller: &Caller,
        name: String,
        if_version: Option<u64>,
    ) -> Result<u64, Error> {
        check(&name)?;
        let _permit = admit_write(&self.cluster, caller, 0).await?;
        let kind = Kind::DeleteTag(DeleteTag {
            name: caller.name(&name).as_stored().to_owned(),
            if_version,
        });
        let committed = Proposal::by(&self.cluster, kind, caller).send().await?;
        version(committed, || Error::NotFound { name })
    }

    /// Transfers a tag to another owner under the same name.
    ///
    /// # Errors
    /// Fails if the tag does not exist, the new owner already has a tag of that name, or the write fails.
    #[boxed]
    pub async fn hand_over(&self, caller: &Caller, name: &str, to: &Owner) -> Result<Tag, Error> {
        check(name)?;
        let hand_over = Kind::HandOver(HandOver {
            what: Some(What::Tag(caller.name(name).as_stored().to_owned())),
            owner: to.record().to_owned(),
        });
        let to_error = |refused: &Refused| {
            let name = name.to_owned();
            match refused.reason() {
                Reason::Erasing => ProposeError::Erasing.into(),
                Reason::NotFound => Error::NotFound { name },
                Reason::Exists => Error::Exists { name },
                _ => Error::Refused {
                    reason: refused.reason,
                },
            }
        };
        Proposal::by(&self.cluster, hand_over, caller)
            .commit(to_error)
            .await?;
        let theirs = caller.clone().for_owner(to.clone());
        let read = self.get(&theirs, name, Freshness::Newest).await;
        // The write is committed: the read's own error would say that nothing was done.
        read.map_err(|_| ProposeError::Unknown.into())
    }

    /// Lists a page of tags. It ends before `limit` if the values are large.
    ///
    /// # Errors
    /// Fails if `limit` is out of range or the cluster state cannot be read.
    #[boxed]
    pub async fn list(
        &self,
        caller: &Caller,
        filter: Filter<'_>,
        limit: usize,
        freshness: Freshness,
    ) -> Result<TagPage, Error> {
        if !(1..=PAGE_ROWS_MAX).contains(&limit) {
            let max = PAGE_ROWS_MAX;
            return Err(Error::Limit { given: limit, max });
        }
        self.ensure_freshness(caller, freshness).await?;
        let state = self.cluster.state();
        let (mut tags, mut last) = (Vec::new(), None);
        let (rows_max, mut page_bytes) = (limit.min(READ_ROWS_MAX), 0);
        for mut range in NameRange::of(caller, filter.prefix, filter.after) {
            loop {
                let (prefix, after) = (&range.prefix, range.after.as_ref());
                let page = match filter.heap {
                    None => state.tags(prefix, after, rows_max).await?,
                    Some(heap) => state.heap_tags(&heap.0, prefix, after, rows_max).await?,
                };
                for record in page.rows {
                    let name = Name::from_stored(&record.name);
                    if range.has(&name) {
                        if tags.len() == limit || page_bytes >= PAGE_BYTES_MAX {
                            let next = last.map(|last| cursor(caller, &last));
                            return Ok(TagPage { tags, next });
                        }
                        page_bytes += record.value.len();
                        tags.push(tag(record)?);
                        last = Some(name.clone());
                    }
                    range.advance(name);
                }
                if !page.more {
                    break;
                }
            }
        }
        Ok(TagPage { tags, next: None })
    }

    /// Checks that `owner` may access `heap`. A tag grants access to its heap, so it must not point at any other heap.
    async fn require_heap_access(&self, owner: &Owner, heap: HeapId) -> Result<(), Error> {
        let reached = match &self.sessions {
            _ if owner.is_admin() => return Ok(()),
            Some(sessions) => sessions.require_heap_access(owner, heap).await,
            None => return Err(Error::HeapNotFound { heap }),
        };
        reached.map_err(|error| match error {
            crate::Error::Read(error) => error.into(),
            _ => Error::HeapNotFound { heap },
        })
    }

    async fn ensure_freshness(&self, caller: &Caller, freshness: Freshness) -> Result<(), Error> {
        if freshness == Freshness::Newest {
            self.cluster.linearizable(caller.deadline()).await?;
        }
        Ok(())
    }
}

fn check(name: &str) -> Result<(), Error> {
    if is_name(name) {
        Ok(())
    } else {
        Err(Error::Name { bytes: name.len() })
    }
}

fn tag(record: TagRecord) -> Result<Tag, Error> {
    let value = String::from_utf8(record.value).ok();
    let value = value.and_then(|text| reserved_key::stored_raw_value(text).ok());
    let name = Name::from_stored(&record.name);
    Ok(Tag {
        name: name.plain().to_owned(),
        belongs_to: Owner::of_record(name.owner()),
        value: value.ok_or(Error::ValueMalformed)?,
        heap: HeapId::from_bytes(&record.heap_id),
        version: record.version,
        changed_ms: record.changed_ms,
    })
}

/// Extracts the tag's version from the cluster's reply, or converts a refusal to an error.
fn version(committed: Verdict, missing: impl FnOnce() -> Error) -> Result<u64, Error> {
    match committed.result {
        Ok(Outcome::TagWritten(written)) => Ok(written.version),
        Err(refused) => Err(match refused.reason() {
            Reason::VersionMismatch => Error::VersionMismatch {
                actual: refused.actual,
            },
            Reason::NotFound => missing(),
            Reason::Quota => OverQuota::of(&refused).into(),
            // The cluster has not registered this incarnation of the node yet.
            Reason::StaleIncarnation => ProposeError::NotMember.into(),
            Reason::Erasing => ProposeError::Erasing.into(),
            _ => Error::Refused {
                reason: refused.reason,
            },
        }),
        _ => Err(Error::Refused { reason: 0 }),
    }
}
