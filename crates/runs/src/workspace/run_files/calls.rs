//! Serves the worker's blocking calls for packs, mounts, packages, Python and lists of tools.

use std::sync::Arc;

use bytes::Bytes;
use egress::CallContext;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use storage::BlobId;
use supervisor::BlockingResult;
use worker_protocol::{BlockingCall, Operation, Topic};

use super::{Workspace, locked};
use crate::workspace::{Failure, PythonSource, mounts};

/// Limits on the tool lists that one run records. A worker requests one list for each server, and one for all.
const TOOL_LISTS_MAX: usize = 1000;
const TOOL_LIST_KEY_BYTES_MAX: usize = 1024;
/// Maximum number of different Python requests of one run. A worker makes two, and up to two for each wheel.
const PYTHON_REQUESTS_MAX: usize = 1000;

#[derive(Deserialize)]
struct ReadPack {
    pack: BlobId,
    offset: usize,
    length: usize,
}

#[derive(Deserialize)]
struct StorePack {
    unused: Vec<BlobId>,
}

impl Workspace {
    /// Serves a blocking call from the worker. A replayed run has no `call_context` and may not cause external effects.
    pub async fn answer(
        self: &Arc<Self>,
        question: BlockingCall,
        call_context: Option<&CallContext>,
    ) -> BlockingResult {
        let bytes_max = request_bytes_max(question.topic());
        let may_install = self.file_request.iter().any(|files| files.may_install);
        let is_replayed = call_context.is_none() && !may_install;
        let answered = match question.topic() {
            _ if question.request.len() > bytes_max => Err(Failure::new(
                "EINVAL",
                format!("the request to the node exceeds {bytes_max} bytes"),
            )),
            Topic::ReadPack => self.read_pack(&question).await,
            Topic::StorePack => self.blocking(move |this| this.store_pack(&question)).await,
            Topic::Mount => self.in_mount(question, call_context).await,
            Topic::Package => {
                let installed = self.packages.install(&question.request, self, is_replayed);
                installed.await.map(|reply| (reply, Bytes::new()))
            }
            Topic::Python => {
                let source = self.all.0.python.get().map(Box::as_ref);
                let reply = self.python(&question.request, source, is_replayed).await;
                reply.map(|reply| (reply, Bytes::new()))
            }
            Topic::Prepared => Ok((json!({}), self.packages.prepared(question.request, self))),
            Topic::Tools => Ok((self.list_tools(&question, call_context).await, Bytes::new())),
            Topic::Command
            | Topic::Pause
            | Topic::Preparing
            | Topic::Secret
            | Topic::Tcp
            | Topic::Unknown => Err(Failure::io(
                "this node does not support the operation because it is older than the session's engine; upgrade the \
                 node",
            )),
        };
        let (reply, bytes) =
            answered.unwrap_or_else(|error| (json!({ "error": error }), Bytes::new()));
        BlockingResult {
            reply: reply.to_string(),
            bytes,
        }
    }

