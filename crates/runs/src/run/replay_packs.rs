//! Checks the packs that a replay takes from a stored reply, because an imported reply can name any blob.

use base::erased::boxed;
use egress::StoredJournal;
use sessions::HeapId;

use super::commands::journal_packs;
use super::error::Error;
use super::reply::RunInputs;
use super::runs::Runs;

impl Runs {
    /// Checks that the history of `heap` lists every pack in the inputs of the run that produced it.
    #[boxed]
    pub(crate) async fn require_replay_packs(
        &self,
        heap: HeapId,
        inputs: &RunInputs,
    ) -> Result<(), Error> {
        let inner = &self.inner;
        let mut packs = match &inputs.journal {
            Some(journal) => journal_packs(&StoredJournal::decode(
                journal,
                inner.egress.replay_bytes_max(),
            )?),
            None => Vec::new(),
        };
        if let Some(files) = &inputs.files {
            packs.extend(files.packs.iter().copied());
        }
        for pack in packs {
            if !inner
                .workspaces
                .is_pack_in_history(Some(heap), pack)
                .await?
            {
                let reason =
                    format!("its run used pack {pack}, which is not in its history").into();
                return Err(sessions::Error::Damaged { heap, reason }.into());
            }
        }
        Ok(())
    }
}
