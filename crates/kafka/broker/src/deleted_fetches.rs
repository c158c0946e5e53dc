//! Tells the group coordinators of consumers that have come too late for their records.
//!
//! A leader sees a fetch below the log start offset, but a fetch names no group. A coordinator sees the
//! commit that follows, but not whether the consumer has read what it commits. So:
//!
//! 1. The leader sends the fetch to all brokers, before the consumer gets `OFFSET_OUT_OF_RANGE`.
//! 2. Each broker attaches the fetches that it knows to the commits of that partition.
//! 3. A commit that passes such a fetch stores the loss with the offset (`group`, `offsets/skipped.rs`).
//!
//! The fetches are only in memory. A coordinator that restarts between the fetch and the commit, or
//! cannot be reached in time, misses that loss.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use group::CommitOffsets;
use parking_lot::Mutex;
use peers::Purpose;
use wire::extension::tag::DELETED_FETCHES;
use wire::messages::DescribeClusterRequest;
use wire::{Reader, Response, Uuid, Writer};

use crate::commands::{Command, Malformed, Refused, Rejection, Reply, Row, table};
use crate::other_brokers::{RemoteRequest, Waiting};
use crate::request::Request;
use crate::state::Broker;

/// The longest that a consumer's error waits for the other brokers.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(250);
/// The same fetch is sent again after this time, since a broker may have restarted.
const REPEAT_MS: i64 = 1_000;
/// A partition keeps its newest fetches.
const PARTITION_FETCHES_MAX: usize = 64;
/// With more fetches than this, all are forgotten.
const FETCHES_MAX: usize = 100_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DeletedFetch {
    pub(crate) topic_id: Uuid,
    pub(crate) partition: i32,
    /// From the fetch offset to the log start offset.
    pub(crate) offsets: Range<i64>,
    /// See [`client_hash`].
    pub(crate) client: i64,
}

/// The fetches that this broker knows of.
#[derive(Debug, Default)]
pub(crate) struct DeletedFetches(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// The oldest first.
    by_partition: BTreeMap<(Uuid, i32), Vec<Noted>>,
    count: usize,
}

#[derive(Debug)]
struct Noted {
    fetch: DeletedFetch,
    time_ms: i64,
}

/// The FNV-1a hash of the sender's client ID, which is the same in every release.
pub(crate) fn client_hash(request: &Request) -> i64 {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    request.client_id.as_str().bytes().fold(0xcbf2_9ce4_8422_2325, step).cast_signed()
}

impl DeletedFetches {
    /// Returns whether the fetch is new. A consumer without a reset policy repeats its fetch.
    fn add(&self, fetch: &DeletedFetch, time_ms: i64) -> bool {
        let known = &mut *self.0.lock();
        if known.count >= FETCHES_MAX {
            *known = Known::default();
        }
        let noted = known.by_partition.entry((fetch.topic_id, fetch.partition)).or_default();
        if noted.iter().any(|it| it.fetch == *fetch && time_ms - it.time_ms < REPEAT_MS) {
            return false;
        }
        let before = noted.len();
        noted.retain(|it| it.fetch != *fetch);
        if noted.len() >= PARTITION_FETCHES_MAX {
            noted.remove(0);
        }
        noted.push(Noted { fetch: fetch.clone(), time_ms });
        known.count = known.count + noted.len() - before;
        true
    }
}

/// Sends the new fetches to the other brokers, and waits briefly until they have them.
pub(crate) async fn announce(request: &Request, mut fetches: Vec<DeletedFetch>) {
    let broker = &request.broker;
    let now_ms = broker.env.clock().wall_ms();
    fetches.retain(|it| broker.deleted_fetches.add(it, now_ms));
    let mut responses = Vec::new();
    for other in request.image.cluster.unfenced().filter(|it| it.id != broker.node_id) {
        // A broker gets them in order, so the response to the last one confirms all.
        let mut last = None;
        for fetch in &fetches {
            last = Some(broker.ask_broker(other.id, fetch.clone()));
        }
        responses.extend(last);
    }
    let all = async {
        for response in responses {
            if let Err(error) = response.await {
                tracing::debug!("cannot tell a broker of a fetch of deleted records: {error:?}");
            }
        }
    };
    tokio::select! {
        biased;
        () = all => {}
        () = broker.env.sleep(ANNOUNCE_TIMEOUT) => {}
    }
}

