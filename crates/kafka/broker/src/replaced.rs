//! Makes a cluster read-only that a recovery has replaced, so that only one of the two takes records.

use metadata::Image;
use system_topics::settings::{RECOVERY_HOLD, REPLACED_HOLD};
use wire::Str;

const READ_ONLY: &str = "the topic is read-only, because another cluster has replaced this one; \
    move the producer there, or see `ottla recover`";

/// Says why the topic takes no records. The services' topics do: the cluster still has to send its
/// alert, and to become a mirror.
pub(crate) fn rejection(image: &Image, topic: &str) -> Option<Str> {
    let is_replaced = image.configs.of_cluster(RECOVERY_HOLD)?.starts_with(REPLACED_HOLD);
    (is_replaced && system_topics::find(topic).is_none()).then(|| Str::from_static(READ_ONLY))
}
