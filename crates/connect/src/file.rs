//! Kafka Connect's connectors for text files: a topic from the lines of a file, and back.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use connector::{
    Connector, Data, Description, Error, Errors, Importance, JsonObject, Kind, Outcome, Plugin,
    Record, Report, Schema, Setting, SettingError, Settings, Sink, SinkRecord, SinkTask, Source,
    SourceOffsets, SourceRecord, SourceTask, Step, TopicPartition, Value,
};
use convert::java_text;
use env::{Env, File, OpenOptions};

/// The pause before a file is read again after its end.
const PAUSE: Duration = Duration::from_secs(1);
/// Bytes that are read at once.
const CHUNK: usize = 64 << 10;
/// A longer line is refused.
const LINE_BYTES_MAX: usize = 64 << 20;

const FILE: Setting = Setting::string("file", "The path of the file.")
    .not_empty()
    .importance(Importance::High)
    .display_name("File");
const TOPIC: Setting = Setting::string("topic", "The topic to write the lines to.")
    .not_empty()
    .importance(Importance::High)
    .display_name("Topic");
const BATCH_SIZE: Setting = Setting::int("batch.size", "Maximum number of lines per poll.")
    .default("2000")
    .between(1, 1_000_000)
    .importance(Importance::Low)
    .display_name("Batch size");

/// The connectors for files.
pub fn file_connectors(env: &Env) -> Vec<Plugin> {
    vec![
        Plugin::Source(Box::new(FileSource { env: env.clone() })),
        Plugin::Sink(Box::new(FileSink { env: env.clone() })),
    ]
}

struct FileSource {
    env: Env,
}

#[async_trait]
impl Connector for FileSource {
    fn description(&self) -> &Description {
        const DESCRIPTION: Description = Description {
            class: "org.apache.kafka.connect.file.FileStreamSourceConnector",
            aliases: &[],
            version: env!("CARGO_PKG_VERSION"),
            title: "Lines of a file",
            summary: "Writes each line of a text file to a topic, and follows the file.",
            example: &[
                ("connector.class", "FileStreamSource"),
                ("file", "/var/log/app.log"),
                ("topic", "app-log"),
            ],
            tested_with: "",
        };
        &DESCRIPTION
    }

    fn settings(&self) -> &'static [Setting] {
        &[FILE, TOPIC, BATCH_SIZE]
    }

    fn tasks(&self, settings: &Settings, _: usize) -> Result<Vec<Settings>, SettingError> {
        settings.required(&FILE)?;
        Ok(vec![settings.clone()])
    }

    async fn test(&self, settings: &Settings) -> Report {
        let mut report = Report::default();
        let path = match settings.required(&FILE) {
            Ok(path) => path,
            Err(error) => {
                report.bad("file", error.to_string());
                return report;
            }
        };
        match self.env.files().open(path, OpenOptions::read()).and_then(|file| file.len()) {
            Ok(length) => {
                report.good("file", format!("{path} has {length} bytes"));
                report.samples = self.samples(settings);
            }
            Err(error) => {
                let outcome = Outcome::Warning;
                let detail = format!("{path}: {error}; waiting for the file to be created");
                report.steps.push(Step { name: "file", outcome, detail });
            }
        }
        report
    }
}

#[async_trait]
impl Source for FileSource {
    async fn start(
        &self,
        settings: Settings,
        offsets: SourceOffsets,
    ) -> Result<Box<dyn SourceTask>, Error> {
        let mut task = self.task(&settings)?;
        let offset = offsets.get(&task.partition);
        task.position = offset.and_then(|offset| offset.get("position")?.as_u64()).unwrap_or(0);
        Ok(Box::new(task))
    }
}

/// Lines that a test shows.
const SAMPLES: usize = 3;

impl FileSource {
    /// A task that begins at the first line.
    fn task(&self, settings: &Settings) -> Result<FileSourceTask, Error> {
        let path = settings.required(&FILE)?.to_owned();
        let partition = JsonObject::from_iter([("filename".to_owned(), path.clone().into())]);
        Ok(FileSourceTask {
            env: self.env.clone(),
            path,
            topic: settings.required(&TOPIC)?.into(),
            batch_size: usize::try_from(settings.integer(&BATCH_SIZE)?).unwrap_or(1),
            schema: Arc::new(Schema::new(Kind::String)),
            partition: Arc::new(partition),
            file: None,
            position: 0,
            rest: Vec::new(),
        })
    }

