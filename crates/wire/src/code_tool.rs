//! The JSON body of a request for the definition of the code tool.

use common::caller::Caller;
use common::config::{HostEntry, RunOptions};
use common::with_run_options;
use runs::client_tools::ClientTool;
use runs::run::ExecutionRequest;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ExecutionRequestBody, LanguageName, ValidationError};

/// The languages for which there is a code tool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum CodeToolLanguage {
    /// JavaScript or TypeScript.
    #[serde(alias = "javascript", alias = "js", alias = "typescript", alias = "ts")]
    Auto,
    /// Python. Requires `--python`.
    #[serde(alias = "py")]
    Python,
}

with_run_options! {
    json
    /// The fields of `POST /api/exec` that the application will send with its model's code.
    #[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
    #[serde(deny_unknown_fields)]
    #[schema(example = json!({"session": "agent-7", "tools": [{"name": "refund", "needs_approval": true}]}))]
    pub struct CodeToolRequestBody {
        /// With `python`, the tool is `run_python`. By default, it is `run_js`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub language: Option<CodeToolLanguage>,
        /// The session. It need not exist yet.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub session: Option<String>,
        /// The id that `session` must have.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub session_id: Option<String>,
        /// The template that a new session, or a run without one, starts from.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub template: Option<String>,
        /// Functions of the client that the code can call.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub tools: Option<Vec<ClientTool>>,
    }
}

impl CodeToolRequestBody {
    /// Converts the body into a request without code.
    ///
    /// # Errors
    /// A field would be invalid in a run.
    pub fn into_request(self, caller: &Caller) -> Result<ExecutionRequest, ValidationError> {
        HostEntry::list(self.allow_net.as_deref().unwrap_or_default())?;
        let options = RunOptions::from(&self);
        let request = ExecutionRequestBody {
            language: (self.language == Some(CodeToolLanguage::Python))
                .then_some(LanguageName::Python),
            session: self.session,
            session_id: self.session_id,
            template: self.template,
            tools: self.tools,
            ..options.into()
        };
        request.into_request(caller)
    }
}
