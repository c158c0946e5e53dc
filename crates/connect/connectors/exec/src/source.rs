//! A program that brings records.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use connector::{
    Connector, Data, Description, Error, Header, JsonObject, Record, Report, SettingError,
    Settings, Source, SourceOffsets, SourceRecord, SourceTask,
};
use convert::JsonCodec;
use env::Instant;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;

use crate::description::Program;
use crate::supervised::{Supervised, beginning};

/// A program that wants to hear which offsets are safe may lag by so many bytes.
const UNREAD_BYTES_MAX: usize = 1 << 20;

pub(crate) struct ProgramSource(pub(crate) Arc<Program>);

#[async_trait]
impl Connector for ProgramSource {
    fn description(&self) -> &Description {
        &self.0.description
    }

    /// A program shares nothing out, so there is one.
    fn tasks(&self, settings: &Settings, _: usize) -> Result<Vec<Settings>, SettingError> {
        Ok(vec![settings.clone()])
    }

    async fn test(&self, settings: &Settings) -> Report {
        self.0.test(settings).await
    }
}

#[async_trait]
impl Source for ProgramSource {
    async fn start(
        &self,
        settings: Settings,
        offsets: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        let known = offsets
            .iter()
            .map(|(partition, offset)| (Arc::new(partition.clone()), Arc::new(offset.clone())));
        Ok(Box::new(Task {
            supervised: Supervised::new(&self.0, &settings)?,
            json: JsonCodec::new(self.0.has_schemas),
            program: Arc::clone(&self.0),
            offsets: known.collect(),
            topic: "".into(),
            again: None,
        }))
    }
}

struct Task {
    program: Arc<Program>,
    supervised: Supervised,
    json: JsonCodec,
    /// Where the program goes on if it is started again, by source partition.
    offsets: Vec<(Arc<JsonObject>, Arc<JsonObject>)>,
    /// The last record's topic, which most often is the next one's, too.
    topic: Arc<str>,
    /// When a program that had no more to give is started again.
    again: Option<Instant>,
}

/// What a program writes for a record.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Line<'a> {
    topic: std::borrow::Cow<'a, str>,
    #[serde(borrow, default)]
    key: Option<&'a RawValue>,
    #[serde(borrow, default)]
    value: Option<&'a RawValue>,
    #[serde(borrow, default)]
    headers: Vec<(String, &'a RawValue)>,
    timestamp: Option<i64>,
    #[serde(default)]
    partition: JsonObject,
    /// Without one, the task goes on after the last record that had one.
    offset: Option<JsonObject>,
}

impl Task {
    fn records(&mut self, lines: &Bytes) -> Result<Vec<SourceRecord>, Error> {
        let mut records = Vec::with_capacity(lines.len() / 128 + 1);
        for line in lines.split(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty())
        {
            match self.record(lines, line) {
                Ok(record) => records.push(record),
                Err(error) => {
                    let line = beginning(line);
                    let text = format!("wrote a line that is not a valid record: {error}: {line}");
                    return Err(self.supervised.fault(&text));
                }
            }
        }
        Ok(records)
    }

    fn record(&mut self, lines: &Bytes, line: &[u8]) -> Result<SourceRecord, String> {
        let Line { topic, key, value, headers, timestamp, partition, offset } =
            serde_json::from_slice(line).map_err(|error| error.to_string())?;
        let mut read = |json: Option<&RawValue>| match json.map(RawValue::get) {
            None | Some("null") => Ok(Data::NULL),
            Some(json) => self.json.read(&lines.slice_ref(json.as_bytes())),
        };
        let (key, value) = (read(key)?, read(value)?);
        let headers = headers
            .into_iter()
            .map(|(name, json)| Ok(Header { name: name.into(), data: read(Some(json))? }))
            .collect::<Result<_, String>>()?;
        if *self.topic != *topic {
            self.topic = topic.into();
        }
        let (source_partition, source_offset) = self.place(partition, offset);
        let topic = Arc::clone(&self.topic);
        let record = Record { topic, partition: None, key, value, headers, timestamp };
        Ok(SourceRecord {
            record,
            source_partition,
            source_offset,
            happened_at: timestamp,
            rows: Vec::new(),
        })
    }

    fn place(
        &mut self,
        partition: JsonObject,
        offset: Option<JsonObject>,
    ) -> (Arc<JsonObject>, Arc<JsonObject>) {
        let at = self.offsets.iter().position(|(known, _)| **known == partition);
        let at = at.unwrap_or_else(|| {
            self.offsets.push((Arc::new(partition), Arc::default()));
            self.offsets.len() - 1
        });
        let place = &mut self.offsets[at];
        if let Some(offset) = offset {
            place.1 = Arc::new(offset);
        }
        place.clone()
    }
}

#[async_trait]
impl SourceTask for Task {
    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        loop {
            if let Some(again) = self.again {
                self.program.env.sleep_until(again).await;
                self.again = None;
            }
            let offsets = &self.offsets;
            let process = self.supervised.running(|| {
                let offsets = offsets.iter().filter(|(_, offset)| !offset.is_empty());
                let offsets = offsets.map(
                    |(partition, offset)| json!({"partition": **partition, "offset": **offset}),
                );
                json!({"offsets": offsets.collect::<Vec<_>>()})
            })?;
            match process.lines().await {
                Ok(Some(lines)) => {
                    let records = self.records(&lines)?;
                    self.supervised.works();
                    return Ok(records);
                }
                Ok(None) => match self.supervised.ended().await {
                    Some(error) => return Err(error),
                    None => {
                        self.supervised.works();
                        self.again = Some(self.program.env.now() + self.program.every);
                    }
                },
                Err(reason) => return Err(self.supervised.fault(&reason)),
            }
        }
    }

    async fn committed(&mut self, offsets: &SourceOffsets) -> Result<(), Error> {
        if !self.program.listens || !self.supervised.is_running() {
            return Ok(());
        }
        let offsets = offsets.iter();
        let offsets =
            offsets.map(|(partition, offset)| json!({"partition": partition, "offset": offset}));
        let message = json!({"do": "committed", "offsets": offsets.collect::<Vec<_>>()});
        let process = self.supervised.running(|| json!({}))?;
        process.tell(&message);
        if process.unread() > UNREAD_BYTES_MAX {
            return Err(self
                .supervised
                .fault("does not read the committed offsets from its stdin"));
        }
        Ok(())
    }

    async fn stop(&mut self) {
        self.supervised.stop().await;
    }
}
