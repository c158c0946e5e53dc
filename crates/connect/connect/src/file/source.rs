//! Follows the lines of a text file, also when it is rotated.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use connector::{
    Connector, Data, Description, Error, Importance, JsonObject, Kind, Outcome, Record, Report,
    Schema, Setting, SettingError, Settings, Source, SourceOffsets, SourceRecord, SourceTask, Step,
    Value,
};
use env::{Env, File, OpenOptions};

use super::FILE;

/// A file is known by so many of its first bytes.
const HEAD_BYTES: usize = 1024;
/// The pause before a file is read again after its end.
const PAUSE: Duration = Duration::from_secs(1);
/// Bytes that are read at once.
const CHUNK: usize = 64 << 10;
/// A longer line is refused.
const LINE_BYTES_MAX: usize = 64 << 20;

const TOPIC: Setting = Setting::string("topic", "The topic to write the lines to.")
    .not_empty()
    .importance(Importance::High)
    .display_name("Topic");
const BATCH_SIZE: Setting = Setting::int("batch.size", "Maximum number of lines per poll.")
    .default("2000")
    .between(1, 1_000_000)
    .importance(Importance::Low)
    .display_name("Batch size");

pub(super) struct FileSource {
    pub(super) env: Env,
}

#[async_trait]
impl Connector for FileSource {
    fn description(&self) -> &Description {
        const DESCRIPTION: Description = Description {
            class: "org.apache.kafka.connect.file.FileStreamSourceConnector",
            title: "Lines of a file",
            summary: "Writes each line of a text file to a topic, and follows the file.",
            example: &[
                ("connector.class", "FileStreamSource"),
                ("file", "/var/log/app.log"),
                ("topic", "app-log"),
            ],
            settings: &[FILE, TOPIC, BATCH_SIZE],
            ..Description::DEFAULT
        };
        &DESCRIPTION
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
                report.steps.push(Step { name: "file", outcome, detail, cause: None });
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
        task.head = offset.and_then(|it| it.get(SourceOffsets::ORIGIN)?.as_u64()).unwrap_or(0);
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
            head: 0,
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
    /// The [`head`] of the file that `position` refers to.
    head: u64,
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
        self.follow().map_err(|error| {
            let reason = format!("{}: {error}", self.path);
            // A rotated file may get its owner a moment later.
            if self.file.is_some() && error.kind() != io::ErrorKind::InvalidData {
                Error::Retry(reason)
            } else {
                Error::Failed(reason)
            }
        })
    }

    /// Reads the open file to its end, and then the file that has its name now.
    fn follow(&mut self) -> io::Result<Vec<SourceRecord>> {
        if let Some(file) = &self.file {
            if !self.continues(file)? {
                self.start_again();
            }
            let records = self.read()?;
            if !records.is_empty() {
                return Ok(records);
            }
        }
        let file = match self.env.files().open(&self.path, OpenOptions::read()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            opened => opened?,
        };
        if !self.continues(&file)? {
            // After a rotation, the program may still write to the former file.
            if file.len()? == 0 {
                return Ok(Vec::new());
            }
            self.start_again();
        }
        self.file = Some(file);
        self.read()
    }

    fn start_again(&mut self) {
        let (path, unfinished) = (&self.path, std::mem::take(&mut self.rest).len());
        tracing::warn!("{path} was replaced or truncated; reading it from the start");
        if unfinished > 0 {
            tracing::warn!("{path}: {unfinished} bytes after the last record are dropped");
        }
        self.position = 0;
    }

    /// Tells whether a file begins like the one that was read, and is not shorter.
    fn continues(&self, file: &File) -> io::Result<bool> {
        let Some(last) = (self.position + self.rest.len() as u64).checked_sub(1) else {
            return Ok(true);
        };
        Ok(file.read_at(&mut [0], last)? == 1
            && head(file, (self.head >> 32) as usize)? == self.head)
    }

    fn read(&mut self) -> io::Result<Vec<SourceRecord>> {
        let Some(file) = &self.file else { return Ok(Vec::new()) };
        self.head = head(file, HEAD_BYTES)?;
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
                let position = self.position;
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    format!("the line at byte {position} is longer than {LINE_BYTES_MAX} bytes"),
                ));
            }
            let at = self.position + self.rest.len() as u64;
            let read = match file.read_at(&mut chunk, at) {
                // The position is already after these lines.
                Err(_) if !records.is_empty() => 0,
                read => read?,
            };
            if read == 0 {
                return Ok(records);
            }
            self.rest.extend_from_slice(&chunk[..read]);
        }
    }
}

/// Reads up to `length` bytes at the start. Returns their count above their 32-bit checksum; 0 for none.
fn head(file: &File, length: usize) -> io::Result<u64> {
    let mut bytes = vec![0; length.min(HEAD_BYTES)];
    let count = file.read_at(&mut bytes, 0)?;
    Ok((count as u64) << 32 | u64::from(records::crc32c(&bytes[..count])))
}

fn record(task: &FileSourceTask, line: &str, position: u64) -> SourceRecord {
    let now = task.env.clock().wall_ms();
    let offset = JsonObject::from_iter([
        ("position".to_owned(), position.into()),
        (SourceOffsets::ORIGIN.to_owned(), task.head.into()),
    ]);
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use convert::java_text;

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
        assert_eq!(poll(offsets.clone()).0, ["three"]);
        env.files().write_atomically("/f", b"another file\nof that name\n").expect("it is written");
        assert_eq!(poll(offsets).0, ["another file", "of that name"]);
    }

    #[test]
    fn a_truncated_file_is_read_again_although_its_content_repeats() {
        let env = Env::sim(1);
        let file = env.files().open("/f", OpenOptions::create()).expect("it is created");
        let values = [("file", "/f"), ("topic", "t")].map(|(n, v)| (n.to_owned(), v.to_owned()));
        let mut task = FileSource { env }.task(&BTreeMap::from(values).into()).expect("a task");
        for _ in 0..2 {
            file.write_all_at(b"ok\n", 0).expect("it is written");
            assert_eq!(task.lines().expect("lines").len(), 1);
            file.set_len(0).expect("it is truncated");
            assert!(task.lines().expect("no lines").is_empty());
        }
    }
}
