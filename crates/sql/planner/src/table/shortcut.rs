//! The queries of an append-only relation that need not read all records which meet their conditions.

use sql_algebra::{AggregateCall, Query, Ranking, Rel, Scan, SortKey};
use sql_format::standard::{Convention, Form};
use sql_format::{Error as ReadError, FormatKind, SchemaId, Schemas};
use sql_scalar::{AggregateClass, Env, Scalar, Value, Volatility};

use super::Shape;
use super::filter::{is_only_bounds, place_value};
use super::shape::Place;

/// A query that keeps more rows reads them all.
const TOP_ROWS_MAX: u64 = 100_000;
/// The magic byte and the schema ID.
const FRAME_BYTES: usize = 5;

#[derive(Clone)]
pub enum Shortcut {
    Count(Counting),
    Top(Top),
}

/// The query only counts the rows within its [bounds](super::RecordFilter::bounds), perhaps by partition.
#[derive(Clone)]
pub struct Counting {
    /// How many bytes of a value tell whether it is a row.
    pub prefix_bytes: usize,
    /// Those of the scan's columns.
    places: Vec<Place>,
}

/// The query needs only the first rows in the order of their timestamps or offsets, and their ties.
#[derive(Clone)]
pub struct Top {
    pub key: TopKey,
    pub is_descending: bool,
    /// Whether the records without a valid timestamp come first. Then the order is descending.
    pub untimed_first: bool,
    pub count: usize,
    /// The position of the key among the scan's columns, and its units in a millisecond or an offset.
    slot: usize,
    scale: i64,
    predicate: Option<Scalar>,
    env: Env,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TopKey {
    Timestamp,
    Offset,
}

/// A scan under at most one filter and any projections.
struct Chain<'a> {
    scan: &'a Scan,
    predicate: Option<&'a Scalar>,
    /// For each column of the result, its position among the scan's if it is one of those.
    columns: Vec<Option<usize>>,
}

impl<'a> Chain<'a> {
    fn of(rel: &'a Rel, id: u64) -> Option<Self> {
        match rel {
            Rel::Scan(scan) if scan.relation.id == id && !scan.versions => {
                let columns = (0..scan.columns.len()).map(Some).collect();
                Some(Chain { scan, predicate: None, columns })
            }
            Rel::Filter { input, predicate }
                if matches!(**input, Rel::Scan(_))
                    && predicate.volatility() <= Volatility::Zoned =>
            {
                Some(Chain { predicate: Some(predicate), ..Self::of(input, id)? })
            }
            Rel::Project { input, columns } => {
                let below = Self::of(input, id)?;
                let columns = columns.iter().map(|it| below.slot(it)).collect();
                Some(Chain { columns, ..below })
            }
            _ => None,
        }
    }

    fn slot(&self, value: &Scalar) -> Option<usize> {
        *self.columns.get(value.as_column()?)?
    }

    fn place(&self, slot: usize, shape: &Shape) -> Place {
        shape.columns[self.scan.columns[slot]].place
    }
}

impl Shortcut {
    /// For the relation `id` of an optimized query that runs once.
    pub(crate) fn new(query: &Query, id: u64, shape: &Shape, env: &Env) -> Option<Self> {
        let scans = query.rel.scans().iter().filter(|it| it.relation.id == id).count();
        if scans != 1 || !shape.is_append_only() || shape.is_captured() {
            return None;
        }
        let top = |rel: &Rel, key: &SortKey, offset: u64, limit: Option<u64>| {
            Top::new(&Chain::of(rel, id)?, key, offset.checked_add(limit?)?, shape, env)
                .map(Self::Top)
        };
        let of_operator = |rel: &Rel| match rel {
            Rel::TopN { input, top: it }
                if it.partition.is_empty() && it.ranking != Ranking::DenseRank =>
            {
                top(input, it.order.first()?, it.offset, it.limit)
            }
            Rel::Aggregate { input, group, calls } => match (&group[..], &calls[..]) {
                ([], [call]) if call.function.name() != "count" => {
                    top(input, &extreme(call)?, 0, Some(1))
                }
                _ => Counting::new(&Chain::of(input, id)?, group, calls, shape).map(Self::Count),
            },
            _ => None,
        };
        let of_query = || top(&query.rel, query.order.first()?, query.offset, query.limit);
        query.rel.operators().find_map(of_operator).or_else(of_query)
    }
}

/// Returns the order in which the result of `min` or `max` comes first.
fn extreme(call: &AggregateCall) -> Option<SortKey> {
    let descending = match call.function.class() {
        AggregateClass::Min => false,
        AggregateClass::Max => true,
        _ => return None,
    };
    let [value] = &call.args[..] else { return None };
    call.filter.is_none().then(|| SortKey { value: value.clone(), descending, nulls_first: false })
}

