//! The rules for readers in statements. Decoders apply them, so what does not decode a topic, or
//! writes decoded rows back to it, must stop.

use sql_scalar::{Error, code};

use crate::error::Result;
use crate::server::Server;

impl Server {
    /// A decoder waits only for the rules of a new schema ID: plain JSON must be readable without a
    /// registry. So a statement or a query loads the others before it starts.
    pub(crate) async fn load_read_rules(&self, topic: &str) {
        if let Some(registry) = &self.own.registry {
            self.read_rules.refresh(registry, topic).await;
        }
    }

    /// Fails if a rule changes what the readers of a topic get. A query's state has the stored values.
    pub(crate) fn check_state_is_readable(&self, topic: &str) -> Result<()> {
        let reason = "is not applied to the state of the query that writes it; mask the column in \
                      that query, or give the rule to its input";
        self.check_no_transforms(topic, reason)
    }

    /// Fails if a rule has changed the rows that a statement has read, and would write back.
    pub(crate) fn check_rows_are_as_stored(&self, topic: &str) -> Result<()> {
        let reason = "changes the rows that this statement would write back; delete them and \
                      insert new ones";
        self.check_no_transforms(topic, reason)
    }

    fn check_no_transforms(&self, topic: &str, reason: &str) -> Result<()> {
        if !self.read_rules.has_transforms(topic) {
            return Ok(());
        }
        let message =
            format!("the schema of topic \"{topic}\" has a rule for readers, which {reason}");
        Err(Error::new(code::FEATURE_NOT_SUPPORTED, message).into())
    }
}
