//! What a machine must be able to do to run as a shard.

use std::fmt::Debug;
use std::hash::Hash;

use crate::error::Error;
use crate::outcome::{Outcome, Token};
use crate::record::StoredRecord;

/// A machine whose state is one partition of an internal topic.
///
/// There are two kinds of methods. `loaded`, `handle`, `expire` and `written` decide: they return an
/// [`Outcome`]. `replay` and `replay_marker` change what is stored, the same way for records that
/// were just decided on and for records of the log.
///
/// ```text
///   committed()            replay()
///       v                     v
/// --- high watermark --- next offset      revert(offset) takes back what is above
/// ```
///
/// The driver calls one method after the other, and promises:
/// - `replay` gets growing offsets. Only `revert` takes them back, to the offset that it names.
/// - Each `after_write` comes back through `written` once. When a batch fails, the newest comes first,
///   and all of them before `revert`.
pub trait Shard: Send + Sized + 'static {
    /// The internal topic.
    const TOPIC: &'static str;
    /// Settings, which are the same for all shards of a broker.
    type Settings: Clone + Send + Sync + 'static;
    /// What a new shard has to know of the cluster. Requests tell it of changes.
    type Cluster: Clone + Default + Send + Sync + 'static;
    /// All requests; see [`requests!`](crate::requests).
    type Request: Send + 'static;
    /// All answers.
    type Response: Send + 'static;
    /// What the shard stores.
    type Record: StoredRecord;
    /// The name of a timer.
    type Timer: Clone + Debug + Eq + Hash + Ord + Send + 'static;
    /// The rest of an event, which waits until the event's records are committed.
    type AfterWrite: Send + 'static;
    /// Work that is done outside of the shard.
    type Effect: Send + 'static;

    /// A shard without state.
    fn new(settings: Self::Settings, cluster: Self::Cluster) -> Self;

    /// Replaces what the shard knows of the cluster, before [`loaded`](Self::loaded). Replaying must
    /// not depend on it.
    fn set_cluster(&mut self, cluster: Self::Cluster);

    /// The answer to a request that is wrong whatever the state. A broker gives it also when the
    /// shard lives elsewhere.
    fn refusal(request: &Self::Request, settings: &Self::Settings) -> Option<Self::Response>;

    /// Whether a request takes so little time that a thread which many connections share may serve
    /// it.
    fn is_quick(&self, request: &Self::Request) -> bool;

    /// Applies a record of the log. `producer_id` is set if it was written in a transaction.
    fn replay(&mut self, offset: i64, producer_id: Option<i64>, record: Self::Record, now_ms: i64);

    /// Applies the marker that ends a producer's transaction. Topics that are never written in a
    /// transaction have none.
    fn replay_marker(&mut self, _offset: i64, _producer_id: i64, _commits: bool) {}

    /// Records below `high_watermark` are committed.
    fn committed(&mut self, high_watermark: i64);

    /// Takes back the records from `offset` on, which could not be written.
    fn revert(&mut self, offset: i64);

    /// The log is replayed, and requests follow.
    fn loaded(&mut self, now_ms: i64) -> Outcome<Self>;

    /// Serves a request.
    fn handle(&mut self, request: Self::Request, token: Token, now_ms: i64) -> Outcome<Self>;

    /// A timer fired.
    fn expire(&mut self, timer: &Self::Timer, now_ms: i64) -> Outcome<Self>;

    /// Goes on with an event whose records are committed, or could not be written in time.
    fn written(
        &mut self,
        after: Self::AfterWrite,
        result: Result<(), Error>,
        now_ms: i64,
    ) -> Outcome<Self>;
}
