//! What was deleted for ever while an exporter did not run.

use std::sync::Arc;

use client_core::StateTopic;
use wire::Str;

use crate::error::Error;
use crate::registry::Registry;
use crate::stored::Key;

/// Reads the topic of the schemas from an offset on, and returns the versions whose records were
/// deleted since, in that order. The topic keeps deletions for at least a day
/// (`delete.retention.ms`); an exporter that stood still for longer may miss some.
pub(super) async fn since(registry: &Registry, offset: i64) -> Result<Vec<(Arc<str>, i32)>, Error> {
    let end = registry.store().await?.end(|| registry.term()).await?;
    let topic = StateTopic::new(registry.cluster(), Str::copy_from(&registry.settings().topic));
    let mut replay = topic.replay();
    replay.seek(offset);
    let failed = |source| Error::Store { what: "the schemas topic", source: Arc::new(source) };
    let mut gone = Vec::new();
    while let Some(records) = replay.next(end + 1).await.map_err(failed)? {
        for record in records.into_iter().filter(|record| record.offset <= end) {
            let key = record.key.as_deref().filter(|_| record.value.is_none());
            // An unreadable key was logged when the state was read.
            if let Some(Ok(Some(Key::Schema { subject, version }))) = key.map(Key::read) {
                gone.push((Arc::from(subject), version));
            }
        }
    }
    Ok(gone)
}
