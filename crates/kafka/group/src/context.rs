//! The context of one event.

use coordinator::Outcome;

use crate::cluster::ClusterView;
use crate::settings::Settings;
use crate::shard::Shard;

/// What the methods of a group need while they handle one event, and the outcome so far.
pub(crate) struct Context<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) cluster: &'a ClusterView,
    /// The version of the cluster in which the newest topic appeared.
    pub(crate) newest_topic_version: i64,
    /// The wall clock in milliseconds.
    pub(crate) now_ms: i64,
    pub(crate) out: &'a mut Outcome<Shard>,
}
