//! Runs a materialized view as a topology: a processor and a store for each stage of its plan, and
//! a repartition topic between two stages.

mod comparison;
mod ledger;
mod source;
mod stage;
mod store;

use std::sync::Arc;

use bytes::Bytes;
use sql_dataflow::{Failing, Plan};
use sql_scalar::{Datum, Env, Type};
use sql_types::Value;
use streams_core::serdes::BytesSerde;
use streams_core::{
    KStream, Produced, Repartitioned, StateStore, StoreBuilder, StreamsBuilder, Topology,
};

pub use self::comparison::Comparison;
pub use self::ledger::{Ledger, ReadPosition};
use self::stage::Stage;
pub use self::stage::{BEHIND_ENTRY, DUE_ENTRY, EPOCH_ENTRIES, STALLED_ENTRY, ViewStopped};
use self::store::Entries;
use super::{Hooks, Key, Row};
use crate::error::{Error, Result};
use crate::table::Encoder;
use crate::{IndexLookup, RunError, Source};

/// The store of the last stage.
const LAST_STORE: &str = "View";

#[derive(Clone)]
pub(crate) struct Dataflow {
    pub(crate) plan: Arc<Plan>,
    /// As the inputs of the plan.
    pub(crate) sources: Vec<Arc<Source>>,
    pub(crate) sink: Arc<Source>,
    pub(crate) encoder: Encoder,
    pub(crate) env: Env,
    /// The enums on whose order its result depends.
    pub(crate) ordered_enums: Vec<Type>,
    /// See [`crate::PersistentQuery::new_feature`].
    pub(crate) new_feature: Option<&'static str>,
    /// Set exactly if the plan skips failing rows.
    pub(crate) dead_letter_topic: Option<String>,
}

impl Dataflow {
    pub(crate) fn topology(&self, hooks: &Hooks) -> Result<Topology> {
        let (builder, view) = (StreamsBuilder::new(), Arc::new(self.clone()));
        let stage = |number: usize| {
            let name = self.stage_store(number);
            builder.add_state_store(
                StoreBuilder::<Bytes, Bytes>::key_value(&name).with_serdes(BytesSerde, BytesSerde),
            );
            let (view, hooks) = (Arc::clone(&view), hooks.clone());
            (name.clone(), move || Stage::new(Arc::clone(&view), number, name.clone(), &hooks))
        };
        let (sources, (name, first)) = (source::streams(&builder, self, hooks)?, stage(0));
        let mut stream = builder.add_processor(&name, first, &Vec::from_iter(&sources), &[&name]);
        stream = self.without_dead_letters(stream);
        for number in 1..=self.plan.depth() {
            let exchange = Repartitioned::<Vec<u8>, Vec<u8>>::with(BytesSerde, BytesSerde)
                .with_name(format!("Exchange-{number}"))
                .with_partitions(self.plan.result_tasks().unwrap_or(1) as i32)
                .with_partitioner(|_, key, _, _| Some(i32::from_be_bytes(*key?.first_chunk()?)));
            let (name, next) = stage(number);
            stream = builder.add_processor(&name, next, &[&stream.repartition(exchange)], &[&name]);
            stream = self.without_dead_letters(stream);
        }
        let mut sink = Produced::with(BytesSerde, BytesSerde).with_name("Sink");
        if self.plan.depth() == 0 {
            sink = sink.with_null_keys_in_place();
        }
        if hooks.is_muted {
            stream = stream.filter(|_, _| false);
        }
        stream.to(&self.sink.topic, sink);
        builder.build().map_err(|error| Error::Rejected(format!("Invalid topology: {error}")))
    }

    /// Sends the records of a stage that have only headers to the dead letter topic.
    fn without_dead_letters(&self, stream: KStream<Vec<u8>, Vec<u8>>) -> KStream<Vec<u8>, Vec<u8>> {
        let Some(topic) = &self.dead_letter_topic else { return stream };
        let letters = stream.filter(|key, value| key.is_none() && value.is_none());
        letters.to(topic, Produced::with(BytesSerde, BytesSerde));
        stream.filter(|key, value| key.is_some() || value.is_some())
    }

    pub(crate) fn stage_store(&self, number: usize) -> String {
        if number == self.plan.depth() { LAST_STORE.to_owned() } else { format!("Stage-{number}") }
    }

    /// Returns the store that has the view's rows. An append-only view has them only in its topic.
    pub(crate) fn store(&self) -> Option<&str> {
        self.plan.is_keyed().then_some(LAST_STORE)
    }

    /// Returns the fields of [`Failing`] for a store of the last stage.
    pub(crate) fn failing(&self, store: &mut StateStore) -> Result<Row, RunError> {
        let failing = Entries::read(store, |entries| Failing::read(&self.plan, entries))?;
        Ok(vec![Value::Bigint(failing.rows), Value::Boolean(failing.is_behind)])
    }

    /// Returns the SQLSTATE and the message of one failing row in a store of any stage.
    pub(crate) fn first_failure(store: &mut StateStore) -> Result<Option<Row>, RunError> {
        Ok(Entries::read(store, sql_dataflow::first_failure)?.map(Vec::from))
    }

    pub(crate) fn epoch_of(store: &mut StateStore) -> Result<Option<i64>, RunError> {
        Entries::read(store, sql_dataflow::epoch_of)
    }

    pub(crate) fn look_up(
        &self,
        store: &mut StateStore,
        key: &[Value],
    ) -> Result<Option<Row>, RunError> {
        Entries::read(store, |entries| sql_dataflow::look_up(&self.plan, entries, key))
    }

    /// Returns `None` if the store has to be scanned.
    pub(crate) fn look_up_index(
        &self,
        store: &mut StateStore,
        index: &IndexLookup,
    ) -> Result<Option<Vec<Row>>, RunError> {
        Entries::read(store, |entries| {
            sql_dataflow::look_up_index(entries, &index.columns, &index.ranges)
        })
    }

    /// Returns the positions and types of the columns of an index.
    fn index_columns(&self, names: &[String]) -> Option<Vec<(usize, sql_scalar::Type)>> {
        let shape = self.sink.shape.as_ref()?;
        Some(
            shape
                .positions(names)?
                .into_iter()
                .map(|at| (at, shape.columns[at].ty.clone()))
                .collect(),
        )
    }

    /// Appends a chunk of rows. `from` is `None` before the first chunk, and after the last.
    pub(crate) fn scan(
        &self,
        store: &mut StateStore,
        from: &mut Option<Key>,
        out: &mut Vec<Row>,
    ) -> Result<(), RunError> {
        let start = from.as_ref().and_then(|key| key.values.first()).map_or(&[][..], Datum::bytes);
        let next = Entries::read(store, |entries| sql_dataflow::scan(entries, start, out))?;
        *from = Key::of(next.map(|bytes| Value::Bytes(bytes.into())).into_iter());
        Ok(())
    }
}
