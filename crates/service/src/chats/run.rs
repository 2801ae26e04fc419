//! Runs a model's code in its chat.

use agents::code_tool::ModelReply;
use base::erased::boxed;
use bytes::Bytes;
use common::util::hex;
use futures::{StreamExt as _, stream};
use runs::run::Language;
use sha2::{Digest as _, Sha256};

use super::{Chat, Error, parse_path};

/// Where a run's images are saved.
const CHARTS_DIRECTORY: &str = "/workspace/charts";
/// Where a `File` that a run returns is saved.
const RESULTS_DIRECTORY: &str = "/workspace/results";
/// The length of the hash in a saved file's path. Earlier messages still show their files, so no path is ever reused.
const NAME_HASH_BYTES: usize = 6;

impl Chat {
    /// Runs code, and renders the outcome for the model.
    ///
    /// Open WebUI shows a reply's images only to the model. Each is therefore also saved as a file, which the model can
    /// display to the person. So is a returned `File`.
    ///
    /// # Errors
    /// The code did not run, or its run was not committed.
    #[boxed]
    pub async fn run(&self, language: Language, code: String) -> Result<ModelReply, Error> {
        Box::pin(self.prepare_session()).await?;
        let request = self.request(language, code);
        let execution = self.services.executions.run_awaited(request).await?;
        let mut reply = ModelReply::of_run(&execution.reply).expect("the run has finished");
        for image in &reply.images {
            let bytes = image.base64.0.clone();
            let extension = image.media_type.trim_start_matches("image/");
            let path = format!("{CHARTS_DIRECTORY}/chart-{}.{extension}", hash(&bytes));
            reply.text += &self.save("image", &path, bytes).await;
        }
        if let Some(attachments) = &execution.reply.delivered
            && let Some(file) = &attachments.result_file
            && let Some(contents) = attachments.files.get(&file.name)
        {
            let bytes = Bytes::copy_from_slice(contents.as_bytes());
            let path = format!("{RESULTS_DIRECTORY}/{}/{}", hash(&bytes), file.name);
            reply.text += &self.save("file", &path, bytes).await;
        }
        if !self.services.config.open_webui.sends_images() {
            reply.images.clear();
        }
        Ok(reply)
    }

    /// Returns a note for the model. The code has run, so a failure must not look like one that a retry could repair.
    async fn save(&self, noun: &str, path: &str, bytes: Bytes) -> String {
        let contents = stream::iter([Ok(bytes)]).boxed();
        let saved = async { self.write(parse_path(path)?, contents).await };
        match saved.await {
            Ok(_) => format!(
                "\n\nThe user cannot see this {noun} yet. Show it with display_file: {path}"
            ),
            Err(error) => {
                format!("\n\nWarning: the {noun} was not saved for display_file: {error}")
            }
        }
    }
}

fn hash(bytes: &[u8]) -> String {
    hex::encode(&Sha256::digest(bytes)[..NAME_HASH_BYTES])
}