impl Counting {
    fn new(
        chain: &Chain<'_>,
        group: &[Scalar],
        calls: &[AggregateCall],
        shape: &Shape,
    ) -> Option<Self> {
        let counts_rows = |call: &AggregateCall| {
            call.function.name() == "count"
                && !call.distinct
                && call.filter.is_none()
                && call.order.is_empty()
                && call.args.iter().all(|it| it.as_constant().is_some())
        };
        let is_partition = |value: &Scalar| {
            chain.slot(value).is_some_and(|slot| chain.place(slot, shape) == Place::Partition)
        };
        let slots = 0..chain.scan.columns.len();
        let places = Vec::from_iter(slots.map(|slot| chain.place(slot, shape)));
        let fits = calls.iter().all(counts_rows)
            && group.iter().all(is_partition)
            && chain.columns.iter().all(Option::is_some)
            && chain.predicate.is_none_or(|it| is_only_bounds(it, chain.scan, shape))
            && places.iter().all(|it| !matches!(it, Place::Value | Place::Key | Place::Header));
        let [_, codec] = shape.codecs.filter(|_| fits && shape.unframed.is_none())?;
        let prefix_bytes = match (codec.convention, codec.form, codec.kind) {
            (Convention::Connect | Convention::Debezium, ..) => return None,
            (_, Form::Text | Form::Binary, _) => 0,
            (_, Form::Record, FormatKind::Json) => 1,
            (_, Form::Record, FormatKind::Avro | FormatKind::Protobuf) => FRAME_BYTES,
            (_, Form::Record, FormatKind::JsonSr) => FRAME_BYTES + 1,
            _ => return None,
        };
        Some(Self { prefix_bytes, places })
    }

    /// Whether [`Self::are_rows`] may wait for Schema Registry.
    pub fn needs_schemas(&self) -> bool {
        self.prefix_bytes == FRAME_BYTES
    }

    /// Whether each value that begins with these bytes is an object or a record, and so one row. JSON's
    /// `null` is none, and neither is that of an Avro union.
    ///
    /// # Errors
    /// Schema Registry is unavailable.
    pub fn are_rows(&self, prefix: &[u8], schemas: &dyn Schemas) -> Result<bool, ReadError> {
        Ok(match *prefix {
            _ if prefix.len() != self.prefix_bytes => false,
            [] | [b'{'] | [0, _, _, _, _, b'{'] => true,
            [0, a, b, c, d] => {
                match schemas.by_id(SchemaId::Id(i32::from_be_bytes([a, b, c, d]))) {
                    Ok(found) if found.schema_type == "AVRO" => {
                        found.schema.trim_start().starts_with('{')
                    }
                    Ok(found) => found.schema_type == "PROTOBUF",
                    Err(ReadError::Invalid(_)) => false,
                    Err(error) => return Err(error),
                }
            }
            _ => false,
        })
    }

    /// Returns the scan's row of a record.
    pub fn row(&self, partition: i32, offset: i64, timestamp: i64) -> Vec<Value> {
        self.places.iter().map(|it| place_value(*it, partition, offset, timestamp)).collect()
    }
}

impl Top {
    fn new(chain: &Chain<'_>, by: &SortKey, count: u64, shape: &Shape, env: &Env) -> Option<Self> {
        let slot = chain.slot(&by.value).filter(|_| (1..=TOP_ROWS_MAX).contains(&count))?;
        let place = chain.place(slot, shape);
        let untimed_first = place == Place::Timestamp && by.nulls_first;
        let (key, scale) = match place {
            // The records with a NULL would be at both ends.
            Place::Timestamp if untimed_first && !by.descending => return None,
            Place::Timestamp => (TopKey::Timestamp, 1_000),
            Place::TimestampMillis => (TopKey::Timestamp, 1),
            Place::Offset => (TopKey::Offset, 1),
            _ => return None,
        };
        Some(Self {
            key,
            is_descending: by.descending,
            untimed_first,
            count: count as usize,
            slot,
            scale,
            predicate: chain.predicate.cloned(),
            env: env.clone(),
        })
    }

    /// Returns the milliseconds or the offset of a row of the scan, if that passes the query's filter.
    /// A NULL counts only if it comes first, and then as the latest valid timestamp.
    pub fn key_of(&self, row: &[Value]) -> Option<i64> {
        let key = match row.get(self.slot)? {
            Value::Bigint(key) => key / self.scale,
            _ if self.untimed_first => i64::MAX / self.scale,
            _ => return None,
        };
        let passes = |it: &Scalar| matches!(it.test(row, &self.env), Ok(true));
        self.predicate.as_ref().is_none_or(passes).then_some(key)
    }
}
