//! The JSON bodies of the template routes.

use std::collections::BTreeMap;
use std::sync::Arc;

use common::caller::Caller;
use common::util::raw_json;
use common::with_run_options;
use runs::run::RunOptions;
use runs::templates::{Template, TemplateOptions, TemplateSource};
use runs::workspace::{FileContents, FilePath};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use super::{ExecutionRequestBody, LanguageName, ValidationError};

with_run_options! {
    json
    /// A template to create or replace. Set `code` or `heap`. The code's time and memory limits default to the server's
    /// maximums. Limits and allowlists apply to the setup code, not to the runs that start from the template.
    #[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
    #[serde(deny_unknown_fields)]
    #[schema(example = json!({"code": "const rates = { eur: 1.1 }", "description": "`rates`: dollars per unit"}))]
    pub struct PutTemplateBody {
        /// The setup code. It runs once, and the state that it leaves becomes the template.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub code: Option<String>,
        /// The language of the code.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub language: Option<LanguageName>,
        /// Any JSON value, passed to the code as the global `input`.
        #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
        #[schema(value_type = Option<serde_json::Value>)]
        pub input: Option<Arc<RawValue>>,
        /// Files to write before the code runs, keyed by workspace path.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        #[serde(deserialize_with = "super::names::unique_files")]
        #[schema(value_type = BTreeMap<String, FileContents>)]
        pub files: BTreeMap<FilePath, FileContents>,
        /// An existing heap to use instead of running code.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub heap: Option<String>,
        /// One line that tells MCP clients what the template provides. Unchanged if omitted.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub description: Option<String>,
        /// Whether all owners may use and read the template. Requires the admin role. Unchanged if omitted.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub shared: Option<bool>,
        /// Write only if the template has this version; 0 means that it must not exist.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub if_version: Option<u64>,
    }
}

/// A list of templates.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct TemplateListBody {
    /// The templates, sorted by name.
    pub templates: Vec<Template>,
}

impl PutTemplateBody {
    /// Validates the body and splits it into the template's source and attributes.
    ///
    /// # Errors
    /// Fails unless exactly one of `code` and `heap` is set, or if `heap` comes with inputs for code.
    pub fn into_parts(
        self,
        caller: &Caller,
    ) -> Result<(TemplateSource, TemplateOptions), ValidationError> {
        let run_options = RunOptions::from(&self);
        let (field, other) = ("code", "heap");
        let source = match (self.code, self.heap) {
            (Some(_), Some(_)) => return Err(ValidationError::Both { field, other }),
            (None, None) => return Err(ValidationError::Neither { field, other }),
            (None, Some(_)) if self.input.is_some() || !self.files.is_empty() => {
                let field = if self.input.is_some() {
                    "input"
                } else {
                    "files"
                };
                return Err(ValidationError::Both { field, other });
            }
            (None, Some(_)) if self.allow_net.is_some() || self.allow_tools.is_some() => {
                let field = if self.allow_net.is_some() {
                    "allow_net"
                } else {
                    "allow_tools"
                };
                return Err(ValidationError::Both { field, other });
            }
            (None, Some(heap)) => TemplateSource::Heap(heap.parse()?),
            (Some(code), None) => {
                let run = ExecutionRequestBody {
                    code,
                    language: self.language,
                    input: self.input,
                    files: self.files,
                    ..run_options.into()
                };
                TemplateSource::Code(Box::new(run.into_request(caller)?))
            }
        };
        let options = TemplateOptions {
            shared: self.shared,
            description: self.description,
            if_version: self.if_version,
            preload: None,
        };
        Ok((source, options))
    }
}
