//! Runs a model's code in its chat.

use agents::code_tool::ModelReply;
use base::erased::boxed;
use common::util::hex;
use futures::{StreamExt as _, stream};
use runs::run::Language;
use runs::workspace::Picture;
use sha2::{Digest as _, Sha256};

use super::{Chat, Error, parse_path};

/// Where a run's images are saved.
const CHARTS_DIRECTORY: &str = "/workspace/charts";
/// The length of the hash in an image's name. Earlier messages still show their images, so no name is ever reused.
const NAME_HASH_BYTES: usize = 6;

impl Chat {
    /// Runs code, and renders the outcome for the model.
    ///
    /// Open WebUI shows a reply's images only to the model. Each is therefore also saved as a file, which the model can
    /// display to the person.
    ///
    /// # Errors
    /// The code did not run, or its run was not committed.
    #[boxed]
    pub async fn run(&self, language: Language, code: String) -> Result<ModelReply, Error> {
        Box::pin(self.prepare_session()).await?;
        let request = self.request(language, code);
        let execution = Box::pin(self.services.executions.run(request, None)).await?;
        let mut reply = ModelReply::of_run(&execution.reply).expect("the run has finished");
        for image in &reply.images {
            // The code has run, so a failure here must not look like one that a retry could repair.
            reply.text += &match self.save_image(image).await {
                Ok(path) => format!(
                    "\n\nThe user cannot see this image yet. Show it with display_file: {path}"
                ),
                Err(error) => {
                    format!("\n\nWarning: an image was not saved for display_file: {error}")
                }
            };
        }
        if !self.services.config.open_webui.sends_images() {
            reply.images.clear();
        }
        Ok(reply)
    }

    async fn save_image(&self, image: &Picture) -> Result<String, Error> {
        let bytes = image.base64.0.clone();
        let hash = hex::encode(&Sha256::digest(&bytes)[..NAME_HASH_BYTES]);
        let extension = image.media_type.trim_start_matches("image/");
        let path = format!("{CHARTS_DIRECTORY}/chart-{hash}.{extension}");
        let contents = stream::iter([Ok(bytes)]).boxed();
        self.write(parse_path(&path)?, contents).await?;
        Ok(path)
    }
}
