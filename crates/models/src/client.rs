//! Resolves model names and calls models, with retries.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use common::config::{ModelOptions, ModelsConfig, NetConfig};
use common::net::authorities::{CaFileError, read_ca_file};
use common::net::http_client::HttpClient;
use common::net::proxy::Proxies;
use common::util::backoff::Backoff;
use prometheus::Registry;
use tokio::time::{sleep, timeout};
use tracing::Instrument as _;

use crate::metrics::{CallGuard, ModelMetrics};
use crate::model::parse_name;
use crate::protocol::Protocol;
use crate::provider::Provider;
use crate::transport::Transport;
use crate::{
    AssistantMessage, Delta, Model, ModelError, OnDelta, Reply, Request, StopReason, Usage, failure,
};

const RETRY_DELAY_FIRST: Duration = Duration::from_millis(500);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(16);
/// A longer wait is left to the caller, which can wait without holding the request in memory.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(30);
/// Maximum requests for one reply that the provider delivers in parts.
const CONTINUATIONS_MAX: usize = 8;
/// The fields of a request that `extra-body` must not replace.
const RESERVED_FIELDS: [&str; 6] = ["contents", "input", "messages", "model", "stream", "tools"];

/// Why the model configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A provider's table has an invalid address.
    #[error("`base-url` in [models.{provider}] is not valid: {expected}")]
    BaseUrl {
        /// The table's name.
        provider: &'static str,
        /// What the value must be.
        expected: &'static str,
    },
    /// A provider's table has an invalid header.
    #[error(
        "the header {name:?} in [models.{provider}] is malformed or reserved: correct or remove it"
    )]
    Header {
        /// The table's name.
        provider: &'static str,
        /// The header's name.
        name: String,
    },
    /// A model's options would replace an essential field of its requests.
    #[error("`extra-body` in [models.options.{model:?}] must not set `{field}`: remove that field")]
    ReservedField {
        /// The model's name.
        model: String,
        /// The field.
        field: &'static str,
    },
    /// A setting has an invalid model name.
    #[error("{setting}: {source}")]
    Name {
        /// The flag or table.
        setting: &'static str,
        /// What is wrong with the name.
        source: ModelError,
    },
    /// The file of `--net-ca` cannot be used.
    #[error(transparent)]
    CaFile(#[from] CaFileError),
}

/// The node's access to language models.
pub struct Models {
    /// In the order of [`Protocol::ALL`].
    providers: Vec<Arc<Provider>>,
    default_model: Option<String>,
    /// By full model name.
    options: HashMap<String, ModelOptions>,
    transport: Transport,
    call_time_max: Duration,
    retries_max: u8,
    metrics: ModelMetrics,
}

impl Models {
    /// Reads the keys and addresses from the environment. The variables stay set, because secrets may refer to them.
    ///
    /// # Errors
    /// The configuration has an invalid address or name, or the file of certificates cannot be read.
    pub fn new(config: &ModelsConfig, net: &NetConfig) -> Result<Self, StartError> {
        let ca_file = net.ca_file.as_deref();
        let roots = ca_file
            .map(|path| read_ca_file("--net-ca", path))
            .transpose()?;
        let http = HttpClient::new(Proxies::from_environment(), roots.unwrap_or_default());
        Self::with_environment(config, http, &|name| std::env::var(name).ok())
    }

