//! Gives each person their own owner, and moves the chats that release 0.7.0 stored under the owner of the key.

use std::time::{Duration, Instant};

use base::chat_names::{self, OWNER_PREFIX, SESSION_PREFIX};
use base::jobs::Jobs;
use base::names::{Name, is_owner};
use cluster::node::Cluster;
use cluster::proto::command::Kind;
use cluster::proto::hand_over::What;
use cluster::proto::{HandOver, Reason, SessionRecord};
use cluster::state::{Feature, PAGE_ROWS_MAX};
use common::caller::{Caller, Owner};
use common::util::hex;
use futures::future::try_join_all;
use sessions::Error;
use sha2::{Digest as _, Sha256};
use stored_data::proposal::Proposal;
use tokio_util::sync::CancellationToken;

use super::ChatId;
use crate::Services;

/// The length of the hash that stands for a name that is too long.
const HASH_BYTES: usize = 16;
/// How many chats move at once, and so share a sync of the log.
const MOVES_MAX: usize = 32;
const MOVE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause while an older member remains, or after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The owner of a person's chats. It is stored, so the derivation must never change.
fn owner_of(key_owner: &Owner, person: &str) -> Owner {
    let hash = |text: &str| hex::encode(&Sha256::digest(text)[..HASH_BYTES]);
    let readable = format!("{OWNER_PREFIX}{key_owner}/{person}");
    if is_owner(&readable) {
        return Owner::of_record(&readable);
    }
    // In a person's escaped id, `%h` cannot occur.
    let short = format!("{OWNER_PREFIX}{key_owner}/%h{}", hash(person));
    if is_owner(&short) {
        return Owner::of_record(&short);
    }
    Owner::of_record(&format!("{OWNER_PREFIX}{}", hash(&readable)))
}

/// Directs the caller at the owner that has the chat, after moving it there if necessary.
pub(super) async fn caller_in_chat(
    cluster: &Cluster,
    caller: Caller,
    id: &ChatId,
) -> Result<Caller, Error> {
    let state = cluster.state();
    if !state.all_members_support(Feature::ChatOwners) {
        // This node may lag behind another that has already moved the chat.
        cluster.linearizable(caller.deadline()).await?;
        // An older member would look for the chat under the owner of the key, and create an empty one.
        if !state.all_members_support(Feature::ChatOwners) {
            return Ok(caller);
        }
    }
    if let Some(record) = state.session_by_name(&caller.name(id.session())).await? {
        move_chat(cluster, record).await?;
    }
    let owner = owner_of(&caller.owner, id.person());
    Ok(caller.for_owner(owner))
}

/// Moves a session to its person, if it is a chat that has none yet.
async fn move_chat(cluster: &Cluster, record: SessionRecord) -> Result<(), Error> {
    let name = Name::from_stored(&record.name);
    let holder = Owner::of_record(name.owner());
    let Some(person) = chat_names::person_of(name.plain()).filter(|_| !holder.is_person()) else {
        return Ok(());
    };
    let command = Kind::HandOver(HandOver {
        what: Some(What::SessionId(record.id)),
        owner: owner_of(&holder, person).record().to_owned(),
    });
    // The node's own command carries no quota, so the chats of an owner who is over it move too.
    let proposal = Proposal::internal(cluster, command, Instant::now() + MOVE_TIMEOUT);
    let verdict = proposal.applied_locally().send().await?;
    match verdict.result {
        Err(refused) if refused.reason() != Reason::NotFound => {
            Err(Error::refused(&refused, name.plain()))
        }
        _ => Ok(()),
    }
}

async fn move_chats_of(cluster: &Cluster, owner: &str) -> Result<(), Error> {
    let prefix = Name::new(owner, SESSION_PREFIX);
    let mut after = None;
    loop {
        let page = cluster.state().sessions(&prefix, after.as_ref(), MOVES_MAX);
        let page = page.await?;
        after = page.rows.last().map(|last| Name::from_stored(&last.name));
        let mut moves = Vec::new();
        for record in page.rows {
            moves.push(move_chat(cluster, record));
        }
        try_join_all(moves).await?;
        if !page.more {
            return Ok(());
        }
    }
}

async fn move_all_chats(cluster: &Cluster) -> Result<(), Error> {
    // `admin` has no row in the table of owners.
    move_chats_of(cluster, "").await?;
    let mut after: Option<String> = None;
    loop {
        let page = cluster.state().owners(after.as_deref(), PAGE_ROWS_MAX);
        let page = page.await?;
        for record in page.rows {
            move_chats_of(cluster, &record.owner).await?;
            after = Some(record.owner);
        }
        if !page.more {
            return Ok(());
        }
    }
}

/// Moves all stored chats to their people, once no older member remains.
pub struct ChatMover {
    finished: CancellationToken,
}

impl ChatMover {
    /// Starts the job.
    pub fn start(jobs: &Jobs, services: &Services) -> Self {
        let (ready, cluster) = (services.ready.clone(), services.cluster.clone());
        let finished = CancellationToken::new();
        let guard = finished.clone().drop_guard();
        jobs.spawn("chat owners", async move {
            let _guard = guard;
            let mut has_warned = false;
            loop {
                ready.ok().await;
                if cluster.state().all_members_support(Feature::ChatOwners) {
                    let Err(error) = Box::pin(move_all_chats(&cluster)).await else {
                        return;
                    };
                    if !std::mem::replace(&mut has_warned, true) {
                        tracing::warn!(%error, "cannot move Open WebUI's chats to their people yet");
                    }
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        });
        Self { finished }
    }

    /// Waits until the node has been ready, and every chat belongs to its person.
    pub async fn finished(&self) {
        self.finished.cancelled().await;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn every_person_of_every_key_has_another_valid_owner() {
        let long = |letter: &str, bytes| letter.repeat(bytes);
        let mut owners = HashSet::new();
        for key_owner in ["", "a", "a/b", &long("a", 150), &long("a", 200)] {
            for person in ["b", "c", &long("b", 200), &long("b", 201)] {
                let owner = owner_of(&Owner::of_record(key_owner), person);
                assert!(is_owner(owner.record()) && owner.is_person(), "{owner}");
                assert!(key_owner.len() > 150 || owner.account().record() == key_owner);
                assert!(owners.insert(owner), "{key_owner} {person}");
            }
        }
        let owner = owner_of(&Owner::default(), "ana");
        assert_eq!(owner.record(), "open-webui:admin/ana");
    }
}
