//! Defines the code tool that a client library offers to its model.

use std::sync::Arc;

use base::erased::{boxed, spawn_blocking};
use common::caller::Caller;
use common::config::{Config, ToolsConfig};
use runs::client_tools::ClientTools;
use runs::executions::Executions;
use runs::run::{self, Allowlists, ExecutionRequest, Language};
use runs::templates::{Error, Template, Templates};
use serde::Serialize;
use serde_json::{Value, json};
use sessions::{DEFAULT_TEMPLATE, PYTHON_TEMPLATE, SessionInfo, Target};
use tasks::approvals::Approvals;
use utoipa::ToSchema;

use super::description::code_only_description;
use super::features::{Permissions, SEARCH_IN_CODE};
use super::python::{self, SEARCH_IN_PYTHON};

/// Maximum size of the signatures in a description. Further tools are only named.
const SIGNATURES_BYTES_MAX: usize = 24 << 10;

/// The parts of the definition that depend on the language.
struct LanguageTexts {
    tool: &'static str,
    language: &'static str,
    calling: &'static str,
    search: &'static str,
}

const JAVASCRIPT: LanguageTexts = LanguageTexts {
    tool: "run_js",
    language: "JavaScript or TypeScript",
    calling: "Await each call, and combine several in one script.",
    search: SEARCH_IN_CODE,
};
const PYTHON: LanguageTexts = LanguageTexts {
    tool: "run_python",
    language: "Python",
    calling: "The signatures are in TypeScript notation. Pass the fields as keyword arguments, as in \
              `tools.name(key=value)`, without `await`. Objects are dicts. Combine several calls in one script.",
    search: SEARCH_IN_PYTHON,
};

/// A tool that runs code, in the form that model APIs expect.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct CodeToolDefinition {
    /// The suggested name.
    pub name: String,
    /// What the code may use, with the TypeScript signatures of the client's tools.
    pub description: String,
    /// The JSON Schema of the tool's arguments. The only one is `code`.
    #[schema(value_type = Object)]
    pub input_schema: Value,
    /// Whether a call of the code may need approval. Only a task can wait for one.
    pub needs_task: bool,
}

/// The services that know what a caller's code may use.
#[expect(missing_docs, reason = "each field is the service that its type names")]
pub struct CodeTool<'a> {
    pub config: &'a Arc<Config>,
    pub executions: &'a Executions,
    pub templates: &'a Templates,
    pub approvals: &'a Approvals,
}

impl CodeTool<'_> {
    /// Defines the tool for runs with the session, options and client tools of `request`.
    ///
    /// # Errors
    /// Fails if such a run would be invalid, or if the cluster cannot be read.
    #[boxed]
    pub async fn define(
        &self,
        caller: &Caller,
        request: ExecutionRequest,
    ) -> Result<CodeToolDefinition, Error> {
        let config = self.config;
        self.executions.runs().check(&request)?;
        let session = self.session(caller, &request).await?;
        let template = self.template(caller, &request, session.as_ref()).await?;
        let inherited = session.map(|session| Allowlists {
            net: session.allow_net,
            tools: session.allow_tools,
        });
        let allowlists = Allowlists::from(&request.options).and(inherited.unwrap_or_default());
        let permissions = Permissions::of_caller(config, &caller.owner, caller.role, allowlists);
        let features = permissions.features(config);
        let is_python = request.language == Language::Python;
        let texts = if is_python { &PYTHON } else { &JAVASCRIPT };
        let describe = if is_python {
            python::code_only_description
        } else {
            code_only_description
        };
        let mut description = describe(
            &config.run,
            features,
            &request.options.limits,
            request.target.is_some(),
        );
        if let Some(template) = template.filter(|template| !template.description.is_empty()) {
            description += &format!("\nAlready loaded: {}", template.description);
        }
        let tools = request.client_tools;
        let needs_task = self.approvals.are_in_use()
            || tools.as_deref().is_some_and(|tools| {
                tools
                    .names()
                    .iter()
                    .any(|name| tools.needs_approval(name, &config.tools))
            });
        if needs_task {
            description += "\nA call that needs approval pauses the code until a person decides, and throws if it is denied.";
        }
        if let Some(tools) = tools {
            let config = Arc::clone(config);
            // The declarations can hold half a megabyte of schemas.
            let rendered = spawn_blocking(move || signatures(&tools, &config.tools, texts));
            description += &rendered.await.unwrap_or_default();
        }
        Ok(CodeToolDefinition {
            name: texts.tool.to_owned(),
            description,
            input_schema: json!({
                "type": "object",
                "properties": {"code": {"type": "string", "description": texts.language}},
                "required": ["code"],
                "additionalProperties": false,
            }),
            needs_task,
        })
    }

    /// Returns the request's session, unless it has none or its first run will create it.
    async fn session(
        &self,
        caller: &Caller,
        request: &ExecutionRequest,
    ) -> Result<Option<SessionInfo>, run::Error> {
        let Some(name) = request.target.as_ref().and_then(Target::session) else {
            return Ok(None);
        };
        let mut caller = caller.clone();
        if let Some(id) = &request.session_id {
            sessions::check_id("session_id", id)?;
            caller = caller.expecting_session(name.to_owned(), id.clone());
        }
        match self.executions.sessions()?.info(&caller, name).await {
            Err(sessions::Error::NotFound { .. }) if request.session_id.is_none() => Ok(None),
            found => Ok(Some(found?)),
        }
    }

    /// Returns the template that the session started from, or else the one that the first run will start from.
    async fn template(
        &self,
        caller: &Caller,
        request: &ExecutionRequest,
        session: Option<&SessionInfo>,
    ) -> Result<Option<Template>, Error> {
        let mut usable = self.templates.usable_by(&caller.owner).into_iter();
        if let Some(session) = session {
            let sessions = self.executions.sessions().map_err(run::Error::from)?;
            let base = sessions
                .template_base(session.heap)
                .await
                .map_err(run::Error::from)?;
            let base = base.map(|heap| heap.to_string());
            return Ok(usable.find(|template| Some(&template.heap) == base.as_ref()));
        }
        match request.template.as_deref() {
            None if request.language == Language::Python => Ok(None),
            Some(PYTHON_TEMPLATE) if self.config.run.python.is_some() => {
                Ok(usable.find(|template| template.name == PYTHON_TEMPLATE))
            }
            None => Ok(usable.find(|template| template.name == DEFAULT_TEMPLATE)),
            Some("") => Ok(None),
            Some(name) => self.templates.get(caller, name).await.map(Some),
        }
    }
}

fn signatures(tools: &ClientTools, config: &ToolsConfig, texts: &LanguageTexts) -> String {
    let mut text = format!("\n\nThe code can call these functions. {}", texts.calling);
    let mut omitted = Vec::new();
    for tool in tools.index().tools() {
        let signature = tool.signature();
        if text.len() + signature.len() > SIGNATURES_BYTES_MAX {
            omitted.push(tool.expression());
            continue;
        }
        text += &format!("\n{signature}");
        if tools.needs_approval(tool.name(), config) {
            text += " // needs approval";
        }
    }
    if !omitted.is_empty() {
        text += &format!(
            "\n{} returns the signatures of the others: {}.",
            texts.search,
            omitted.join(", ")
        );
    }
    text
}
