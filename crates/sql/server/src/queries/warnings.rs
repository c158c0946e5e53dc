//! Stores the warnings of a persistent query, which its tasks wait for before they commit.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Running;
use crate::commands::Note;
use crate::error::Result;
use crate::server::Server;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

impl Server {
    /// The stored warnings of a query by key, and those that this server has yet to store.
    pub(super) fn warnings_of(&self, id: &str) -> BTreeMap<String, String> {
        let mut record = self.commands.record_of(id);
        if let Some(running) = self.queries.get(id) {
            record.add_warnings(&running.log.unstored.record());
        }
        record.shown(&format!("DISMISS WARNINGS {};", sql_syntax::quote_name(id)))
    }
}

impl Running {
    /// Stores each new warning. Never returns.
    pub(super) async fn keep_warnings(&self, server: &Server) {
        let mut raised = self.log.raised.subscribe();
        loop {
            let count = *raised.borrow_and_update();
            // A server that cannot read the command topic keeps its queries running. Their warnings
            // stay in memory.
            while server.commands.check().is_ok()
                && let Err(error) = self.store_warnings(server).await
            {
                tracing::warn!("query {} cannot store its warnings: {error}", self.id);
                server.env.sleep(RETRY_INTERVAL).await;
            }
            self.log.stored.send_replace(count);
            _ = raised.changed().await;
        }
    }

    async fn store_warnings(&self, server: &Server) -> Result<()> {
        let unstored = self.log.unstored.entries();
        if unstored.is_empty() {
            return Ok(());
        }
        // Another server may just have dismissed the same warning.
        let snapshot = server.commands.latest().await?;
        let stored = server.commands.record_of(&self.id).warnings;
        let mut warnings = unstored.clone();
        warnings.retain(|key, _| !stored.contains_key(key));
        if !warnings.is_empty() && snapshot.has_query(&self.id, self.created) {
            for text in warnings.values() {
                tracing::warn!("query {}: {text}", self.id);
            }
            let note = Note {
                query: self.id.clone(),
                created: self.created,
                dismisses: false,
                warnings,
                topic_ids: None,
            };
            server.commands.append_note(note, snapshot.generation).await?;
        }
        for key in unstored.keys() {
            self.log.unstored.clear(key);
        }
        Ok(())
    }
}
