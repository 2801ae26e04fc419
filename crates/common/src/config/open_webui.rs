//! The `[open-webui]` table.

use std::num::NonZeroU32;

use schemars::JsonSchema;
use serde::Deserialize;

/// How a node serves the chats of Open WebUI.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct OpenWebUiConfig {
    /// Delete a new chat's session once it has been unused for this many seconds. Default: `--session-idle-secs`.
    idle_secs: Option<NonZeroU32>,
    /// Whether the model receives charts and image files. Turn it off for a model that rejects images. Default: true.
    send_images: Option<bool>,
}

impl OpenWebUiConfig {
    /// The idle timeout of a new chat's session, if it has its own.
    pub fn idle_secs(self) -> Option<u64> {
        self.idle_secs.map(|secs| secs.get().into())
    }

    /// Whether the model receives images.
    pub fn sends_images(self) -> bool {
        self.send_images.unwrap_or(true)
    }
}
