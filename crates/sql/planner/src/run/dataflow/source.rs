//! Decodes the records of a view's inputs.

use sql_dataflow::{Unreadable, Upsert};
use sql_format::Error as ReadError;
use sql_format::standard::{is_not_loaded, is_schema_change};
use sql_types::Value;
use streams_core::{
    Consumed, Error, ErrorKind, KStream, OffsetReset, RawRecord, RecordMetadata, StreamsBuilder,
};

use super::Dataflow;
use crate::error::Result;
use crate::run::{Hooks, Log};
use crate::table::{Decoded, Decoder, LabelCheck, RecordRef, Shape};

const REMEDY: &str = "the view has stopped at its last true result. Run CREATE OR REPLACE \
    MATERIALIZED VIEW, which keeps its sinks and the views above it";
/// A declared table does not infer its columns again.
const DECLARED_REMEDY: &str = "the view has stopped at its last true result. Run CREATE OR REPLACE \
    MATERIALIZED VIEW without that column, or with the topic in place of its declared table";
/// An append-only view cannot be replaced.
const APPEND_ONLY_REMEDY: &str = "the view has stopped at its last true result. Create a view with \
    another name, move the readers to it, and drop this one";

#[derive(Clone)]
pub(super) struct Arrival {
    pub(super) input: usize,
    pub(super) record: Upsert,
    pub(super) flaw: Option<Box<Flaw>>,
}

/// Why a record is not a whole row.
#[derive(Clone)]
pub(super) struct Flaw {
    pub(super) what: Unreadable,
    pub(super) message: String,
    /// False if the operators can apply it, or if a later record has the rest of its row.
    pub(super) is_bad: bool,
}

pub(super) fn streams(
    builder: &StreamsBuilder,
    view: &Dataflow,
    hooks: &Hooks,
) -> Result<Vec<KStream<(), Arrival>>> {
    let consumed = |input: usize| {
        Consumed::<(), Arrival>::default()
            .with_name(format!("Source-{input}"))
            .with_offset_reset(OffsetReset::Earliest)
    };
    let mut streams = Vec::new();
    for (input, (source, read)) in view.sources.iter().zip(view.plan.inputs()).enumerate() {
        let decoder = Decoder::new(source, &read.columns, &hooks.schemas)?;
        let (log, has_versions) = (Log::new(hooks), read.has_versions);
        let labels = LabelCheck::new(source, &read.columns, &view.ordered_enums);
        let shape = Shape::of(source);
        let is_inferred = shape.is_inferred() || source.read_only && !shape.is_captured();
        let replace = if is_inferred { REMEDY } else { DECLARED_REMEDY };
        let remedy = if view.plan.is_keyed() { replace } else { APPEND_ONLY_REMEDY };
        let skips = view.plan.skips_failures() || hooks.skips_unreadable;
        let options = consumed(input).with_decoder(move |raw, at| {
            let arrival = decode(&decoder, input, has_versions, raw, at, remedy)?;
            if let Some(flaw) = arrival.as_ref().and_then(|it| it.flaw.as_ref())
                && flaw.is_bad
                && skips
            {
                let bytes = raw.value.as_deref().or(raw.key.as_deref()).unwrap_or_default();
                log.deserialization(&flaw.message, &at.topic, raw.value.is_none(), bytes);
            }
            if let Some(row) = arrival.as_ref().and_then(|it| it.record.row.as_ref())
                && let Some(column) = labels.unknown(row)
                && !labels.is_history(raw.timestamp)
            {
                let text = format!("the enum of column \"{column}\" has a new label, and the view depends on their order; {REMEDY}");
                return Err(Error::new(ErrorKind::Store, text));
            }
            Ok(arrival)
        });
        streams.push(builder.stream(&source.topic, options));
    }
    if streams.is_empty() {
        // A topology needs a source, so a view of constants reads its own topic and ignores it.
        streams.push(builder.stream(&view.sink.topic, consumed(0).with_decoder(|_, _| Ok(None))));
    }
    Ok(streams)
}

fn decode(
    decoder: &Decoder,
    input: usize,
    has_versions: bool,
    raw: &RawRecord,
    at: &RecordMetadata,
    remedy: &str,
) -> Result<Option<Arrival>, Error> {
    let headers: Vec<_> =
        raw.headers.iter().map(|it| (it.key.as_str(), it.value.as_deref())).collect();
    let (key, value, partition, offset) =
        (raw.key.as_deref(), raw.value.as_deref(), at.partition, at.offset);
    let record =
        RecordRef { key, value, timestamp: raw.timestamp, partition, offset, headers: &headers };
    let decoded = decoder.decode(&record);
    let is_suspect = match &decoded {
        Ok(decoded) => decoded.as_ref().is_some_and(|it| it.key.iter().any(Value::is_null)),
        Err(error) => sql_format::is_unread_member(error),
    };
    if is_suspect && decoder.has_new_key(&record) {
        // The plan and the state depend on the key. No handler skips this kind of error.
        let text = "the table's primary key has changed; drop the view and create it again";
        return Err(Error::new(ErrorKind::Store, text));
    }
    let (key, row, flaw) = match decoded {
        Ok(None) => return Ok(None),
        Ok(Some(Decoded { key, row })) => (key, row, None),
        Err(error @ ReadError::Unavailable(_)) => return Err(Error::unavailable(error)),
        Err(error) if is_schema_change(&error) => {
            return Err(Error::new(ErrorKind::Store, format!("{error}; {remedy}")));
        }
        Err(error) => {
            let what = decoder.identify(&record).map_err(Error::unavailable)?;
            let is_bad = !is_not_loaded(&error) && (has_versions || !what.is_change());
            let flaw = Flaw { what, message: error.to_string(), is_bad };
            (Vec::new(), None, Some(Box::new(flaw)))
        }
    };
    Ok(Some(Arrival {
        input,
        record: Upsert { key, row, time_ms: raw.timestamp, partition, offset },
        flaw,
    }))
}
