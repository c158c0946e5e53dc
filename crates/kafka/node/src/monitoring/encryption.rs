//! Encryption at rest.

use std::sync::Arc;

use metrics::Text;
use metrics::table::encryption as table;

use super::sources::Sources;

pub(crate) async fn write(sources: &Sources, text: &mut Text) {
    let replicas = Arc::clone(sources.parts.broker.replicas());
    let Some(figures) = sources.env.blocking(move || replicas.key_figures()).await else { return };
    text.one(&table::REPLICAS, [], figures.encrypted);
    text.one(&table::WITHOUT_KEY, [], figures.without_key);
    text.one(&table::STORE_REQUESTS, [], figures.store.requests);
    text.one(&table::STORE_ERRORS, [], figures.store.errors);
    let mut family = text.family(&table::OLDEST_VERSION);
    for (name, version) in figures.oldest_versions.iter().take(sources.selection.entities_max) {
        family.sample([name], u64::from(*version));
    }
}