    /// The first lines as records; none if the settings are not complete.
    fn samples(&self, settings: &Settings) -> Vec<Record> {
        let Ok(mut task) = self.task(settings) else { return Vec::new() };
        task.batch_size = SAMPLES;
        let lines = task.lines().unwrap_or_default();
        lines.into_iter().map(|line| line.record).collect()
    }
}

struct FileSourceTask {
    env: Env,
    path: String,
    topic: Arc<str>,
    batch_size: usize,
    schema: Arc<Schema>,
    partition: Arc<JsonObject>,
    file: Option<File>,
    /// Where the first line that was not returned begins.
    position: u64,
    /// What was read after it.
    rest: Vec<u8>,
}

#[async_trait]
impl SourceTask for FileSourceTask {
    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        loop {
            let lines = self.lines()?;
            if !lines.is_empty() {
                return Ok(lines);
            }
            self.env.sleep(PAUSE).await;
        }
    }
}

impl FileSourceTask {
    fn lines(&mut self) -> Result<Vec<SourceRecord>, Error> {
        let failed = |error: std::io::Error| Error::Failed(format!("{}: {error}", self.path));
        if self.file.is_none() {
            match self.env.files().open(&self.path, OpenOptions::read()) {
                Ok(file) => self.file = Some(file),
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
                Err(error) => return Err(failed(error)),
            }
        }
        let Some(file) = &self.file else { return Ok(Vec::new()) };
        let mut records = Vec::new();
        let mut chunk = vec![0; CHUNK];
        loop {
            let mut begin = 0;
            while records.len() < self.batch_size
                && let Some((length, end)) = line_end(&self.rest[begin..])
            {
                let line = String::from_utf8_lossy(&self.rest[begin..begin + length]);
                begin += end;
                let position = self.position + begin as u64;
                records.push(record(self, &line, position));
            }
            self.rest.drain(..begin);
            self.position += begin as u64;
            if records.len() == self.batch_size {
                return Ok(records);
            }
            if self.rest.len() > LINE_BYTES_MAX {
                let (path, position) = (&self.path, self.position);
                return Err(Error::Failed(format!(
                    "{path}: the line at byte {position} is longer than {LINE_BYTES_MAX} bytes"
                )));
            }
            let at = self.position + self.rest.len() as u64;
            let read = file.read_at(&mut chunk, at).map_err(failed)?;
            if read == 0 {
                return Ok(records);
            }
            self.rest.extend_from_slice(&chunk[..read]);
        }
    }
}

fn record(task: &FileSourceTask, line: &str, position: u64) -> SourceRecord {
    let now = task.env.clock().wall_ms();
    let offset = JsonObject::from_iter([("position".to_owned(), position.into())]);
    SourceRecord {
        record: Record {
            topic: Arc::clone(&task.topic),
            partition: None,
            key: Data::NULL,
            value: Data::new(Arc::clone(&task.schema), Value::text(line)),
            headers: Vec::new(),
            timestamp: Some(now),
        },
        source_partition: Arc::clone(&task.partition),
        source_offset: Arc::new(offset),
        happened_at: None,
    }
}

/// The length of the first line, without and with its end. A carriage return at the end of what was
/// read may belong to a line feed that follows.
fn line_end(bytes: &[u8]) -> Option<(usize, usize)> {
    let at = bytes.iter().position(|byte| matches!(byte, b'\n' | b'\r'))?;
    match (bytes[at], bytes.get(at + 1)) {
        (b'\n', _) => Some((at, at + 1)),
        (_, Some(b'\n')) => Some((at, at + 2)),
        (_, Some(_)) => Some((at, at + 1)),
        (_, None) => None,
    }
}

struct FileSink {
    env: Env,
}

#[async_trait]
impl Connector for FileSink {
    fn description(&self) -> &Description {
        const DESCRIPTION: Description = Description {
            class: "org.apache.kafka.connect.file.FileStreamSinkConnector",
            aliases: &[],
            version: env!("CARGO_PKG_VERSION"),
            title: "Records as lines of a file",
            summary: "Appends the value of each record to a text file.",
            example: &[
                ("connector.class", "FileStreamSink"),
                ("file", "/tmp/orders.txt"),
                ("topics", "orders"),
            ],
            tested_with: "",
        };
        &DESCRIPTION
    }

