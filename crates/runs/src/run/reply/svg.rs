//! Renders a result that is an SVG image as PNG, because most models and clients cannot display SVG.
//!
//! User code wrote the SVG, so it is parsed only in a sandboxed worker. That worker is a fresh process: rendering adds
//! nothing to a session's state, and also works for sessions in older engines.

use std::sync::Arc;
use std::time::Duration;

use common::util::json_text;
use supervisor::{Language, NullHost, Outcome, RunAction, RunLimits, RunRequest};
use worker_protocol::{PICTURE_START_BYTES, picture_type};

use super::StoredReply;
use crate::run::admission::Admitted;
use crate::run::drive::FinishGuard;
use crate::run::limits::Limits;
use crate::workspace::{Base64, Picture};

const SVG: &str = "image/svg+xml";
const PNG: &str = "image/png";

/// Maximum time to wait for a run slot, and then to render.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum length of the renderer's error message in a warning.
const REASON_BYTES_MAX: usize = 500;

/// Returns the text of a result that is an SVG image, given as bytes or as a string.
pub(in crate::run) fn source(reply: &StoredReply) -> Option<String> {
    if let Some(picture) = reply
        .delivered
        .as_ref()
        .and_then(|attachments| attachments.picture.as_ref())
    {
        let text = || String::from_utf8_lossy(&picture.base64.0).into_owned();
        return (picture.media_type == SVG).then(text);
    }
    let json = reply.result.as_ref()?.get();
    let start = &json[..json.floor_char_boundary(PICTURE_START_BYTES)];
    if !start.starts_with('"') || !start.contains("<svg") {
        return None;
    }
    let text: String = json_text::parse(json).ok()?;
    let is_svg = picture_type(text.as_bytes()) == Some(SVG) && text.trim_end().ends_with("</svg>");
    is_svg.then_some(text)
}

impl FinishGuard {
    /// Adds the PNG to the reply, or a warning if rendering fails. `run_cpu` is the CPU time that the run has used.
    pub(in crate::run) async fn add_png(
        &self,
        reply: &mut StoredReply,
        svg: String,
        run_cpu: Duration,
        limits: &Limits,
    ) {
        match self.render(svg, run_cpu, limits.run).await {
            Ok((png, warning)) => {
                reply.warnings.extend(warning);
                Arc::make_mut(reply.delivered.get_or_insert_default()).picture_png =
                    Some(Picture {
                        media_type: PNG.to_owned(),
                        base64: Base64(png.into()),
                    });
            }
            Err(reason) => {
                let reason = &reason[..reason.floor_char_boundary(REASON_BYTES_MAX)];
                let warning = format!("the SVG result could not be rendered as PNG: {reason}");
                reply.warnings.push(warning);
            }
        }
    }

    /// Returns the PNG and the renderer's warning, if any.
    async fn render(
        &self,
        svg: String,
        run_cpu: Duration,
        limits: RunLimits,
    ) -> Result<(Vec<u8>, Option<String>), String> {
        let Self { inner, record, .. } = self;
        let admitted = inner.admission.admit(&record.owner, false);
        let _slot = match admitted.map_err(|error| error.to_string())? {
            Admitted::Now(slot) => slot,
            Admitted::Queued(waiter) => tokio::time::timeout(TIMEOUT, waiter.acquire())
                .await
                .map_err(|_| "the server is busy")?,
        };
        let request = RunRequest {
            code: svg,
            language: Language::JavaScript,
            input_json: None,
            limits: RunLimits {
                timeout: TIMEOUT,
                ..limits
            },
            reproducible: None,
            ask: RunAction::RenderSvg,
            secret_names: Vec::new(),
            features_json: String::new(),
            program: None,
            files: None,
        };
        let rendered = inner.workers.run(request, &NullHost, record.cancel.clone());
        let rendered = rendered.await.map_err(|error| error.to_string())?;
        record.record_cpu(run_cpu + rendered.cpu);
        let Outcome::Done(done) = rendered.outcome else {
            return Err("the renderer ran out of time or memory, or was stopped".to_owned());
        };
        if let Some(error) = done.error {
            return Err(error.message);
        }
        let warning = done
            .warnings
            .into_iter()
            .find(|warning| warning.len() <= REASON_BYTES_MAX);
        let png = done.handed.and_then(|attachments| attachments.picture);
        png.filter(|bytes| {
            picture_type(bytes) == Some(PNG) && bytes.len() as u64 <= limits.result_bytes_max
        })
        .map(|png| (png, warning))
        .ok_or_else(|| "the renderer returned no image within `result_bytes`".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::value::to_raw_value;
    use serde_json::{Value, json};

    use super::*;
    use crate::run::types::Status;

    fn is_svg(result: Value) -> bool {
        let reply = StoredReply {
            result: Some(Arc::from(to_raw_value(&result).unwrap())),
            ..StoredReply::new(Status::Completed)
        };
        source(&reply).is_some()
    }

    #[test]
    fn only_a_complete_svg_document_is_rendered() {
        assert!(is_svg(json!("\n<svg width=\"1\"></svg>\n")));
        assert!(is_svg(json!("<?xml version=\"1.0\"?><svg></svg>")));
        assert!(!is_svg(json!("<svg width=\"1\"><rect")));
        assert!(!is_svg(json!("<p><svg></svg>")));
        assert!(!is_svg(json!(["<svg></svg>"])));
    }
}
