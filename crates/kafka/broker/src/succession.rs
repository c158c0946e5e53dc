//! Metadata requests wait for the successors of leaders that have just been lost.
//!
//! A client asks as soon as it loses a leader. If it is told of the same one, librdkafka does not
//! ask again for a second, and franz-go for five.

use std::collections::BTreeSet;
use std::time::Duration;

use env::Instant;
use metadata::{Image, Partition, Topic};
use parking_lot::Mutex;
use wire::messages::metadata_request::MetadataRequestTopic;

use crate::connection::ConnectionState;
use crate::handlers::metadata::find;
use crate::request::Request;

/// For a connection that is younger than this, or has asked within this time, leaders are not
/// probed: a client that starts or that asks often would be slowed down.
const QUIET_MIN: Duration = Duration::from_secs(1);
/// The longest time that a request waits for a successor.
const SUCCESSION_MAX: Duration = Duration::from_secs(1);
/// How long a leader counts as lost. After this time without a successor it is told all the same.
/// It must exceed the period of librdkafka's topic scan, 1 s, which may send the first request.
const LOSS_MAX: Duration = Duration::from_secs(2);

/// The time when a connection last asked for metadata, or else when it was made.
#[derive(Debug)]
pub(crate) struct LastAsked(Mutex<Instant>);

impl LastAsked {
    pub(crate) fn new(now: Instant) -> Self {
        Self(Mutex::new(now))
    }

    /// Notes a request, and tells whether the connection was quiet before it.
    fn ends_quiet(&self, now: Instant) -> bool {
        let mut last = self.0.lock();
        now.saturating_duration_since(std::mem::replace(&mut last, now)) >= QUIET_MIN
    }
}

/// Waits until the topics have new leaders in place of lost ones, and renews the request's image.
/// Returns the lost leaders that have replicas of the topics, also those that were replaced before
/// the request came: the client may still take them for the leaders.
pub(crate) async fn await_successors(
    request: &mut Request,
    asked: &[MetadataRequestTopic],
) -> Vec<i32> {
    let broker = &request.broker;
    let state = request.connection.state::<ConnectionState>();
    let now = broker.env.now();
    let since = now.checked_sub(LOSS_MAX).unwrap_or(now);
    let mut lost = Vec::new();
    // A client may notice the end of a leader before the followers here do.
    if state.is_some_and(|state| state.last_asked.ends_quiet(now)) {
        let mut leaders: BTreeSet<i32> = replaceable_leaders(&request.image, asked).collect();
        leaders.remove(&broker.node_id);
        lost = broker.probe(&request.image, leaders, since).await;
    }
    lost.extend(broker.replicas.leader_losses().since(since));
    lost.sort_unstable();
    lost.dedup();
    lost.retain(|id| partitions(&request.image, asked).any(|it| it.replicas.contains(id)));
    let have_successors =
        |image: &Image| !replaceable_leaders(image, asked).any(|leader| lost.contains(&leader));
    if !lost.is_empty() && !have_successors(&request.image) {
        tokio::select! {
            biased;
            () = broker.published_image.until(have_successors) => {}
            () = broker.env.sleep(SUCCESSION_MAX) => {}
        }
    }
    request.image = broker.image();
    lost
}

/// The leader of each partition that has another replica in sync.
fn replaceable_leaders(image: &Image, asked: &[MetadataRequestTopic]) -> impl Iterator<Item = i32> {
    partitions(image, asked).filter(|it| it.isr.len() > 1).map(|it| it.leader)
}

fn partitions<'a>(
    image: &'a Image,
    asked: &[MetadataRequestTopic],
) -> impl Iterator<Item = &'a Partition> {
    let topics = asked.iter().filter_map(move |asked| find(image, asked));
    topics.flat_map(Topic::partitions).map(|(_, partition)| partition)
}