/// Adds the known fetches to the partitions of a commit. Only those with its own client ID count, so
/// that neither a tool's deliberate reset nor another application is blamed. In a transaction all
/// count, since a producer commits for the consumer.
pub(crate) fn attach(request: &Request, commit: &mut CommitOffsets, is_transactional: bool) {
    let known = request.broker.deleted_fetches.0.lock();
    if known.count == 0 {
        return;
    }
    let client = client_hash(request);
    for topic in &mut commit.topics {
        for partition in &mut topic.partitions {
            let Some(noted) = known.by_partition.get(&(topic.id, partition.index)) else {
                continue;
            };
            // A restore from the trash has brought back what earlier fetches have missed.
            let trashed = request.image.trashed_records.get(topic.id, partition.index);
            let restored_ms = trashed.and_then(|it| it.restored.as_ref()).map(|it| it.time_ms);
            let counts = |it: &&Noted| {
                Some(it.time_ms) > restored_ms && (is_transactional || it.fetch.client == client)
            };
            partition.deleted_fetches =
                noted.iter().filter(counts).map(|it| it.fetch.offsets.clone()).collect();
        }
    }
}

/// Takes the fetches of another broker.
pub(crate) async fn handle(request: &Request, fetches: Vec<DeletedFetch>) {
    let now_ms = request.broker.env.clock().wall_ms();
    for fetch in fetches.iter().filter(|it| (0..it.offsets.end).contains(&it.offsets.start)) {
        request.broker.deleted_fetches.add(fetch, now_ms);
    }
}

/// Tells a broker of fetches. Its reply is empty.
pub(crate) struct AnnounceFetches;

impl Command for AnnounceFetches {
    type Request = Vec<DeletedFetch>;
    type Response = ();

    const ROW: &'static Row = table::DELETED_FETCHES;

    fn decode(bytes: &Bytes) -> Result<Vec<DeletedFetch>, Malformed> {
        let mut reader = Reader::new(bytes.clone());
        let mut fetches = Vec::new();
        for _ in 0..reader.i32()? {
            fetches.push(DeletedFetch {
                topic_id: reader.uuid()?,
                partition: reader.i32()?,
                offsets: reader.i64()?..reader.i64()?,
                client: reader.i64()?,
            });
        }
        Ok(fetches)
    }

    fn encode(_: ()) -> Reply {
        Reply::default()
    }

    fn reject(rejection: Rejection) -> Reply {
        Refused::from(rejection).into()
    }
}

impl RemoteRequest for DeletedFetch {
    type Answer = ();

    const PURPOSE: Purpose = Purpose::EndOffsets;

    fn waiting(broker: &Broker) -> &Waiting<Self> {
        &broker.remote_requests.deleted_fetches
    }

    fn fits(&self, _: &[Self]) -> bool {
        true
    }

    fn request(fetches: &[Self]) -> wire::Request {
        let mut writer = Writer::contiguous();
        writer.i32(fetches.len() as i32);
        for fetch in fetches {
            writer.uuid(fetch.topic_id);
            writer.i32(fetch.partition);
            writer.i64(fetch.offsets.start);
            writer.i64(fetch.offsets.end);
            writer.i64(fetch.client);
        }
        let mut request = DescribeClusterRequest::default();
        request.unknown_tagged_fields.push(DELETED_FETCHES, writer.into_bytes());
        request.into()
    }

    fn answers(fetches: &[Self], _: Response) -> Vec<Option<()>> {
        vec![Some(()); fetches.len()]
    }
}
