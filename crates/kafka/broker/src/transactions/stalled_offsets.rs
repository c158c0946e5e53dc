//! Wakes a librdkafka producer that waits for a group coordinator which has died.
//!
//! librdkafka drops a broker that Metadata no longer lists, but keeps it as the cached coordinator. After
//! AddOffsetsToTxn it then waits for that broker without a timeout, and only looks for another when one of
//! its connections opens or closes. So the transaction coordinator closes its connection, after which
//! the producer reconnects and its transaction continues. Listing the dead broker for longer would only
//! postpone this, and make admin clients wait for it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use env::Instant;
use group::GROUP_TOPIC;
use metadata::{Image, Topic};
use net::Connection;
use parking_lot::Mutex;

use crate::connection::ConnectionState;
use crate::request::Request;
use crate::state::Broker;

/// librdkafka looks for a coordinator at most once a second.
const STALL_MIN: Duration = Duration::from_secs(2);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// What one connection has done with group offsets.
#[derive(Debug, Default)]
pub(crate) struct OffsetsWatch(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    added: Option<Added>,
    /// The offsets topic with the coordinators that the last committed transaction has reached.
    reached: Option<Arc<Topic>>,
    has_task: bool,
}

/// An AddOffsetsToTxn that no EndTxn has followed.
#[derive(Debug)]
struct Added {
    at: Instant,
    shard: i32,
    offsets_topic: Option<Arc<Topic>>,
}

fn watch_of(connection: &Connection) -> Option<&OffsetsWatch> {
    connection.state::<ConnectionState>().map(|state| &state.offsets_watch)
}

/// Bindings have names of their own, and most add librdkafka's version to theirs.
fn is_librdkafka(request: &Request) -> bool {
    let (name, version) = request.session().software();
    name.contains("rdkafka") || name.starts_with("confluent-kafka") || version.contains("rdkafka")
}

/// Call when a transaction has added this partition of the offsets topic.
pub(crate) fn offsets_added(request: &Request, shard: i32) {
    let Some(watch) = watch_of(&request.connection).filter(|_| is_librdkafka(request)) else {
        return;
    };
    let env = &request.broker.env;
    let offsets_topic = request.image.topics.by_name(GROUP_TOPIC).cloned();
    let mut state = watch.0.lock();
    state.added = Some(Added { at: env.now(), shard, offsets_topic });
    if !std::mem::replace(&mut state.has_task, true) {
        drop(state);
        let task = run(Arc::clone(&request.broker), Arc::downgrade(&request.connection));
        drop(env.spawn("stalled offsets", task));
    }
}

/// Call when an EndTxn arrives.
pub(crate) fn transaction_ends(request: &Request, is_commit: bool) {
    let Some(watch) = watch_of(&request.connection) else { return };
    let mut state = watch.0.lock();
    match state.added.take() {
        _ if !is_commit => {}
        Some(added) => state.reached = added.offsets_topic,
        // The offsets were added on an earlier connection.
        None if state.reached.is_none() => {
            state.reached = request.image.topics.by_name(GROUP_TOPIC).cloned();
        }
        None => {}
    }
}

async fn run(broker: Arc<Broker>, connection: Weak<Connection>) {
    loop {
        broker.env.sleep(CHECK_INTERVAL).await;
        let Some(connection) = connection.upgrade() else { return };
        let Some(watch) = watch_of(&connection) else { return };
        let mut state = watch.0.lock();
        let Some(added) = &state.added else {
            state.has_task = false;
            return;
        };
        if broker.env.now() >= added.at + STALL_MIN
            && may_have_lost(&broker.image(), state.reached.as_deref(), added.shard)
        {
            tracing::info!(
                "closing the connection of {}: it may be waiting for a former group coordinator",
                connection.peer_address()
            );
            connection.close();
            return;
        }
    }
}

/// Whether the client may have cached another coordinator than the one that it would find now.
fn may_have_lost(image: &Image, reached: Option<&Topic>, shard: i32) -> bool {
    let Some(now) = image.topics.partition(GROUP_TOPIC, shard).filter(|it| it.has_leader()) else {
        return false;
    };
    match reached.and_then(|topic| topic.partition(shard)) {
        Some(then) => then.leader != now.leader,
        None => now.replicas.iter().any(|id| image.cluster.broker(*id).is_none_or(|it| it.fenced)),
    }
}
