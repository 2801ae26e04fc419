//! The gRPC tag service for client programs.

use std::sync::Arc;

use cluster::proto::{
    self, DeleteTagRequest, DeleteTagResponse, GetTagRequest, GetTagResponse, ListTagsRequest,
    ListTagsResponse, PutTagRequest, PutTagResponse, tags_server,
};
use common::audit::{AuditNote, audit_identity};
use common::caller::{Caller, Role};
use common::error_code::{CallerError as _, ErrorCode};
use common::offload;
use serde_json::value::RawValue;
use service::access::Access;
use sessions::tags::{Error, Filter, Freshness, NewTag, Tag, Tags};
use sessions::{HeapId, MalformedHeap};
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status};
use wire::ValidationError;

use super::{deadline, error_status};

/// The default page size.
const LIMIT: usize = 100;

/// One node's implementation of the tag service.
pub struct TagsService {
    tags: Tags,
    access: Access,
}

impl TagsService {
    /// Creates the service.
    pub fn new(tags: Tags, access: Access) -> Self {
        Self { tags, access }
    }

    /// Identifies the caller. A client that gets this far has the cluster secret and acts as `admin`, unless it sends
    /// an API key or token, which then determines its identity.
    async fn caller(&self, metadata: &MetadataMap, needed: Role) -> Result<Caller, Status> {
        let caller = deadline::caller(metadata);
        if !metadata.contains_key("authorization") {
            let caller = caller.with_auth_method("cluster");
            AuditNote::update_current(|entry| entry.who = Some(audit_identity(&caller)));
            return Ok(caller);
        }
        let known = self.access.identify(metadata.as_ref()).await;
        let known = known.map_err(|denied| {
            tracing::info!(reason = %denied, "gRPC authentication failed");
            match denied.code() {
                ErrorCode::Forbidden => error_status(denied),
                _ => Status::unauthenticated("the key or token in `authorization` is not valid"),
            }
        })?;
        let caller = caller
            .with_identity(known.identity)
            .with_auth_method(known.proof.as_str());
        AuditNote::update_current(|entry| entry.who = Some(audit_identity(&caller)));
        caller.require(needed).map_err(error_status)?;
        Ok(caller)
    }
}

type Reply<T> = Result<Response<T>, Status>;

#[base::erased::grpc_service]
impl tags_server::Tags for TagsService {
    async fn put(&self, request: Request<PutTagRequest>) -> Reply<PutTagResponse> {
        audit_tag(&request.get_ref().name);
        let caller = self.caller(request.metadata(), Role::User).await?;
        let PutTagRequest {
            name,
            value,
            if_version,
            heap,
        } = request.into_inner();
        let value = offload::run(&caller.owner, value.len(), move || json(value)).await;
        let new = NewTag {
            name,
            value: value.map_err(error_status)?,
            heap: heap_of(&heap)?,
            if_version,
        };
        let written = self.tags.put(&caller, new).await;
        let version = written.map_err(error_status)?;
        Ok(Response::new(PutTagResponse { version }))
    }

    async fn get(&self, request: Request<GetTagRequest>) -> Reply<GetTagResponse> {
        audit_tag(&request.get_ref().name);
        let caller = self.caller(request.metadata(), Role::Viewer).await?;
        let GetTagRequest { name, local } = request.into_inner();
        let tag = self.tags.get(&caller, &name, Freshness::of(local)).await;
        let tag = tag.map_err(error_status)?;
        Ok(Response::new(GetTagResponse {
            tag: Some(message(tag)),
        }))
    }

    async fn delete(&self, request: Request<DeleteTagRequest>) -> Reply<DeleteTagResponse> {
        audit_tag(&request.get_ref().name);
        let caller = self.caller(request.metadata(), Role::User).await?;
        let DeleteTagRequest { name, if_version } = request.into_inner();
        let deleted = self.tags.delete(&caller, name, if_version).await;
        let version = deleted.map_err(error_status)?;
        Ok(Response::new(DeleteTagResponse { version }))
    }

    async fn list(&self, request: Request<ListTagsRequest>) -> Reply<ListTagsResponse> {
        let caller = self.caller(request.metadata(), Role::Viewer).await?;
        let ListTagsRequest {
            prefix,
            after,
            limit,
            heap,
            local,
        } = request.into_inner();
        let limit = match limit {
            0 => LIMIT,
            limit => usize::try_from(limit).unwrap_or(usize::MAX),
        };
        let filter = Filter {
            prefix: &prefix,
            heap: heap_of(&heap)?,
            after: (!after.is_empty()).then_some(after.as_str()),
        };
        let freshness = Freshness::of(local);
        let page = self.tags.list(&caller, filter, limit, freshness).await;
        let page = page.map_err(error_status)?;
        Ok(Response::new(ListTagsResponse {
            tags: page.tags.into_iter().map(message).collect(),
            more: page.next.is_some(),
        }))
    }
}

/// Names a tag in the call's audit entry.
fn audit_tag(name: &str) {
    AuditNote::update_current(|entry| entry.target.tag = Some(name.to_owned()));
}

fn json(bytes: Vec<u8>) -> Result<Option<Arc<RawValue>>, Error> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let text = String::from_utf8(bytes).map_err(|_| Error::ValueMalformed)?;
    let value = RawValue::from_string(text).map_err(|_| Error::ValueMalformed)?;
    Ok(Some(Arc::from(value)))
}

fn heap_of(bytes: &[u8]) -> Result<Option<HeapId>, Status> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let heap = HeapId::from_bytes(bytes).map(Some);
    heap.ok_or_else(|| error_status(ValidationError::Heap(MalformedHeap)))
}

fn message(tag: Tag) -> proto::Tag {
    proto::Tag {
        name: tag.name,
        value: tag.value.get().as_bytes().to_vec(),
        version: tag.version,
        changed_ms: tag.changed_ms,
        heap: HeapId::to_record(tag.heap),
    }
}
