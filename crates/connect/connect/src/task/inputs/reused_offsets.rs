//! Stops a sink that would lose records because a topic gives out its offsets again.
//!
//! The stop is an assumption in the task's record, so it outlasts a restart and holds for all tasks
//! of the connector, and for a later connector of its name. Only a reset of the offsets removes it.

use connector::{Error, OffsetUse, SinkTask};

use super::Inputs;

/// Begins the key of the assumption, which the topic ends. Its value completes "topic NAME was".
pub(crate) const REUSED_PREFIX: &str = "reused ";

impl Inputs<'_> {
    /// Notes the stop. The caller saves the record, and then calls [`Self::check_reuse`].
    pub(in crate::task) fn note_reuse(&self, topic: &str, event: &str) {
        self.context.counts.errors.warnings().assume(&format!("{REUSED_PREFIX}{topic}"), event);
    }

    /// # Errors
    /// The topic reuses offsets, and the sink's config still depends on them.
    pub(in crate::task) fn check_reuse(
        &self,
        task: &dyn SinkTask,
        topic: &str,
    ) -> Result<(), Error> {
        if task.offset_use(topic) == OffsetUse::None {
            return Ok(());
        }
        let key = format!("{REUSED_PREFIX}{topic}");
        let own = self.context.counts.errors.warnings().assumed(&key);
        let Some(event) = own.or_else(|| self.assumed(&key).pop()) else { return Ok(()) };
        Err(Error::Failed(format!(
            "topic {topic} was {event}, so it gives out offsets that the sink has already written. \
             New records would replace earlier ones, or be skipped. The target may have the only copy \
             of those, so rename it or choose another one, and delete any position that the sink \
             stores beside it. Then run `ottla connector reset-offsets {} --execute`, which reads \
             all of the sink's topics again",
            self.context.id.connector
        )))
    }
}
