//! A table as pull queries see it: the last store of its query, and the steps that follow it.

use bytes::Bytes;
use sql_format::FormatKind;
use sql_types::{SqlType, Value};
use streams_core::{Serde, StateStore, Timestamped, Window, Windowed};

use super::keys::Lookup;
use crate::logical::{KeyLayout, Node, Placement, Relation, WindowShape};
use crate::run::{Key, KeyRef, KeySerde, Log, Pipeline, Row};
use crate::{RunError, Source};

/// The entries that one call of [`View::scan`] reads.
const CHUNK: usize = 1_024;
/// The windows that are in memory at a time.
const WINDOW_BATCH: usize = 32;

pub(crate) struct View {
    pub(crate) store: String,
    shape: Shape,
    /// Turns a stored row into the sink's value columns.
    pipeline: Pipeline,
    /// For each value column of the sink, what its topic holds in place of a null. `None` for a SOURCE
    /// table, whose stored rows are complete.
    nulls: Option<Vec<Value>>,
    routing: Option<KeySerde>,
    /// The query chose the partition of each key. Otherwise producers did, with any partitioner.
    pub(super) is_repartitioned: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    KeyValue,
    /// A SOURCE table on windowed keys.
    WindowedKeys,
    Windows,
    Sessions,
}

/// Where a scan continues.
#[derive(Default)]
pub struct ScanPosition {
    pub(super) last: Option<Key>,
    pub(super) found: usize,
}

impl ScanPosition {
    /// Returns the position in a form that can be sent to another server.
    pub fn to_values(&self) -> Vec<Value> {
        let Some(Key { values, window }) = &self.last else { return Vec::new() };
        let bounds = window.map(|window| [window.start, window.end].map(Value::Bigint));
        let found = Value::Bigint(i64::try_from(self.found).unwrap_or(i64::MAX));
        [found]
            .into_iter()
            .chain(bounds.unwrap_or_default())
            .chain(values.iter().cloned())
            .collect()
    }

    /// The inverse of [`Self::to_values`].
    pub fn from_values(values: &[Value]) -> Option<Self> {
        let [Value::Bigint(found), start, end, key @ ..] = values else {
            return values.is_empty().then(Self::default);
        };
        let window = match (start, end) {
            (&Value::Bigint(start), &Value::Bigint(end)) => Some(Window { start, end }),
            _ => None,
        };
        let last = Some(Key { values: key.iter().cloned().collect(), window });
        Some(Self { last, found: usize::try_from(*found).ok()? })
    }
}

