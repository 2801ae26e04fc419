//! Model names, and the limits and prices of a model.

use std::sync::Arc;

use common::config::ModelOptions;

use crate::protocol::Protocol;
use crate::provider::Provider;
use crate::{ModelError, Usage};

const NAME_BYTES_MAX: usize = 200;

/// A model whose provider is configured.
#[derive(Clone, Debug)]
pub struct Model {
    pub(crate) name: String,
    pub(crate) provider: Arc<Provider>,
    pub(crate) options: ModelOptions,
}

impl Model {
    /// The full name, such as `anthropic/claude-sonnet-5-6`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The name without its prefix, as the provider knows it.
    pub(crate) fn id(&self) -> &str {
        self.name.split_once('/').map_or(&self.name, |(_, id)| id)
    }

    /// The size of the context window, which input and output share.
    pub fn context_tokens(&self) -> u64 {
        match (self.options.context_tokens, self.provider.protocol) {
            (Some(tokens), _) => tokens.get().into(),
            (None, Protocol::Chat) => 32_768,
            (None, _) => 200_000,
        }
    }

    /// The part of the context window to reserve for the output of one call.
    pub fn output_tokens(&self) -> u64 {
        match self.options.output_tokens {
            Some(tokens) => tokens.get().into(),
            None => (self.context_tokens() / 4).clamp(1, 32_000),
        }
    }

    /// Whether the model accepts images of this type. Requests have a short text in place of any other image.
    pub fn accepts_image(&self, media_type: &str) -> bool {
        let protocol = self.provider.protocol;
        let has_vision = self
            .options
            .vision
            .unwrap_or(!matches!(protocol, Protocol::Chat));
        has_vision && !matches!((protocol, media_type), (Protocol::Gemini, "image/gif"))
    }

    /// Whether [`Self::context_tokens`] is a guess, because compatible servers have windows of any size.
    pub fn is_window_unknown(&self) -> bool {
        self.provider.protocol == Protocol::Chat && self.options.context_tokens.is_none()
    }

    /// Declares tools as 0.3.0 does, for a conversation whose signatures may cover that form.
    pub fn buffer_tool_input(&mut self) {
        self.options.stream_tool_input = Some(false);
    }

    /// Without this, Anthropic is silent while the model writes a long argument. Some gateways reject the field.
    pub(crate) fn streams_tool_input(&self) -> bool {
        self.options
            .stream_tool_input
            .unwrap_or(!self.provider.has_custom_url)
    }

    /// Whether this is one of OpenAI's hosted reasoning models.
    pub(crate) fn is_openai_reasoner(&self) -> bool {
        let is_other = ["gpt-3", "gpt-4", "gpt-oss"]
            .iter()
            .any(|prefix| self.id().starts_with(prefix));
        well_known(self.id()) == Some(Protocol::Responses) && !is_other
    }

    /// Whether the id has the name of a Mistral family, such as Devstral or Mixtral.
    pub(crate) fn is_mistral(&self) -> bool {
        let id = self.id().to_lowercase();
        id.contains("stral") || id.contains("ixtral")
    }

    /// Whether prices are configured.
    pub fn has_prices(&self) -> bool {
        self.options.prices.is_some()
    }

    /// The cost of `usage` in US dollars, if prices are configured.
    pub fn cost_usd(&self, usage: &Usage) -> Option<f64> {
        let prices = self.options.prices?;
        let costs = [
            (Some(prices.input), usage.input_tokens),
            (prices.cache_read, usage.cache_read_tokens),
            (prices.cache_write, usage.cache_write_tokens),
            (Some(prices.output), usage.output_tokens),
        ]
        .map(|(price, tokens)| price.unwrap_or(prices.input).cost_usd(tokens));
        Some(costs.iter().sum())
    }

    /// Whether requests ask for thinking. The older models in these lists reject such a request.
    pub(crate) fn thinks(&self) -> bool {
        let older: &[&str] = match self.provider.protocol {
            Protocol::Anthropic => &["claude-3", "-4-0", "-4-1", "-4-5", "-4-2025"],
            Protocol::Gemini => &["gemini-1.", "gemini-2.0", "gemma"],
            Protocol::Responses => &["gpt-3", "gpt-4", "-chat"],
            Protocol::Chat => &[],
        };
        let is_older = older.iter().any(|part| self.id().contains(part));
        self.options.thinking.unwrap_or(!is_older)
    }
}

/// Splits a name into its protocol and the model's id. A prefix alone has no id, and means the provider's default.
pub(crate) fn parse_name(name: &str) -> Result<(Protocol, Option<&str>), ModelError> {
    let unknown = || ModelError::UnknownModel {
        name: name.chars().take(NAME_BYTES_MAX).collect(),
    };
    let (prefix, id) = name.split_once('/').unwrap_or((name, ""));
    let by_prefix = Protocol::ALL.into_iter().find(|it| it.prefix() == prefix);
    let (protocol, id) = match by_prefix {
        Some(protocol) => (protocol, id),
        None if name == "claude" => (Protocol::Anthropic, ""),
        None => (well_known(name).ok_or_else(unknown)?, name),
    };
    let is_allowed = |byte: u8| match protocol {
        // The id becomes part of the URL's path.
        Protocol::Gemini => byte.is_ascii_alphanumeric() || b"-._".contains(&byte),
        _ => byte.is_ascii_graphic(),
    };
    match name.len() <= NAME_BYTES_MAX && id.bytes().all(is_allowed) {
        true => Ok((protocol, Some(id).filter(|id| !id.is_empty()))),
        false => Err(unknown()),
    }
}

fn well_known(name: &str) -> Option<Protocol> {
    match name.split('-').next()? {
        "claude" => Some(Protocol::Anthropic),
        "gemini" => Some(Protocol::Gemini),
        "gpt" | "o1" | "o3" | "o4" => Some(Protocol::Responses),
        _ => None,
    }
}