    /// Like [`Models::new`], with the given HTTP client and environment variables.
    ///
    /// # Errors
    /// The configuration has an invalid address or name.
    pub fn with_environment(
        config: &ModelsConfig,
        http: HttpClient,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, StartError> {
        let seconds = |setting: Option<NonZeroU32>, default| {
            Duration::from_secs(setting.map_or(default, NonZeroU32::get).into())
        };
        let providers =
            Protocol::ALL.map(|it| Provider::new(it, config, environment).map(Arc::new));
        let mut models = Self {
            providers: providers.into_iter().collect::<Result<_, _>>()?,
            default_model: config.default_model.clone().filter(|name| !name.is_empty()),
            options: HashMap::new(),
            transport: Transport {
                http,
                silence_max: seconds(config.silence_secs, 300),
            },
            call_time_max: seconds(config.call_secs, 3600),
            retries_max: config.retries.unwrap_or(6),
            metrics: ModelMetrics::new(),
        };
        let invalid = |setting| move |source| StartError::Name { setting, source };
        for provider in models
            .providers
            .iter()
            .filter(|it| it.default_model.is_some())
        {
            let name = models.look_up(provider.protocol.prefix());
            name.map_err(invalid("`default-model` in [models]"))?;
        }
        if let Some(name) = &models.default_model {
            models.look_up(name).map_err(invalid("--default-model"))?;
        }
        for (name, options) in &config.options {
            let model = models.look_up(name).map_err(invalid("[models.options]"))?;
            if let Some(field) = RESERVED_FIELDS
                .into_iter()
                .find(|field| options.extra_body.contains_key(*field))
            {
                return Err(StartError::ReservedField {
                    model: name.clone(),
                    field,
                });
            }
            models.options.insert(model.name, options.clone());
        }
        Ok(models)
    }

    /// Whether any provider can be called.
    pub fn is_configured(&self) -> bool {
        self.providers.iter().any(|it| it.is_configured())
    }

    /// Adds the metrics of model calls to a registry.
    ///
    /// # Errors
    /// The metrics are already registered.
    pub fn register_metrics(&self, registry: &Registry) -> prometheus::Result<()> {
        self.metrics.register(registry)
    }

    /// The model with the given name, or the default model. No request is sent.
    ///
    /// # Errors
    /// The name is unknown, or its provider has no usable key or address.
    pub fn resolve(&self, name: Option<&str>) -> Result<Model, ModelError> {
        let name = match name.or(self.default_model.as_deref()) {
            Some(name) => name,
            None => {
                let configured = self
                    .providers
                    .iter()
                    .filter(|provider| provider.is_configured());
                let first = configured.min_by_key(|provider| provider.has_fallback_key);
                first.ok_or(ModelError::NotConfigured)?.protocol.prefix()
            }
        };
        let model = self.look_up(name)?;
        if !model.provider.is_configured() {
            return Err(ModelError::MissingKey {
                variable: model.provider.key_variable.clone(),
                model: model.name,
            });
        }
        model.provider.base_url()?;
        model.provider.key_header()?;
        model.provider.headers()?;
        Ok(model)
    }

    fn look_up(&self, name: &str) -> Result<Model, ModelError> {
        let (protocol, id) = parse_name(name)?;
        let provider = &self.providers[protocol as usize];
        let id = id.or(provider.default_model.as_deref());
        let name = format!("{}/{}", protocol.prefix(), id.ok_or(ModelError::NoDefault)?);
        // A provider's default id has not been checked yet.
        parse_name(&name)?;
        Ok(Model {
            options: self.options.get(&name).cloned().unwrap_or_default(),
            provider: Arc::clone(provider),
            name,
        })
    }

    /// Asks the model for its next turn, and reports its progress to `on_delta`. Drop the future to cancel the call.
    ///
    /// # Errors
    /// The call failed, after retries if the error [is transient](ModelError::is_transient).
    pub async fn call(
        &self,
        model: &Model,
        request: Request<'_>,
        on_delta: &mut OnDelta<'_>,
    ) -> Result<Reply, ModelError> {
        let guard = self.metrics.start_call(model, request.conversation_id);
        let body = model.provider.protocol.encode(model, &request);
        let attempts = Box::pin(self.call_with_retries(model, body, on_delta, &guard));
        let result = timeout(self.call_time_max, attempts.instrument(guard.span.clone())).await;
        let limit_secs = self.call_time_max.as_secs();
        let result = result.unwrap_or(Err(ModelError::TimedOut { limit_secs }));
        guard.finish(&result);
        result
    }

    async fn call_with_retries(
        &self,
        model: &Model,
        body: Bytes,
        on_delta: &mut OnDelta<'_>,
        guard: &CallGuard<'_>,
    ) -> Result<Reply, ModelError> {
        let mut retries = 0;
        let mut backoff = Backoff::new(RETRY_DELAY_FIRST, RETRY_DELAY_MAX);
        loop {
            let error = match self.attempt(model, &body, on_delta).await {
                Err(error) if error.is_transient() && retries < self.retries_max => error,
                Err(ModelError::MalformedCall { message }) => {
                    return Ok(Reply {
                        message: AssistantMessage::default(),
                        stop: StopReason::MalformedCall,
                        stop_detail: Some(message),
                        usage: Usage::default(),
                    });
                }
                result => return result,
            };
            let default_delay = backoff.next_delay();
            let delay = error.retry_after().unwrap_or(default_delay);
            if delay > RETRY_AFTER_MAX {
                return Err(error);
            }
            tracing::info!(model = model.name(), %error, ?delay, "retrying a model call");
            guard.retried();
            on_delta(Delta::Retry);
            sleep(delay).await;
            retries += 1;
        }
    }

    async fn attempt(
        &self,
        model: &Model,
        body: &Bytes,
        on_delta: &mut OnDelta<'_>,
    ) -> Result<Reply, ModelError> {
        let mut decoder = model.provider.protocol.decoder();
        let mut next = Some(body.clone());
        for _ in 0..CONTINUATIONS_MAX {
            let Some(part) = next else { break };
            self.transport
                .exchange(model, part, &mut *decoder, on_delta)
                .await?;
            next = decoder.continuation(body);
        }
        let mut reply = decoder.finish(model)?;
        reply.stop_detail = reply.stop_detail.map(|text| failure::quote(model, &text));
        Ok(reply)
    }
}
