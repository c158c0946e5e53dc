//! Writes a query's keys and rows to its sink.

use std::sync::Arc;

use streams_core::{
    BoxError, Error, ErrorKind, FixedKeyContext, FixedKeyProcessor, KStream, Produced, Serde,
};

use super::key::Suffix;
use super::{Hooks, Key, KeyRef, Log, Row, SinkRules, TimestampReader, merged};
use crate::analyze::Route;
use crate::error::Result;
use crate::format::{Encoding, Writer};
use crate::planner::Context;
use crate::schemas::WriterSchema;
use crate::{Registration, Source};

#[derive(Clone)]
pub(crate) struct Sink {
    pub(crate) source: Arc<Source>,
    key: WriterSchema,
    value: WriterSchema,
    timestamp: Option<TimestampReader>,
}

impl Sink {
    /// `choose` picks the schema that keys or values are written with.
    pub(crate) fn new(
        context: &Context<'_>,
        source: Arc<Source>,
        choose: fn(
            &Context<'_>,
            &Encoding,
            &Source,
            &mut Vec<Registration>,
        ) -> Result<WriterSchema>,
        register: &mut Vec<Registration>,
    ) -> Result<Self> {
        Ok(Sink {
            key: choose(context, &source.key, &source, register)?,
            value: choose(context, &source.value, &source, register)?,
            timestamp: TimestampReader::of(&source, &context.compiler)?,
            source,
        })
    }

    pub(crate) fn check_schema_ids(&self) -> Result<()> {
        self.key.check_id().and_then(|()| self.value.check_id())
    }

    pub(crate) fn schema_ids(&self) -> [Option<i32>; 2] {
        [&self.key, &self.value].map(|schema| Some(schema.get()?.id))
    }

    pub(super) fn attach(
        &self,
        mut stream: KStream<Key, Row>,
        route: Route,
        hooks: &Hooks,
    ) -> Result<()> {
        let (source, log) = (&self.source, Log::new(hooks));
        if let Some(mut reader) = self.timestamp.clone() {
            reader.clock.clone_from(&hooks.clock);
            let stamp = Stamp { reader, key_count: source.key_count() };
            stream = stream.process_values(move || stamp.clone(), &[]);
        }
        let keys = Keys {
            writer: source.key.writer(self.key.get())?,
            suffix: Suffix(source.window),
            rules: hooks.rules.clone(),
            log: log.clone(),
        };
        let values = Values {
            writer: source.value.writer(self.value.get())?,
            rules: hooks.rules.clone(),
            log,
        };
        let topic = source.topic.as_str();
        match route {
            Route::Direct => stream.to(topic, Produced::with(keys, values).with_name("Sink")),
            Route::InPlace => stream.to(
                topic,
                Produced::with(keys, values).with_name("Sink").with_null_keys_in_place(),
            ),
            Route::Merged { partitions } => merged::write(&stream, topic, partitions, keys, values),
        }
        Ok(())
    }
}

/// Takes a record's timestamp from its TIMESTAMP column.
#[derive(Clone)]
struct Stamp {
    reader: TimestampReader,
    key_count: usize,
}

impl FixedKeyProcessor<Key, Row> for Stamp {
    type Value = Row;

    fn process(
        &mut self,
        key: Option<&Key>,
        row: Option<Row>,
        context: &mut FixedKeyContext<'_, Row>,
    ) -> Result<(), BoxError> {
        let timestamp = match (self.reader.column.checked_sub(self.key_count), &row) {
            (None, _) => self.reader.read(&KeyRef::of(key).column(self.reader.column)),
            (Some(index), Some(row)) => self.reader.read(&row[index]),
            (Some(_), None) => Ok(context.timestamp()),
        };
        context.set_timestamp(
            timestamp.map_err(|message| Error::new(ErrorKind::Processing, message))?,
        );
        Ok(context.forward(row)?)
    }
}

struct Keys {
    writer: Writer,
    suffix: Suffix,
    rules: Option<Arc<dyn SinkRules>>,
    log: Log,
}

impl Serde<Key> for Keys {
    fn serialize(&self, topic: &str, key: &Key, out: &mut Vec<u8>) -> Result<(), BoxError> {
        let start = out.len();
        let mut written = self.writer.write(&key.values, out);
        if let Some(rules) = &self.rules
            && written.is_ok()
        {
            written = rules.verify(Some(&out[start..]), None);
        }
        written.inspect_err(|error| self.log.serialization(error, topic, true, &key.values))?;
        self.suffix.write(key.window, out);
        Ok(())
    }

    fn deserialize(&self, topic: &str, _: &[u8]) -> Result<Key, BoxError> {
        Err(format!("the serde of sink topic {topic} only writes").into())
    }

    fn is_null(&self, key: &Key) -> bool {
        self.writer.is_null(&key.values)
    }

    fn partition_key<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        self.suffix.strip(bytes)
    }
}

struct Values {
    writer: Writer,
    rules: Option<Arc<dyn SinkRules>>,
    log: Log,
}

impl Values {
    fn write(&self, row: &Row, out: &mut Vec<u8>) -> Result<(), sql_format::Error> {
        let start = out.len();
        self.writer.write(row, out)?;
        if let Some(rules) = &self.rules
            && let Some(changed) = rules.apply(&out[start..])?
        {
            out.truncate(start);
            out.extend(changed);
        }
        Ok(())
    }
}

impl Serde<Row> for Values {
    fn serialize(&self, topic: &str, row: &Row, out: &mut Vec<u8>) -> Result<(), BoxError> {
        Ok(self
            .write(row, out)
            .inspect_err(|error| self.log.serialization(error, topic, false, row))?)
    }

    fn deserialize(&self, topic: &str, _: &[u8]) -> Result<Row, BoxError> {
        Err(format!("the serde of sink topic {topic} only writes").into())
    }

    fn is_null(&self, row: &Row) -> bool {
        self.writer.is_null(row)
    }
}