    fn settings(&self) -> &'static [Setting] {
        &[FILE]
    }

    /// One task, so that lines are never inside each other.
    fn tasks(&self, settings: &Settings, _: usize) -> Result<Vec<Settings>, SettingError> {
        settings.required(&FILE)?;
        Ok(vec![settings.clone()])
    }

    async fn test(&self, settings: &Settings) -> Report {
        let mut report = Report::default();
        let found = settings.required(&FILE).map_err(|error| error.to_string()).and_then(|path| {
            let folder =
                std::path::Path::new(path).parent().filter(|path| !path.as_os_str().is_empty());
            let folder = folder.unwrap_or_else(|| std::path::Path::new("."));
            match self.env.files().exists(folder) {
                Ok(true) => Ok(format!("{} exists", folder.display())),
                Ok(false) => Err(format!("directory {} does not exist", folder.display())),
                Err(error) => Err(format!("{}: {error}", folder.display())),
            }
        });
        match found {
            Ok(detail) => report.good("folder", detail),
            Err(detail) => report.bad("folder", detail),
        }
        report
    }
}

#[async_trait]
impl Sink for FileSink {
    async fn start(
        &self,
        settings: Settings,
        _: Arc<dyn Errors>,
    ) -> Result<Box<dyn SinkTask>, Error> {
        let path = settings.required(&FILE)?;
        let opened = self.env.files().open(path, OpenOptions::create());
        let opened = opened.and_then(|file| Ok((file.len()?, file)));
        let (end, file) = opened.map_err(|error| Error::Failed(format!("{path}: {error}")))?;
        Ok(Box::new(FileSinkTask { path: path.to_owned(), file, end }))
    }
}

struct FileSinkTask {
    path: String,
    file: File,
    end: u64,
}

#[async_trait]
impl SinkTask for FileSinkTask {
    async fn put(&mut self, records: &[SinkRecord]) -> Result<(), Error> {
        let mut lines = String::new();
        for record in records {
            lines.push_str(&java_text(&record.record.value));
            lines.push('\n');
        }
        // The end moves only when all of it is written, so a second try replaces half a line.
        let written = self.file.write_all_at(lines.as_bytes(), self.end);
        written.map_err(|error| Error::Retry(format!("{}: {error}", self.path)))?;
        self.end += lines.len() as u64;
        Ok(())
    }

    async fn flush(
        &mut self,
        read: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, i64>, Error> {
        let synced = self.file.sync_data();
        synced.map_err(|error| Error::Retry(format!("{}: {error}", self.path)))?;
        Ok(read.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_end_like_those_of_java() {
        assert_eq!(line_end(b"ab\ncd"), Some((2, 3)));
        assert_eq!(line_end(b"ab\r\ncd"), Some((2, 4)));
        assert_eq!(line_end(b"ab\rcd"), Some((2, 3)));
        assert_eq!(line_end(b"ab\r"), None);
        assert_eq!(line_end(b"ab"), None);
    }

    #[test]
    fn a_file_is_followed_and_goes_on_where_it_was() {
        let env = Env::sim(1);
        env.files().write_atomically("/f", b"one\ntwo\r\nthr").expect("it is written");
        let source = FileSource { env: env.clone() };
        let values = [("file", "/f"), ("topic", "t")].map(|(n, v)| (n.to_owned(), v.to_owned()));
        let settings = Settings::from(BTreeMap::from(values));
        let poll = |offsets| {
            let (env, source, settings) = (env.clone(), &source, settings.clone());
            env.block_on(async {
                let mut task = source.start(settings, offsets).await.expect("it starts");
                let records = task.poll().await.expect("there are lines");
                let last = records.last().expect("there is one");
                let offset = ((*last.source_partition).clone(), (*last.source_offset).clone());
                let lines = records.iter().map(|record| java_text(&record.record.value));
                (lines.collect::<Vec<_>>(), SourceOffsets::new(vec![offset]))
            })
        };
        let (lines, offsets) = poll(SourceOffsets::default());
        assert_eq!(lines, ["one", "two"]);
        env.files().write_atomically("/f", b"one\ntwo\r\nthree\n").expect("it is written");
        assert_eq!(poll(offsets).0, ["three"]);
    }
}
