//! Delays Metadata responses during a leader failover until the new leader is known.
//!
//! A client refreshes its metadata as soon as it loses a leader. If the response names the same
//! leader, librdkafka does not retry for one second, and franz-go for five.

use std::collections::BTreeSet;
use std::time::Duration;

use env::Instant;
use metadata::{Image, Partition, Topic};
use parking_lot::Mutex;
use wire::messages::metadata_request::MetadataRequestTopic;

use crate::connection::ConnectionState;
use crate::handlers::metadata::find;
use crate::request::Request;

/// Leaders are not probed for a connection that was opened or requested metadata within this time:
/// probes would slow down clients that are starting or that refresh often.
const QUIET_MIN: Duration = Duration::from_secs(1);
/// The maximum time that a request waits for a new leader.
const SUCCESSION_MAX: Duration = Duration::from_secs(1);
/// How long a leader counts as lost; after that, responses name it without waiting. Must exceed the
/// 1 s period of librdkafka's topic scan, which may send the first request.
const LOSS_MAX: Duration = Duration::from_secs(2);

/// The time of a connection's last Metadata request; initially, the time it was opened.
#[derive(Debug)]
pub(crate) struct LastAsked(Mutex<Instant>);

impl LastAsked {
    pub(crate) fn new(now: Instant) -> Self {
        Self(Mutex::new(now))
    }

    /// Records a request, and returns whether [`QUIET_MIN`] has passed since the previous one.
    fn ends_quiet(&self, now: Instant) -> bool {
        let mut last = self.0.lock();
        now.saturating_duration_since(std::mem::replace(&mut last, now)) >= QUIET_MIN
    }
}

/// Waits until the topics' lost leaders are replaced, and refreshes the request's image. Returns
/// the lost leaders that host replicas of the topics, including those replaced before the request
/// arrived: the client may still consider them leaders.
pub(crate) async fn await_successors(
    request: &mut Request,
    asked: &[MetadataRequestTopic],
) -> Vec<i32> {
    let broker = &request.broker;
    let state = request.connection.state::<ConnectionState>();
    let now = broker.env.now();
    let since = now.checked_sub(LOSS_MAX).unwrap_or(now);
    let mut lost = Vec::new();
    // A client may detect a leader failure before this broker's followers do.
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
