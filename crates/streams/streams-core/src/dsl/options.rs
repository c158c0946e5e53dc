//! The options of sources, sinks, groupings and joins.
//!
//! A serde that is not set is inherited from upstream, or else is the default of its type.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use crate::object::{AnySerde, Object};
use crate::operators::sink::Partitioner;
use crate::operators::suppress::Limits;
use crate::topology::{RecordDecoder, TimestampExtractor};
use crate::windows::millis;
use crate::{
    BoxError, Data, Error, OffsetReset, RawRecord, Record, RecordMetadata, Serde, Windowed,
};

/// What all options have, and what is `extra` to one kind.
#[derive(Clone)]
pub(super) struct Options<E> {
    pub name: Option<String>,
    pub key: AnySerde,
    pub value: AnySerde,
    pub extra: E,
}

impl<E: Default> Options<E> {
    pub(super) fn new<K: 'static, V: 'static>() -> Self {
        let (key, value) = (AnySerde::unset::<K>(), AnySerde::unset::<V>());
        Self { name: None, key, value, extra: E::default() }
    }
}

/// Defines options for keys `K` and values `V`.
macro_rules! options {
    ($(#[$doc:meta])* $name:ident, $extra:ty, $names:literal) => {
        $(#[$doc])*
        #[derive(Clone)]
        pub struct $name<K, V>(pub(super) Options<$extra>, PhantomData<fn(K, V)>);

        impl<K: Data, V: Data> Default for $name<K, V> {
            fn default() -> Self {
                Self(Options::new::<K, V>(), PhantomData)
            }
        }

        impl<K: Data, V: Data> $name<K, V> {
            /// Creates options with serdes for keys and values.
            pub fn with(key: impl Serde<K>, value: impl Serde<V>) -> Self {
                Self::default().with_key_serde(key).with_value_serde(value)
            }

            #[doc = $names]
            pub fn with_name(mut self, name: impl Into<String>) -> Self {
                self.0.name = Some(name.into());
                self
            }

            /// Sets the serde of the keys.
            pub fn with_key_serde(mut self, serde: impl Serde<K>) -> Self {
                self.0.key = AnySerde::new(serde);
                self
            }

            /// Sets the serde of the values.
            pub fn with_value_serde(mut self, serde: impl Serde<V>) -> Self {
                self.0.value = AnySerde::new(serde);
                self
            }
        }
    };
}

pub(super) use options;

#[derive(Clone, Default)]
pub(super) struct Consuming {
    pub extractor: Option<TimestampExtractor>,
    pub decoder: Option<RecordDecoder>,
    pub offset_reset: Option<OffsetReset>,
}

options!(
    /// How a topic is read.
    Consumed,
    Consuming,
    "Names the source."
);

impl<K: Data, V: Data> Consumed<K, V> {
    /// Replaces the timestamp of each record. A negative result skips the record, and an error
    /// stops the task. Without an extractor, a negative timestamp stops the task.
    pub fn with_timestamp_extractor(
        mut self,
        extract: impl Fn(&Record<&K, &V>, &RecordMetadata) -> Result<i64, BoxError>
        + Send
        + Sync
        + 'static,
    ) -> Self {
        self.0.extra.extractor = Some(Arc::new(move |key, value, timestamp, headers, metadata| {
            let (key, value) = (key.map(Object::get), value.map(Object::get));
            extract(&Record { key, value, timestamp, headers: headers.clone() }, metadata)
        }));
        self
    }

    /// Makes one value of each whole record, in place of the serdes. The stream has no keys, and a
    /// negative timestamp becomes zero.
    #[doc(hidden)]
    pub fn with_decoder(
        mut self,
        decode: impl Fn(&RawRecord, &RecordMetadata) -> Result<Option<V>, Error> + Send + Sync + 'static,
    ) -> Self {
        self.0.extra.decoder = Some(Arc::new(move |raw, at| Ok(decode(raw, at)?.map(Object::new))));
        self
    }

    /// Overrides `auto.offset.reset` for this source.
    pub fn with_offset_reset(mut self, reset: OffsetReset) -> Self {
        self.0.extra.offset_reset = Some(reset);
        self
    }
}

fn partitioner<K: Data, V: Data>(
    choose: impl Fn(&str, Option<&K>, Option<&V>, i32) -> Option<i32> + Send + Sync + 'static,
) -> Partitioner {
    Partitioner::Custom(Arc::new(move |topic, record, count| {
        choose(topic, super::key(record), super::value(record), count)
    }))
}

options!(
    /// How a topic is written.
    Produced,
    Partitioner,
    "Names the sink."
);

impl<K: Data, V: Data> Produced<K, V> {
    /// `choose` gets the topic, key, value and partition count. With `None`, the key decides.
    pub fn with_partitioner(
        mut self,
        choose: impl Fn(&str, Option<&K>, Option<&V>, i32) -> Option<i32> + Send + Sync + 'static,
    ) -> Self {
        self.0.extra = partitioner(choose);
        self
    }

    /// Writes records without a key to the partition of their task, modulo the partition count, so they
    /// keep their order. It replaces a custom partitioner, and is meant for [`to`](crate::KStream::to).
    pub fn with_null_keys_in_place(mut self) -> Self {
        self.0.extra = Partitioner::ByKeyOrTask;
        self
    }
}

#[derive(Clone, Default)]
pub(super) struct Repartitioning {
    pub partitioner: Partitioner,
    pub partitions: Option<i32>,
    pub keeps_null_keys: bool,
}

options!(
    /// The options of an explicit repartitioning.
    Repartitioned,
    Repartitioning,
    "Names the repartition topic."
);

impl<K: Data, V: Data> Repartitioned<K, V> {
    /// Spreads records without a key over the partitions. By default they are dropped.
    pub fn with_null_keys(mut self) -> Self {
        self.0.extra.keeps_null_keys = true;
        self
    }

    /// Sets the partition count of the repartition topic.
    pub fn with_partitions(mut self, partitions: i32) -> Self {
        self.0.extra.partitions = Some(partitions);
        self
    }

    /// `choose` gets the topic, key, value and partition count. With `None`, the key decides.
    pub fn with_partitioner(
        mut self,
        choose: impl Fn(&str, Option<&K>, Option<&V>, i32) -> Option<i32> + Send + Sync + 'static,
    ) -> Self {
        self.0.extra.partitioner = partitioner(choose);
        self
    }
}

options!(
    /// The options of a grouping.
    Grouped,
    (),
    "Names the node that selects the key, and the repartition topic."
);

options!(
    /// The options of a stream-table join. The serdes are the stream's.
    Joined,
    Option<i64>,
    "Names the join, and its repartition topic and buffer."
);

impl<K: Data, V: Data> Joined<K, V> {
    /// Delays the stream, so that late changes of the table count. The table must be versioned,
    /// with a history at least this long.
    pub fn with_grace(mut self, grace: Duration) -> Self {
        self.0.extra = Some(millis(grace));
        self
    }
}

/// The options of a foreign-key join.
#[derive(Clone, Default)]
pub struct TableJoined {
    pub(super) name: Option<String>,
    /// With the type of its keys.
    pub(super) other_partitioner: Option<(TypeId, Partitioner)>,
}

impl TableJoined {
    /// Names the join's nodes, topics and subscription store.
    pub fn with_name(self, name: impl Into<String>) -> Self {
        Self { name: Some(name.into()), ..self }
    }

    /// Tells the join where the other table's keys are, if that is not where the default partitioner
    /// puts them. `choose` gets the topic, the foreign key and the partition count. The first table
    /// needs no partitioner, since a response returns to the partition that has asked for it.
    pub fn with_other_partitioner<K: Data>(
        self,
        choose: impl Fn(&str, &K, i32) -> Option<i32> + Send + Sync + 'static,
    ) -> Self {
        let partitioner = Partitioner::Custom(Arc::new(move |topic, record, count| {
            choose(topic, super::key(record)?, count)
        }));
        Self { other_partitioner: Some((TypeId::of::<K>(), partitioner)), ..self }
    }
}

/// The settings of a changelog, which exists by default.
#[derive(Clone)]
pub(super) struct Logging(pub Option<BTreeMap<String, String>>);

impl Default for Logging {
    fn default() -> Self {
        Self(Some(BTreeMap::new()))
    }
}

impl Logging {
    pub(super) fn set(&mut self, key: String, value: String) {
        self.0.get_or_insert_default().insert(key, value);
    }
}

/// Defines the methods for a [`Logging`] at the given field.
macro_rules! logging_methods {
    ($($field:tt).+) => {
        /// Keeps no changelog: the state is lost when a task moves or its disk fails.
        pub fn with_logging_disabled(mut self) -> Self {
            self.$($field).+ = Logging(None);
            self
        }

        /// Sets a topic config of the changelog.
        pub fn with_changelog_config(
            mut self,
            key: impl Into<String>,
            value: impl Into<String>,
        ) -> Self {
            self.$($field).+.set(key.into(), value.into());
            self
        }
    };
}

pub(super) use logging_methods;

#[derive(Clone, Default)]
pub(super) struct StreamJoining {
    pub store_name: Option<String>,
    pub in_memory: bool,
    pub logging: Logging,
}

/// The options of a stream-stream join.
#[derive(Clone)]
pub struct StreamJoined<K, V, V2> {
    pub(super) options: Options<StreamJoining>,
    pub(super) other_value: AnySerde,
    types: PhantomData<fn(K, V, V2)>,
}

impl<K: Data, V: Data, V2: Data> Default for StreamJoined<K, V, V2> {
    fn default() -> Self {
        let (options, other_value) = (Options::new::<K, V>(), AnySerde::unset::<V2>());
        Self { options, other_value, types: PhantomData }
    }
}

impl<K: Data, V: Data, V2: Data> StreamJoined<K, V, V2> {
    /// Creates options with serdes for the keys, the left values and the right values.
    pub fn with(key: impl Serde<K>, value: impl Serde<V>, other_value: impl Serde<V2>) -> Self {
        let joined = Self::default().with_key_serde(key).with_value_serde(value);
        joined.with_other_value_serde(other_value)
    }

    /// Names the join's nodes and repartition topics.
    pub fn with_name(mut self, name: impl Into<String>) -> Self {
        self.options.name = Some(name.into());
        self
    }

    /// Names the join's stores and changelogs.
    pub fn with_store_name(mut self, name: impl Into<String>) -> Self {
        self.options.extra.store_name = Some(name.into());
        self
    }

    /// Sets the serde of the keys.
    pub fn with_key_serde(mut self, serde: impl Serde<K>) -> Self {
        self.options.key = AnySerde::new(serde);
        self
    }

    /// Sets the serde of the left stream's values.
    pub fn with_value_serde(mut self, serde: impl Serde<V>) -> Self {
        self.options.value = AnySerde::new(serde);
        self
    }

    /// Sets the serde of the right stream's values.
    pub fn with_other_value_serde(mut self, serde: impl Serde<V2>) -> Self {
        self.other_value = AnySerde::new(serde);
        self
    }

    /// Keeps the stores in memory instead of on disk.
    pub fn in_memory(mut self) -> Self {
        self.options.extra.in_memory = true;
        self
    }

    logging_methods!(options.extra.logging);
}

#[derive(Clone)]
pub(super) struct Suppressing {
    pub name: Option<String>,
    pub limits: Limits,
    pub time_limit: i64,
    pub window_end: Option<fn(&Object) -> i64>,
    pub logging: Logging,
}

/// How long a table holds back its changes. The buffer is unbounded unless a limit is set.
#[derive(Clone)]
pub struct Suppressed<K>(pub(super) Suppressing, PhantomData<fn(K)>);

impl<K: Data> Suppressed<Windowed<K>> {
    /// Emits only the final result of each window, when stream time passes its end plus the grace
    /// period. A full buffer stops the task.
    pub fn until_window_closes() -> Self {
        let mut suppressed = Self::until_time_limit(Duration::ZERO).shut_down_when_full();
        suppressed.0.window_end = Some(|key| key.get::<Windowed<K>>().window.end);
        suppressed
    }
}

impl<K: Data> Suppressed<K> {
    /// Emits a key's last change once `limit` of stream time has passed since its first. A full
    /// buffer emits its oldest changes early.
    pub fn until_time_limit(limit: Duration) -> Self {
        let limits = Limits { max_records: usize::MAX, max_bytes: usize::MAX, emit_early: true };
        let (time_limit, logging) = (millis(limit), Logging::default());
        Self(Suppressing { name: None, limits, time_limit, window_end: None, logging }, PhantomData)
    }

    /// Names the node, and the store as `NAME-store`.
    pub fn with_name(mut self, name: impl Into<String>) -> Self {
        self.0.name = Some(name.into());
        self
    }

    /// Limits the number of keys in each task's buffer.
    pub fn with_max_records(mut self, records: usize) -> Self {
        self.0.limits.max_records = records;
        self
    }

    /// Limits the size of each task's buffer.
    pub fn with_max_bytes(mut self, bytes: usize) -> Self {
        self.0.limits.max_bytes = bytes;
        self
    }

    /// Makes a full buffer stop the task.
    pub fn shut_down_when_full(mut self) -> Self {
        self.0.limits.emit_early = false;
        self
    }

    logging_methods!(0.logging);
}