type Emit<'a> = &'a mut dyn FnMut(KeyRef<'_>, Result<Row, streams_core::Error>);

impl View {
    pub(crate) fn of(relation: &Relation, sink: Option<&Source>) -> Option<Self> {
        let (node, steps) = relation.node.last_steps();
        let plain = if relation.window.is_some() { Shape::WindowedKeys } else { Shape::KeyValue };
        let (store, shape) = match node {
            Node::Table { store, .. } => (store, plain),
            Node::Join(join) if node.is_table() => (&join.store, plain),
            Node::Aggregate(aggregation) => match aggregation.window.map(|window| window.shape) {
                None => (&aggregation.store, Shape::KeyValue),
                Some(WindowShape::Time { .. }) => (&aggregation.store, Shape::Windows),
                Some(WindowShape::Session { .. }) => (&aggregation.store, Shape::Sessions),
            },
            _ => return None,
        };
        // Producers may write one JSON or DELIMITED key in several ways, so only these bytes are certain.
        let routing = match &relation.placement {
            Placement::Hashed(KeyLayout { encoding, .. })
                if encoding.as_ref().is_none_or(|e| e.is_primitive()) =>
            {
                KeySerde::partitioning(&KeyLayout { encoding: encoding.clone(), window: None }).ok()
            }
            _ => None,
        };
        let pipeline = Pipeline::new(steps.to_vec(), Log::NONE);
        Some(View {
            store: store.name.clone(),
            shape,
            pipeline,
            nulls: sink.map(nulls),
            routing,
            is_repartitioned: is_repartitioned(node),
        })
    }

    pub(super) fn can_look_up(&self) -> bool {
        self.shape != Shape::WindowedKeys
    }

    pub(super) fn routing(&self, key: &Key) -> Option<Bytes> {
        let mut bytes = Vec::new();
        self.routing.as_ref()?.serialize("", key, &mut bytes).ok()?;
        Some(bytes.into())
    }

    pub(super) fn look_up(
        &self,
        store: &mut StateStore,
        lookup: &Lookup,
        emit: Emit<'_>,
    ) -> Result<(), RunError> {
        let Lookup { key, first_start, last_start } = lookup;
        match self.shape {
            Shape::KeyValue | Shape::WindowedKeys => {
                if let Some(found) = store.key_value::<Key, Row>()?.get_timestamped(key)? {
                    self.emit(key, None, found, emit);
                }
            }
            Shape::Windows => {
                for (window, found) in
                    store.window::<Key, Row>()?.fetch_timestamped(key, *first_start, *last_start)?
                {
                    self.emit(key, Some(window), found, emit);
                }
            }
            Shape::Sessions => {
                for (window, value) in
                    store.session::<Key, Row>()?.find_sessions(key, *first_start, *last_start)?
                {
                    self.emit(
                        key,
                        Some(window),
                        Timestamped { value, timestamp: window.end },
                        emit,
                    );
                }
            }
        }
        Ok(())
    }

    /// Returns true at the end of the store.
    pub(super) fn scan(
        &self,
        store: &mut StateStore,
        position: &mut ScanPosition,
        is_full: &dyn Fn() -> bool,
        emit: Emit<'_>,
    ) -> Result<bool, RunError> {
        match self.shape {
            Shape::KeyValue | Shape::WindowedKeys => {
                let (from, mut entries) = (position.last.take(), store.key_value::<Key, Row>()?);
                for (index, entry) in entries.range(from.as_ref(), None).timestamped().enumerate() {
                    let (key, found) = entry?;
                    if index == CHUNK || is_full() {
                        position.last = Some(key);
                        break;
                    }
                    self.emit(&key, key.window, found, emit);
                }
            }
            Shape::Windows | Shape::Sessions => {
                let windowed = |Key { values, window }| {
                    Some(Windowed { key: Key { values, window: None }, window: window? })
                };
                let mut next = position.last.take().and_then(windowed);
                let mut visit = |key: Windowed<Key>, mut found: Timestamped<Row>| {
                    if self.shape == Shape::Sessions {
                        found.timestamp = key.window.end;
                    }
                    self.emit(&key.key, Some(key.window), found, emit);
                };
                for _ in 0..CHUNK / WINDOW_BATCH {
                    next = store.scan_windows(next.as_ref(), WINDOW_BATCH, &mut visit)?;
                    if next.is_none() || is_full() {
                        break;
                    }
                }
                position.last = next.map(|next| Key { window: Some(next.window), ..next.key });
            }
        }
        Ok(position.last.is_none())
    }

    /// Emits a stored row in the layout of the table's rows.
    fn emit(&self, key: &Key, window: Option<Window>, found: Timestamped<Row>, emit: Emit<'_>) {
        let key = KeyRef { values: &key.values, window };
        let Some(nulls) = &self.nulls else { return emit(key, Ok(found.value)) };
        let values = match self.pipeline.evaluate(key, found.value) {
            Ok(Some(values)) => values,
            Ok(None) => return,
            Err(error) => return emit(key, Err(error)),
        };
        let mut row = Vec::with_capacity(5 + key.values.len() + values.len());
        row.extend([Value::Bigint(found.timestamp), Value::Null, Value::Null]);
        row.extend(key.bounds().into_iter().filter(|_| window.is_some()));
        row.extend_from_slice(key.values);
        row.extend(
            values
                .into_iter()
                .zip(nulls)
                .map(|(value, null)| if value.is_null() { null.clone() } else { value }),
        );
        emit(key, Ok(row));
    }
}

fn is_repartitioned(node: &Node) -> bool {
    match node {
        Node::Read(_) => false,
        Node::Repartition { .. } => true,
        Node::Aggregate(aggregation) if aggregation.input.is_table() => true,
        _ => node.inputs().into_iter().all(is_repartitioned),
    }
}

/// Protobuf has no null scalars, so a pull query shows the zeros that a push query reads.
fn nulls(sink: &Source) -> Vec<Value> {
    let format = &sink.value.format;
    let has_zeros = matches!(format.kind, FormatKind::Protobuf | FormatKind::ProtobufNosr)
        && format.nulls.is_none();
    let zero = |ty: &SqlType| match ty {
        _ if !has_zeros => Value::Null,
        SqlType::Boolean => Value::Boolean(false),
        SqlType::Integer => Value::Integer(0),
        SqlType::Bigint => Value::Bigint(0),
        SqlType::Double => Value::Double(0.0),
        SqlType::String => Value::string(""),
        SqlType::Bytes => Value::Bytes([].into()),
        SqlType::Array(_) => Value::Array([].into()),
        SqlType::Map(..) => Value::Map([].into()),
        _ => Value::Null,
    };
    sink.value.fields.iter().map(|field| zero(&field.ty)).collect()
}
