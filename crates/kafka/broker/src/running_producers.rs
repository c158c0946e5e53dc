//! Remembers what each open connection has produced to, for the switch of a repartition.
//!
//! A producer chooses a record's partition before it sends. So the command asks who is running before
//! the switch, and each of them is told once afterwards that its metadata is stale.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use wire::topic_change::{KEY_GUARD_MS, RunningProducer};
use wire::{Str, Uuid};

use crate::connection::ConnectionState;
use crate::request::Request;

/// A connection that has not written a topic for this long is not running. It is the default of
/// `metadata.max.age.ms`, and also ends the entries of a host that has died with its sockets open.
const IDLE_MS: i64 = 300_000;
/// The rest of a request, and the requests that are already on their way, get the same response. It is
/// far below any client's retry backoff.
const STALE_MS: i64 = 10;
/// The most producers that a broker names.
const NAMED_MAX: usize = 20;
const CLIENT_ID_CHARS_MAX: usize = 100;

/// The connections that have produced, by their IDs.
#[derive(Debug, Default)]
pub(crate) struct RunningProducers(Mutex<BTreeMap<u64, Arc<ConnectionWrites>>>);

/// By topic ID.
#[derive(Debug, Default)]
pub(crate) struct ConnectionWrites(Mutex<BTreeMap<Uuid, TopicWrites>>);

#[derive(Debug)]
struct TopicWrites {
    client_id: Str,
    host: IpAddr,
    last_ms: i64,
    has_keys: bool,
    skips_acks: bool,
    /// When the client was told that its metadata is stale.
    told_ms: Option<i64>,
}

/// A valid batch, whether or not it is appended.
pub(crate) struct Write<'a> {
    pub(crate) topic_id: Uuid,
    pub(crate) client_id: &'a Str,
    pub(crate) host: IpAddr,
    pub(crate) has_keys: bool,
    pub(crate) skips_acks: bool,
    pub(crate) now_ms: i64,
}

impl Request {
    /// The writes of this request's connection, which counts as a producer's from the first call on.
    pub(crate) fn writes(&self) -> Option<&ConnectionWrites> {
        let state = self.connection.state::<ConnectionState>()?;
        let register = || self.broker.running_producers.register(self.connection.id());
        Some(state.writes.get_or_init(register))
    }
}

impl RunningProducers {
    fn register(&self, connection_id: u64) -> Arc<ConnectionWrites> {
        Arc::clone(self.0.lock().entry(connection_id).or_default())
    }

    pub(crate) fn disconnected(&self, connection_id: u64, state: &ConnectionState) {
        // This keeps a request that is still running from registering the connection afterwards.
        if state.writes.set(Arc::default()).is_err() {
            self.0.lock().remove(&connection_id);
        }
    }

    /// Those that any switch harms come first, since the list is cut off.
    pub(crate) fn of_topic(&self, topic_id: Uuid, now_ms: i64) -> Vec<RunningProducer> {
        let connections = Vec::from_iter(self.0.lock().values().cloned());
        let mut found = BTreeSet::new();
        for connection in connections {
            let topics = connection.0.lock();
            let Some(writes) = topics.get(&topic_id) else { continue };
            if now_ms.saturating_sub(writes.last_ms) >= IDLE_MS {
                continue;
            }
            let producer = RunningProducer {
                client_id: writes.client_id.chars().take(CLIENT_ID_CHARS_MAX).collect(),
                host: writes.host.to_string(),
                has_keys: writes.has_keys,
                skips_acks: writes.skips_acks,
            };
            let is_harmless = !producer.has_keys && !producer.skips_acks;
            found.insert((is_harmless, producer));
        }
        found.into_iter().map(|(_, producer)| producer).take(NAMED_MAX).collect()
    }
}

impl ConnectionWrites {
    pub(crate) fn note(&self, write: &Write<'_>) {
        let mut topics = self.0.lock();
        if let Some(known) = topics.get_mut(&write.topic_id) {
            known.last_ms = write.now_ms;
            known.has_keys |= write.has_keys;
            known.skips_acks |= write.skips_acks;
            return;
        }
        if topics.len().is_power_of_two() {
            topics.retain(|_, it| write.now_ms.saturating_sub(it.last_ms) < IDLE_MS + KEY_GUARD_MS);
        }
        let first = TopicWrites {
            client_id: write.client_id.detach(),
            host: write.host,
            last_ms: write.now_ms,
            has_keys: write.has_keys,
            skips_acks: write.skips_acks,
            told_ms: None,
        };
        topics.insert(write.topic_id, first);
    }

    /// Whether a noted write is rejected to make its client refresh the metadata. That happens once, if
    /// the connection has written to the replaced topic or has a key in the wrong partition.
    pub(crate) fn is_stale(
        &self,
        write: &Write<'_>,
        replaced_id: Uuid,
        is_misplaced: bool,
    ) -> bool {
        let mut topics = self.0.lock();
        let may_be_stale = is_misplaced || topics.contains_key(&replaced_id);
        let Some(known) = topics.get_mut(&write.topic_id).filter(|_| may_be_stale) else {
            return false;
        };
        let told_ms = *known.told_ms.get_or_insert(write.now_ms);
        (0..STALE_MS).contains(&write.now_ms.saturating_sub(told_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: Uuid = Uuid([1; 16]);
    const NEW: Uuid = Uuid([2; 16]);

    fn write(topic_id: Uuid, client_id: &Str, has_keys: bool, now_ms: i64) -> Write<'_> {
        let host = IpAddr::from([10, 0, 0, 1]);
        Write { topic_id, client_id, host, has_keys, skips_acks: false, now_ms }
    }

    #[test]
    fn a_keyed_producer_is_named_before_many_others_until_it_is_idle() {
        let producers = RunningProducers::default();
        for id in 0..2 * NAMED_MAX as u64 {
            producers.register(id).note(&write(OLD, &Str::from(format!("log-{id}")), false, 0));
        }
        let shop = Str::from("shop");
        producers.register(100).note(&write(OLD, &shop, true, 0));
        producers.register(100).note(&write(OLD, &shop, false, 1));
        let named = producers.of_topic(OLD, 2);
        assert_eq!(named.len(), NAMED_MAX);
        assert!(named[0].client_id == "shop" && named[0].has_keys && !named[1].has_keys);
        assert_eq!(producers.of_topic(OLD, IDLE_MS).len(), 1);
        assert!(producers.of_topic(OLD, IDLE_MS + 1).is_empty());
        assert!(producers.of_topic(NEW, 2).is_empty());
    }

    #[test]
    fn a_connection_is_told_once_and_only_if_it_may_be_stale() {
        let shop = Str::from("shop");
        let is_stale = |writes: &ConnectionWrites, is_misplaced, now_ms| {
            let write = write(NEW, &shop, true, now_ms);
            writes.note(&write);
            writes.is_stale(&write, OLD, is_misplaced)
        };
        let running = ConnectionWrites::default();
        running.note(&write(OLD, &shop, true, 0));
        assert!(is_stale(&running, false, 500) && is_stale(&running, true, 500));
        assert!(!is_stale(&running, true, 600));

        let started_later = ConnectionWrites::default();
        assert!(!is_stale(&started_later, false, 500));
        assert!(is_stale(&started_later, true, 600) && !is_stale(&started_later, true, 700));
    }
}
