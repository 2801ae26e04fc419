//! Reads the files that a run returned, which are stored in the reply of its commit.

use base::erased::boxed;
use common::caller::Caller;
use sessions::Point;

use super::{Error, Files};
use crate::run::StoredReply;
use crate::workspace::FileContents;

/// A `File` result, or a file in `return_files`.
pub struct ReturnedFile {
    /// The contents at the end of the run.
    pub contents: FileContents,
    /// A media type that is valid in an HTTP header.
    pub media_type: String,
}

impl Files {
    /// Reads a file that a run in a session's history returned.
    ///
    /// # Errors
    /// Fails if the session or the run does not exist, or if the run returned no such file.
    #[boxed]
    pub async fn returned(
        &self,
        caller: &Caller,
        session: &str,
        run: Point,
        path: &str,
    ) -> Result<ReturnedFile, Error> {
        let not_returned = || Error::NotReturned {
            path: path.to_owned(),
        };
        let page = self.sessions()?.log(caller, session, run, 1).await?;
        let commit = page.commits.first().ok_or_else(not_returned)?;
        let attachments = StoredReply::of_commit(commit.heap, &commit.reply)?
            .delivered
            .unwrap_or_default();
        Ok(ReturnedFile {
            contents: attachments
                .files
                .get(path)
                .ok_or_else(not_returned)?
                .clone(),
            media_type: attachments.media_type_of(path).to_owned(),
        })
    }
}