    /// Whether the run has asked for the Python interpreter. A killed worker cannot report that itself.
    pub(crate) fn has_opened_python(&self) -> bool {
        self.recorded_count(r#"python {"operation":"open"}"#) > 0
    }

    /// Answers a request for the Python interpreter or its wheels. A repeated or replayed request gets the first answer.
    pub(crate) async fn python(
        &self,
        request: &str,
        source: Option<&dyn PythonSource>,
        is_replayed: bool,
    ) -> Result<Value, Failure> {
        let key = format!("python {request}");
        if let Some(reply) = self.recorded_response(&key) {
            return Ok(reply);
        }
        if is_replayed {
            return Err(Failure::io(
                "a replay can load only the Python packages that the original run loaded",
            ));
        }
        if self.recorded_count("python ") >= PYTHON_REQUESTS_MAX {
            return Err(Failure::io(
                "this run has loaded too many Python packages; import the others in a later run",
            ));
        }
        let answered = match source {
            Some(source) => source.answer(request, self).await,
            None => Err(Failure::io(
                "Python is disabled on this node; start it with --python",
            )),
        };
        let reply = answered.unwrap_or_else(|error| json!({ "error": error }));
        self.record_response(key, reply.clone());
        Ok(reply)
    }

    fn recorded_count(&self, key_prefix: &str) -> usize {
        let notes = &locked(&self.inputs).0.notes;
        notes
            .keys()
            .filter(|key| key.starts_with(key_prefix))
            .count()
    }

    /// Lists the tools of other MCP servers. A replayed run gets the list that the original run got.
    async fn list_tools(&self, question: &BlockingCall, calls: Option<&CallContext>) -> Value {
        let key = format!("tools {}", question.request);
        let Some(calls) = calls else {
            return self.recorded_response(&key).unwrap_or_else(|| json!({}));
        };
        let tools = calls.operations.get(Operation::Tool.into());
        let listed = tools.describe(&question.request).await;
        if listed.get("names").is_some()
            && self.recorded_count("tools ") < TOOL_LISTS_MAX
            && key.len() <= TOOL_LIST_KEY_BYTES_MAX
        {
            self.record_response(key, listed.clone());
        }
        listed
    }

    async fn read_pack(
        self: &Arc<Self>,
        question: &BlockingCall,
    ) -> Result<(Value, Bytes), Failure> {
        let ReadPack {
            pack,
            offset,
            length,
        } = request_of(question)?;
        Ok((json!({}), self.pack(pack).await?.part(offset, length)))
    }

    fn store_pack(&self, question: &BlockingCall) -> Result<(Value, Bytes), Failure> {
        let StorePack { unused } = request_of(question)?;
        unused.iter().for_each(|id| locked(&self.staged).remove(id));
        let reply = match question.body.is_empty() {
            true => json!({}),
            false => json!({"pack": self.stage_pack(&question.body)?}),
        };
        Ok((reply, Bytes::new()))
    }

    /// Names the write to a mount that a blocking call asks for, if any.
    pub(crate) fn mount_effect_of(&self, question: &BlockingCall) -> Option<String> {
        let request: mounts::Request = request_of(question).ok()?;
        let mount = self.all.0.mounts.changed_by(&request).ok()??;
        Some(format!("WRITE /mnt/{}", mount.name))
    }

    async fn in_mount(
        self: &Arc<Self>,
        question: BlockingCall,
        call_context: Option<&CallContext>,
    ) -> Result<(Value, Bytes), Failure> {
        let request: mounts::Request = request_of(&question)?;
        if let Some(mount) = self.all.0.mounts.changed_by(&request)? {
            let repeated =
                || Failure::new("EROFS", "this run is a replay and cannot write to mounts");
            let call_context = call_context.ok_or_else(repeated)?;
            // A write to a mount is an external call with side effects. Recording the run's first one is enough.
            if !call_context.call_log.called_out() {
                let step = call_context.call_log.begin();
                step.set_target("WRITE", &format!("/mnt/{}", mount.name));
                let left = call_context.before_send("WRITE", &step).await;
                step.ended();
                left.map_err(Failure::io)?;
            }
        }
        self.blocking(move |this| {
            let (mounts, body) = (&this.all.0.mounts, &question.body);
            mounts.answer(&request, body, &this.projects, &this.omitted, &this.copies)
        })
        .await
    }
}

/// Parsed JSON takes many times the memory of its text, and a reply that quotes a request must fit in a frame.
fn request_bytes_max(topic: Topic) -> usize {
    match topic {
        // These describe the installed packages and the lock file.
        Topic::Package | Topic::Prepared => 32 << 20,
        // The request is recorded with the run.
        Topic::Python => 16 << 10,
        _ => 1 << 20,
    }
}

fn request_of<T: DeserializeOwned>(question: &BlockingCall) -> Result<T, Failure> {
    serde_json::from_str(&question.request).map_err(|error| Failure::new("EINVAL", error))
}
