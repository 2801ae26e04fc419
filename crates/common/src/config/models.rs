//! The `[models]` table of the configuration file.
//!
//! Keys are not part of the configuration. The `models` crate reads them from the environment.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use schemars::JsonSchema;
use serde::Deserialize;

use super::{SecretText, Settings};

/// The language models that agents use. `None` selects the default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct ModelsConfig {
    /// The model for requests that name none, from `--default-model`.
    #[serde(skip)]
    pub default_model: Option<String>,
    /// Maximum time for which a provider may send nothing. Default: 300.
    pub silence_secs: Option<NonZeroU32>,
    /// Maximum duration of a call, including its retries. Default: 3600.
    pub call_secs: Option<NonZeroU32>,
    /// Maximum retries of a call after transient failures. Default: 6.
    pub retries: Option<u8>,
    /// The provider behind the prefix `anthropic/`.
    pub anthropic: ProviderConfig,
    /// The provider behind the prefix `gemini/`.
    pub gemini: ProviderConfig,
    /// The provider behind the prefix `openai/`.
    pub openai: ProviderConfig,
    /// The provider behind the prefix `chat/`.
    pub chat: ProviderConfig,
    /// The `[models.options."NAME"]` tables, by model name.
    pub options: BTreeMap<String, ModelOptions>,
}

/// A `[models.PROVIDER]` table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct ProviderConfig {
    /// The API's address. It overrides the provider's environment variable.
    pub base_url: Option<String>,
    /// The environment variable that holds the key.
    pub key_env: Option<String>,
    /// The id of the provider's default model, without a prefix.
    pub default_model: Option<String>,
    /// Additional headers of every request, such as `anthropic-workspace-id`.
    pub headers: BTreeMap<String, SecretText>,
}

/// The settings of one model.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct ModelOptions {
    /// The size of the context window. Default: 200000; for `chat/`, 32768.
    pub context_tokens: Option<NonZeroU32>,
    /// Maximum output of one call. Default: a quarter of the window, at most 32000.
    pub output_tokens: Option<NonZeroU32>,
    /// Whether requests ask for thinking. Default: true, except for older models that reject it.
    pub thinking: Option<bool>,
    /// Whether the model accepts images. Default: true; for `chat/`, false.
    pub vision: Option<bool>,
    /// The reasoning effort, in the provider's terms.
    pub effort: Option<String>,
    /// Whether Anthropic streams a tool's arguments without buffering them. Default: true, unless the address is set.
    pub stream_tool_input: Option<bool>,
    /// Additional fields of every request, in the provider's terms. Tables are merged.
    pub extra_body: serde_json::Map<String, serde_json::Value>,
    /// The prices, without which no cost is reported.
    pub prices: Option<Prices>,
}

/// A model's prices.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Prices {
    /// US dollars per million tokens of uncached input. Required.
    #[schemars(with = "f64")]
    pub input: Price,
    /// US dollars per million tokens of output, including thinking. Required.
    #[schemars(with = "f64")]
    pub output: Price,
    /// The price of input that is read from the cache. Default: `input`.
    #[schemars(with = "Option<f64>")]
    pub cache_read: Option<Price>,
    /// The price of input that is written to the cache. Default: `input`.
    #[schemars(with = "Option<f64>")]
    pub cache_write: Option<Price>,
}

/// US dollars per million tokens: a finite number that is not negative.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(try_from = "f64")]
pub struct Price(f64);

// A price is never NaN.
impl Eq for Price {}

impl TryFrom<f64> for Price {
    type Error = &'static str;

    fn try_from(usd: f64) -> Result<Self, Self::Error> {
        match usd.is_finite() && usd >= 0.0 {
            true => Ok(Self(usd)),
            false => Err("a price must be a number of US dollars per million tokens, at least 0"),
        }
    }
}

impl Price {
    /// The cost of `tokens`, in US dollars.
    pub fn cost_usd(self, tokens: u64) -> f64 {
        self.0 * tokens as f64 / 1e6
    }
}

impl ModelsConfig {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            default_model: settings.default_model.clone(),
            ..settings.models.clone().unwrap_or_default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_table_and_rejects_bad_values() {
        let text = "default-model = 'chat/a'\n[models]\nretries = 0\n\
                    [models.options.'chat/a']\nprices = { input = 3, output = 0.5 }";
        let config = ModelsConfig::new(&toml::from_str(text).unwrap());
        assert_eq!(config.default_model.as_deref(), Some("chat/a"));
        let prices = config.options["chat/a"].prices.unwrap();
        assert_eq!(prices.input.cost_usd(2_000_000), 6.0);
        for bad in [
            "silence-secs = 0",
            "anthropic = { key = 'k' }",
            "options.a.prices = { input = 1 }",
            "options.a.prices = { input = -1, output = 1 }",
            "options.a.prices = { input = nan, output = 1 }",
        ] {
            assert!(toml::from_str::<ModelsConfig>(bad).is_err(), "{bad}");
        }
    }
}
