//! The options of stores: those behind tables, and those for processors.

use std::marker::PhantomData;
use std::time::Duration;

use super::options::{Logging, Options, logging_methods, options};
use crate::object::AnySerde;
use crate::store::StoreDefinition;
use crate::windows::millis;
use crate::{Data, Serde, StoreKind};

/// The shortest span of time that is worth a segment of its own.
pub(super) const MIN_SEGMENT_MS: i64 = 1000;

#[derive(Clone, Default)]
pub(super) struct Storing {
    pub retention: Option<i64>,
    pub history: Option<i64>,
    ttl: Option<i64>,
    in_memory: bool,
    uncached: bool,
    logging: Logging,
}

pub(super) type StoreOptions = Options<Storing>;

impl StoreOptions {
    /// A key-value or versioned store.
    pub(super) fn define(&self, name: String) -> StoreDefinition {
        let Storing { history, ttl, in_memory, uncached, logging, .. } = self.extra.clone();
        StoreDefinition {
            kind: history.map_or(StoreKind::KeyValue, |history| StoreKind::Versioned { history }),
            caching: !uncached && history.is_none(),
            logging: logging.0,
            in_memory,
            ttl,
            ..StoreDefinition::new(name, self.key.clone(), self.value.clone())
        }
    }

    /// Whether the options ask for something that only a store can do.
    pub(super) fn needs_store(&self) -> bool {
        self.name.is_some() || self.extra.history.is_some() || self.extra.ttl.is_some()
    }
}

options!(
    /// The store of a table. It is persistent, cached and logged unless that is turned off.
    ///
    /// For a windowed aggregation, `K` is the key without its window.
    Materialized,
    Storing,
    "Names the store and its changelog, and makes sure that it exists."
);

impl<K: Data, V: Data> Materialized<K, V> {
    /// Short for `default().with_name(name)`.
    pub fn named(name: impl Into<String>) -> Self {
        Self::default().with_name(name)
    }

    /// How long windows stay available to queries. The default, and the least, is the window size
    /// plus the grace period.
    pub fn with_retention(mut self, retention: Duration) -> Self {
        self.0.extra.retention = Some(millis(retention));
        self
    }

    /// Keeps earlier values for `history`. The value with the latest timestamp wins, instead of the
    /// last one, and streams join with the value that was current at their timestamp.
    pub fn versioned(mut self, history: Duration) -> Self {
        self.0.extra.history = Some(millis(history));
        self
    }

    /// Deletes an entry once stream time is `ttl` past its timestamp, and forwards a tombstone.
    /// Not for windowed, versioned or global tables.
    pub fn with_ttl(mut self, ttl: Duration) -> Self {
        self.0.extra.ttl = Some(millis(ttl));
        self
    }

    /// Keeps the store in memory instead of on disk.
    pub fn in_memory(mut self) -> Self {
        self.0.extra.in_memory = true;
        self
    }

    /// Forwards and logs every update, instead of the last one of each key per commit.
    pub fn with_caching_disabled(mut self) -> Self {
        self.0.extra.uncached = true;
        self
    }

    logging_methods!(0.extra.logging);
}

/// A store for processors. It is persistent, logged and not cached unless that is changed.
#[derive(Clone)]
pub struct StoreBuilder<K, V> {
    definition: StoreDefinition,
    logging: Logging,
    types: PhantomData<fn(K, V)>,
}

impl<K: Data, V: Data> StoreBuilder<K, V> {
    fn new(name: String, kind: StoreKind, segment_interval: i64) -> Self {
        let plain = StoreDefinition::new(name, AnySerde::unset::<K>(), AnySerde::unset::<V>());
        let segment_interval = segment_interval.max(MIN_SEGMENT_MS);
        let definition = StoreDefinition { kind, segment_interval, caching: false, ..plain };
        Self { definition, logging: Logging::default(), types: PhantomData }
    }

    /// Defines a [`KeyValueStore`](crate::KeyValueStore).
    pub fn key_value(name: impl Into<String>) -> Self {
        Self::new(name.into(), StoreKind::KeyValue, 0)
    }

    /// With `duplicates`, a write adds a value to a window instead of replacing it.
    pub fn window(
        name: impl Into<String>,
        retention: Duration,
        window_size: Duration,
        duplicates: bool,
    ) -> Self {
        let (size, retention) = (millis(window_size), millis(retention));
        Self::new(name.into(), StoreKind::Window { size, retention, duplicates }, retention / 4)
    }

    /// Defines a [`SessionStore`](crate::SessionStore) that keeps sessions for `retention`.
    pub fn session(name: impl Into<String>, retention: Duration) -> Self {
        let retention = millis(retention);
        Self::new(name.into(), StoreKind::Session { retention }, retention / 4)
    }

    /// Defines a [`VersionedStore`](crate::VersionedStore) that keeps old values for `history`.
    pub fn versioned(name: impl Into<String>, history: Duration) -> Self {
        Self::new(name.into(), StoreKind::Versioned { history: millis(history) }, 0)
    }

    /// Uses these serdes instead of the defaults for the types.
    pub fn with_serdes(self, key: impl Serde<K>, value: impl Serde<V>) -> Self {
        self.with_key_serde(key).with_value_serde(value)
    }

    /// Sets the serde of the keys.
    pub fn with_key_serde(mut self, serde: impl Serde<K>) -> Self {
        self.definition.key = AnySerde::new(serde);
        self
    }

    /// Sets the serde of the values.
    pub fn with_value_serde(mut self, serde: impl Serde<V>) -> Self {
        self.definition.value = AnySerde::new(serde);
        self
    }

    /// Deletes an entry of a key-value store once stream time is `ttl` past its timestamp.
    pub fn with_ttl(mut self, ttl: Duration) -> Self {
        self.definition.ttl = Some(millis(ttl));
        self
    }

    /// Keeps the store in memory instead of on disk.
    pub fn in_memory(mut self) -> Self {
        self.definition.in_memory = true;
        self
    }

    /// Logs only the last update of each key per commit. Versioned stores have no cache.
    pub fn with_caching_enabled(mut self) -> Self {
        self.definition.caching = !matches!(self.definition.kind, StoreKind::Versioned { .. });
        self
    }

    logging_methods!(logging);

    pub(super) fn define(self) -> StoreDefinition {
        StoreDefinition { logging: self.logging.0, ..self.definition }
    }
}
