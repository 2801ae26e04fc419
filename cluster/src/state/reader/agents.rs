//! Queries for agents.

use base::erased::boxed;
use bytes::Bytes;
use tokio::sync::watch;

use super::{Page, StateReader};
use crate::proto::{AgentEventRecord, AgentNotification, AgentRecord};
use crate::state::store::StoreError;
use crate::state::table::{self, Table};

impl StateReader {
    /// Looks up an agent by id.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn agent(&self, id: &str) -> Result<Option<AgentRecord>, StoreError> {
        self.record(table::agent(id)).await
    }

    /// Lists agents in id order, starting after `after`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn agents(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Page<AgentRecord>, StoreError> {
        self.page(Table::Agents.key(&[]), after.map(table::agent), limit)
            .await
    }

    /// Lists the agents of one owner or of all owners, newest first, starting after the given creation time and id.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn newest_agents(
        &self,
        owner: Option<&str>,
        after: Option<(u64, &str)>,
        limit: usize,
    ) -> Result<Page<AgentRecord>, StoreError> {
        let prefix = table::newest_agents(owner);
        let after = after.map(|(created_ms, id)| table::newest_agent(owner, created_ms, id));
        // The id follows the prefix and the 8-byte time.
        let id_at = prefix.len() + 8;
        let agent = move |row: &Bytes, _: &Bytes| Some(Table::Agents.key(&[row.get(id_at..)?]));
        self.page_by(prefix, after, limit, agent).await
    }

    /// Looks up one event of an agent. The events in the agent's history blob have no records.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn agent_event(
        &self,
        id: &str,
        number: u64,
    ) -> Result<Option<AgentEventRecord>, StoreError> {
        self.record(table::agent_event(id, number)).await
    }

    /// Lists the oldest undelivered events of the agents' webhook.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    pub async fn agent_notifications(
        &self,
        limit: usize,
    ) -> Result<Page<AgentNotification>, StoreError> {
        self.page(Table::AgentNotifications.key(&[]), None, limit)
            .await
    }

    /// Lists the notifications with a greater number than `after`, oldest first.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    pub async fn agent_notifications_after(
        &self,
        after: u64,
        limit: usize,
    ) -> Result<Page<AgentNotification>, StoreError> {
        let after = Some(table::agent_notification(after));
        self.page(Table::AgentNotifications.key(&[]), after, limit)
            .await
    }

    /// Subscribes to the changes of one agent, including its deletion. Notifications may be spurious.
    pub fn watch_agent(&self, id: &str) -> watch::Receiver<()> {
        self.0.watchers.subscribe(&table::agent(id))
    }
}
