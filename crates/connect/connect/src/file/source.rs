//! Follows the lines of a text file, also when it is rotated.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use connector::{
    Connector, Data, Description, Error, Importance, JsonObject, Kind, Outcome, Record, Report,
    Schema, Setting, SettingError, Settings, Source, SourceOffsets, SourceRecord, SourceTask, Step,
    Value, Warnings,
};
use encoding_rs::{Encoding, UTF_16BE, UTF_16LE};
use env::{Env, File, OpenOptions};

use super::FILE;

/// A file is known by so many of its first bytes.
const HEAD_BYTES: usize = 1024;
/// The key of the warning that the task has not found its file yet.
const MISSING: &str = "missing-file";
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
const CHARSET: Setting = Setting::string(
    "file.charset",
    "Character set of the file, such as windows-1252. A byte order mark takes precedence.",
)
.default("UTF-8")
.importance(Importance::Low)
.display_name("Character set");

fn charset(settings: &Settings) -> Result<&'static Encoding, SettingError> {
    let name = settings.required(&CHARSET)?;
    let unknown =
        || SettingError::new(CHARSET.name, format!("has the unknown character set {name:?}"));
    Encoding::for_label(name.as_bytes()).ok_or_else(unknown)
}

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
            settings: &[FILE, TOPIC, BATCH_SIZE, CHARSET],
            ..Description::DEFAULT
        };
        &DESCRIPTION
    }

    fn validate(&self, settings: &Settings) -> Vec<SettingError> {
        charset(settings).err().into_iter().collect()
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
            charset: charset(settings)?,
            schema: Arc::new(Schema::new(Kind::String)),
            partition: Arc::new(partition),
            file: None,
            position: 0,
            head: 0,
            rest: Vec::new(),
            warnings: Warnings::default(),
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
    charset: &'static Encoding,
    schema: Arc<Schema>,
    partition: Arc<JsonObject>,
    file: Option<File>,
    /// The [`head`] of the file that `position` refers to.
    head: u64,
    /// Where the first line that was not returned begins.
    position: u64,
    /// What was read after it.
    rest: Vec<u8>,
    warnings: Warnings,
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

    fn warnings(&self) -> Option<Warnings> {
        Some(self.warnings.clone())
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
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                // During a rotation, the name is free for a moment.
                if self.file.is_none() {
                    self.warnings.set(MISSING, &format!("waiting for {} to be created", self.path));
                }
                return Ok(Vec::new());
            }
            opened => opened?,
        };
        self.warnings.clear(MISSING);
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
        let mut first = [0; 3];
        let count = file.read_at(&mut first, 0)?;
        let (charset, mark_bytes) = Encoding::for_bom(&first[..count]).unwrap_or((self.charset, 0));
        let mut records = Vec::new();
        let mut chunk = vec![0; CHUNK];
        loop {
            let mut begin = 0;
            let mut invalid_bytes = None;
            while records.len() < self.batch_size
                && let Some((length, end)) = line_end(&self.rest[begin..], charset)
            {
                let is_first = self.position == 0 && begin == 0;
                let bytes = &self.rest[if is_first { mark_bytes } else { begin }..begin + length];
                let Some(line) = charset.decode_without_bom_handling_and_without_replacement(bytes)
                else {
                    invalid_bytes = Some(end);
                    break;
                };
                begin += end;
                let position = self.position + begin as u64;
                records.push(record(self, &line, position));
            }
            self.rest.drain(..begin);
            self.position += begin as u64;
            if let Some(length) = invalid_bytes.filter(|_| records.is_empty()) {
                return Err(undecodable(charset, self.position, length));
            }
            if records.len() == self.batch_size || invalid_bytes.is_some() {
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

fn undecodable(charset: &'static Encoding, position: u64, length: usize) -> io::Error {
    let text = format!(
        "the line at byte {position} is not valid {}; set {} to the file's character set, or skip the \
         line with the offset position={}",
        charset.name(),
        CHARSET.name,
        position + length as u64
    );
    io::Error::new(io::ErrorKind::InvalidData, text)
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
        rows: Vec::new(),
    }
}

/// The length of the first line, without and with its end. A carriage return at the end of what was
/// read may belong to a line feed that follows.
fn line_end(bytes: &[u8], charset: &'static Encoding) -> Option<(usize, usize)> {
    let [feed, carriage_return]: [&[u8]; 2] = match charset {
        it if it == UTF_16LE => [b"\n\0", b"\r\0"],
        it if it == UTF_16BE => [b"\0\n", b"\0\r"],
        _ => [b"\n", b"\r"],
    };
    let width = feed.len();
    let mut units = bytes.chunks_exact(width);
    let at = width * units.position(|unit| unit == feed || unit == carriage_return)?;
    let is_pair = bytes[at..].starts_with(carriage_return) && units.next()? == feed;
    Some((at, at + width * (1 + usize::from(is_pair))))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use convert::java_text;

    use super::*;

    #[test]
    fn lines_end_like_those_of_java() {
        let line_end = |bytes: &[u8]| line_end(bytes, encoding_rs::UTF_8);
        assert_eq!(line_end(b"ab\ncd"), Some((2, 3)));
        assert_eq!(line_end(b"ab\r\ncd"), Some((2, 4)));
        assert_eq!(line_end(b"ab\rcd"), Some((2, 3)));
        assert_eq!(line_end(b"ab\r"), None);
        assert_eq!(line_end(b"ab"), None);
    }

    #[test]
    fn text_is_decoded_by_its_mark_or_the_setting_and_never_replaced() {
        let read = |content: &[u8], charset: &str| {
            let env = Env::sim(1);
            env.files().write_atomically("/f", content).expect("it is written");
            let settings =
                Settings::from_iter([("file", "/f"), ("topic", "t"), ("file.charset", charset)]);
            let mut task = FileSource { env }.task(&settings).expect("valid settings");
            let lines = task.lines().expect("the first line is valid");
            let lines: Vec<_> = lines.iter().map(|it| java_text(&it.record.value)).collect();
            (lines.join("|"), task.lines().err().map(|error| error.to_string()))
        };
        let text = "\u{feff}a\r\nŁódź\n";
        let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let central = b"a\n\xa3\xf3d\x9f\n";
        for (content, charset) in
            [(text.as_bytes(), "UTF-8"), (&wide, "UTF-8"), (central, "windows-1250")]
        {
            assert_eq!(read(content, charset), ("a|Łódź".to_owned(), None));
        }
        let (lines, error) = read(central, "UTF-8");
        assert_eq!(lines, "a");
        assert!(error.is_some_and(|it| it.contains("byte 2 is not valid UTF-8; set file.charset")));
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
