//! A task: finds complete files, checks each to its end, reads it, and puts it away once its
//! records are safe.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use connector::{
    Data, Error, Header, JsonObject, Kind, Record, Refused, Schema, SourceOffsets, SourceRecord,
    SourceTask, Value, Warnings, logical,
};
use convert::DateFormat;
use env::{Env, File, Metadata};

use crate::arrivals::{Arrivals, is_same, is_temporary};
use crate::config::{Cleanup, Config, TimestampSource};
use crate::records::{Records, open};

/// Records that one poll checks, before the runtime gets its turn.
const CHECKED_PER_POLL: usize = 20_000;
/// A file that has grown still has so many of its last bytes in their place.
const TAIL_BYTES: u64 = 1 << 10;

pub(crate) struct Task {
    env: Env,
    config: Arc<Config>,
    /// Where files stood when the task began.
    before: SourceOffsets,
    arrivals: Arrivals,
    /// The first pass over the current file, which publishes nothing.
    checking: Option<Box<dyn Records>>,
    current: Option<(Input, Box<dyn Records>)>,
    /// Files that were read, and wait until their records are safe.
    read: Vec<Input>,
    /// Files that stay where they are, and are not read again unless their time changes.
    left: BTreeMap<String, i64>,
    /// Complete files that were not opened yet.
    found: VecDeque<(String, Metadata)>,
    /// The files at the first look at the directory, until they are opened.
    initial: Option<BTreeSet<String>>,
    key: Option<(Arc<Schema>, Arc<Schema>)>,
    /// The name and the schema of the header with a record's number.
    number: (Arc<str>, Arc<Schema>),
}

/// A file that is read or was read.
struct Input {
    name: String,
    path: PathBuf,
    modified_ms: i64,
    /// The file as it was opened, to notice when another takes its name.
    opened: Metadata,
    /// Its last bytes then.
    tail: Vec<u8>,
    partition: Arc<JsonObject>,
    headers: Vec<Header>,
    /// Where the task goes on after the last records that were returned.
    offset: Arc<JsonObject>,
    /// Records that were read.
    count: u64,
    /// How many of them are safe.
    safe: u64,
    /// Why it cannot be read to its end.
    fault: Option<String>,
}

impl Task {
    pub(crate) fn new(env: &Env, config: Config, offsets: &SourceOffsets) -> Self {
        Task {
            env: env.clone(),
            arrivals: Arrivals::new(env, &config),
            checking: None,
            config: Arc::new(config),
            before: offsets.clone(),
            current: None,
            read: Vec::new(),
            left: BTreeMap::new(),
            found: VecDeque::new(),
            initial: None,
            key: None,
            number: ("file.offset".into(), long().into()),
        }
    }

    /// Reads the first records of the next file, if there is one.
    pub(crate) fn sample(&mut self) -> Result<Option<(String, Vec<SourceRecord>)>, Error> {
        if !self.open_next()? {
            return Ok(None);
        }
        self.check();
        let records = self.records();
        match self.current.as_ref().map(|(input, _)| input).or_else(|| self.read.last()) {
            Some(Input { name, fault: Some(fault), .. }) => {
                Err(Error::Failed(format!("{name}: {fault}")))
            }
            Some(input) => Ok(Some((input.name.clone(), records))),
            None => Ok(None),
        }
    }

    /// Opens the next file that is there; false if there is none.
    fn open_next(&mut self) -> Result<bool, Error> {
        if self.found.is_empty() {
            self.look()?;
        }
        while let Some((name, complete)) = self.found.pop_front() {
            let path = self.config.input.join(&name);
            // It may have been changed or taken away since.
            if self.env.files().metadata(&path).is_ok_and(|now| is_same(&now, &complete)) {
                self.open(name, path, complete)?;
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn look(&mut self) -> Result<(), Error> {
        let folder = &self.config.input;
        let failed = |error: io::Error| Error::Retry(format!("{}: {error}", folder.display()));
        let files = self.env.files().read_dir(folder).map_err(failed)?;
        self.left.retain(|name, _| files.binary_search_by(|file| file.name.cmp(name)).is_ok());
        let mut unread = Vec::new();
        for name in files.into_iter().filter(|file| !file.is_dir).map(|file| file.name) {
            let matches = self.config.pattern.matches(&name);
            if matches.map_err(|error| Error::Failed(error.to_string()))?
                && self.is_ours(&name)
                && !name.ends_with(&self.config.marker_extension)
                && !is_temporary(&name, &self.config.pattern_text)
                && !self.read.iter().any(|input| input.name == name)
                && let Ok(found) = self.env.files().metadata(folder.join(&name))
                && self.left.get(&name) != Some(&found.modified_ms)
            {
                unread.push((name, found));
            }
        }
        self.initial.get_or_insert_with(|| unread.iter().map(|(name, _)| name.clone()).collect());
        self.found = self.arrivals.complete(&self.config, unread).into();
        Ok(())
    }

    /// Shares files among tasks by their names.
    fn is_ours(&self, name: &str) -> bool {
        let (task, tasks) = self.config.share;
        let sum = name.bytes().fold(7_usize, |sum, byte| sum.wrapping_mul(31) + usize::from(byte));
        sum % tasks == task
    }

    fn open(&mut self, name: String, path: PathBuf, opened: Metadata) -> Result<(), Error> {
        let (len, modified_ms) = (opened.len, opened.modified_ms);
        let partition = JsonObject::from_iter([("fileName".to_owned(), name.clone().into())]);
        let failed = |error: io::Error| Error::Retry(format!("{}: {error}", path.display()));
        let first_pass = self.env.files().open(&path, env::OpenOptions::read()).map_err(failed)?;
        let file = self.env.files().open(&path, env::OpenOptions::read()).map_err(failed)?;
        let tail = tail(&file, len).map_err(failed)?;
        let is_initial = self.initial.as_mut().is_some_and(|names| names.remove(&name));
        let known = self.before.get(&partition).filter(|offset| {
            // Another file may have the name of one that was read before. Offsets of other
            // connectors do not tell, and hold for what is there at first.
            match offset.get("modified") {
                Some(before) => before.as_i64() == Some(modified_ms),
                None => is_initial,
            }
        });
        let done = known.and_then(|offset| offset.get("offset")?.as_u64()).unwrap_or(0);
        let headers =
            if self.config.has_headers { headers(&name, &path, len, modified_ms) } else { vec![] };
        let mut input = Input {
            name,
            modified_ms,
            opened,
            tail,
            partition: Arc::new(partition),
            headers,
            offset: offset(done, modified_ms),
            count: 0,
            safe: done,
            fault: None,
            path,
        };
        match open(first_pass, &self.config).and_then(|it| Ok((it, open(file, &self.config)?))) {
            Ok((checking, records)) => {
                self.checking = Some(checking);
                self.current = Some((input, records));
            }
            Err(fault) => {
                input.fault = Some(fault);
                self.read.push(input);
            }
        }
        Ok(())
    }

    /// Goes on with the first pass, and returns whether it has ended.
    fn check(&mut self) -> bool {
        let Some(mut file) = self.checking.take() else { return true };
        let needs_values = !self.config.key_fields.is_empty()
            || matches!(self.config.stamp, TimestampSource::Field(_));
        for _ in 0..CHECKED_PER_POLL {
            let checked = if needs_values {
                self.next_value(&mut *file).map(|value| value.is_some())
            } else {
                file.check_next()
            };
            let fault = match checked {
                Ok(true) => continue,
                Ok(false) => None,
                Err(Refused(fault)) => Some(fault),
            };
            if let Some((input, _)) = &mut self.current {
                input.fault = fault;
            }
            return true;
        }
        self.checking = Some(file);
        false
    }

    fn next_value(&self, file: &mut dyn Records) -> Result<Option<Data>, Refused> {
        let value = file.next().map_err(Refused)?;
        value.map(|value| self.checked(value).map_err(Refused)).transpose()
    }

    /// Reads records of the open file. At its end it is no longer the current one.
    fn records(&mut self) -> Vec<SourceRecord> {
        let mut records = Vec::new();
        let Some((mut input, mut file)) = self.current.take() else { return records };
        let (now, mut is_open) = (self.env.clock().wall_ms(), input.fault.is_none());
        let count_before = input.count;
        while records.len() < self.config.batch && is_open {
            match self.next_value(&mut *file) {
                // An earlier task has written it.
                Ok(Some(_)) if input.count < input.safe => input.count += 1,
                Ok(Some(value)) => {
                    input.count += 1;
                    records.push(self.record(&input, value, now));
                }
                Ok(None) => is_open = false,
                Err(Refused(fault)) => (input.fault, is_open) = (Some(fault), false),
            }
        }
        if self.is_written_to(&input) {
            // These records may be cut off, or be parts of two files.
            input.count = count_before;
            self.read.push(input);
            return Vec::new();
        }
        // Only the last record has an offset of its own; to make one for each costs more than to
        // read a few records again.
        if let Some(last) = records.last_mut() {
            input.offset = offset(input.count, input.modified_ms);
            last.source_offset = Arc::clone(&input.offset);
        }
        if is_open {
            self.current = Some((input, file));
        } else {
            self.read.push(input)
        }
        records
    }

    /// Whether a file has changed in place. One that was replaced can still be read to its end.
    fn is_written_to(&self, input: &Input) -> bool {
        let now = self.env.files().metadata(&input.path);
        now.is_ok_and(|now| {
            now.created_ns == input.opened.created_ns && !is_same(&now, &input.opened)
        })
    }

    /// Whether more was appended to a file, so that reading it again would repeat its records.
    fn has_grown(&self, input: &Input, now: &Metadata) -> bool {
        let file = self.env.files().open(&input.path, env::OpenOptions::read());
        now.created_ns == input.opened.created_ns
            && now.len > input.opened.len
            && file.and_then(|it| tail(&it, input.opened.len)).is_ok_and(|it| it == input.tail)
    }

    /// Rejects a value that lacks a field which the settings name.
    fn checked(&self, value: Data) -> Result<Data, String> {
        if let Some(name) = self.config.key_fields.iter().find(|name| value.field(name).is_none()) {
            return Err(format!("a record has no field {name}, which its key needs"));
        }
        if let TimestampSource::Field(name) = &self.config.stamp
            && !value.field(name).is_some_and(|(it, _)| it.is_null() || it.as_integer().is_some())
        {
            return Err(format!(
                "timestamp.field {name} is missing in a record, or is not a timestamp"
            ));
        }
        Ok(value)
    }

    fn record(&mut self, input: &Input, value: Data, now: i64) -> SourceRecord {
        let timestamp = match &self.config.stamp {
            TimestampSource::Process => Some(now),
            TimestampSource::File => Some(input.modified_ms),
            TimestampSource::Field(name) => {
                value.field(name).and_then(|(value, _)| value.as_integer())
            }
        };
        let mut headers = Vec::new();
        if !input.headers.is_empty() {
            headers.reserve_exact(input.headers.len() + 1);
            headers.extend_from_slice(&input.headers);
            let (name, schema) = &self.number;
            let data = Data::new(Arc::clone(schema), Value::Int64(input.count.cast_signed()));
            headers.push(Header { name: Arc::clone(name), data });
        }
        SourceRecord {
            record: Record {
                topic: Arc::clone(&self.config.topic),
                partition: None,
                key: self.key(&value),
                value,
                headers,
                timestamp,
            },
            source_partition: Arc::clone(&input.partition),
            source_offset: Arc::clone(&input.offset),
            happened_at: None,
            rows: Vec::new(),
        }
    }

    /// The fields of the value that are the key, too.
    fn key(&mut self, value: &Data) -> Data {
        let names = &self.config.key_fields;
        if names.is_empty() {
            return Data::NULL;
        }
        let fields = names.iter().map(|name| value.field(name));
        let Some(schema) = &value.schema else {
            let pairs = names.iter().zip(fields).map(|(name, found)| {
                (Value::text(&**name), found.map_or(Value::Null, |(value, _)| value.clone()))
            });
            return Data::plain(Value::Map(pairs.collect()));
        };
        let known = self.key.as_ref().filter(|(of, _)| of.is_identical(schema));
        let own = match known {
            Some((_, own)) => Arc::clone(own),
            None => {
                let parts = names.iter().map(|name| {
                    let found = schema.field(name).map(|(_, field)| (*field.schema).clone());
                    (&**name, found.unwrap_or_else(|| Schema::new(Kind::String).optional()))
                });
                let own = Arc::new(Schema::of_fields(parts).named(&*self.config.key_name));
                self.key = Some((Arc::clone(schema), Arc::clone(&own)));
                own
            }
        };
        let values = fields.map(|found| found.map_or(Value::Null, |(value, _)| value.clone()));
        Data::new(own, Value::Struct(values.collect()))
    }

    /// Puts away the files whose records are all safe.
    fn put_away(&mut self) -> Result<(), Error> {
        let (safe, waiting): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.read).into_iter().partition(|input| input.safe >= input.count);
        self.read = waiting;
        for input in safe {
            let now = self.env.files().metadata(&input.path);
            if let Some(now) = now.ok().filter(|now| !is_same(now, &input.opened)) {
                if input.safe > 0 && self.has_grown(&input, &now) {
                    return Err(Error::Failed(format!(
                        "{} has grown after {} of its records were written, of which the last may \
                         be cut off; remove them from the file or accept their repetition, and \
                         upload files under a temporary name or raise file.minimum.age.ms",
                        input.name, input.safe
                    )));
                }
                tracing::warn!("{} changed while it was read, and is read again", input.name);
                continue;
            }
            let moved = match (&input.fault, &self.config.errors) {
                (Some(_), Some(folder)) => self.move_to(&input, folder),
                (Some(_), None) => Ok(false),
                (None, _) => self.clean(&input),
            };
            match moved {
                Ok(true) => {}
                Ok(false) => _ = self.left.insert(input.name.clone(), input.modified_ms),
                Err(error) => {
                    let text = format!("cannot move or delete {}: {error}", input.path.display());
                    self.left.insert(input.name.clone(), input.modified_ms);
                    return Err(Error::Failed(text));
                }
            }
            let Some(fault) = &input.fault else { continue };
            let text = self.rejection(&input, fault);
            if self.config.halts {
                return Err(Error::Failed(text));
            }
            tracing::error!("{text}");
        }
        Ok(())
    }

    /// Says where a bad file is, since a corrected config alone does not read it again.
    fn rejection(&self, input: &Input, fault: &str) -> String {
        match &self.config.errors {
            Some(folder) => format!(
                "{}: {fault}. To read the file again, move it back from {}",
                input.name,
                folder.display()
            ),
            None => format!("{}: {fault}", input.name),
        }
    }

    /// Returns whether the file is gone.
    fn clean(&self, input: &Input) -> io::Result<bool> {
        let files = self.env.files();
        match (self.config.cleanup, &self.config.finished) {
            (Cleanup::Delete, _) => files.remove_file(&input.path).map(|()| true),
            (Cleanup::Move, Some(folder)) => self.move_to(input, folder),
            (Cleanup::MoveByDate, Some(folder)) => {
                let format = DateFormat::new("yyyy-MM-dd").map_err(io::Error::other)?;
                let folder = folder.join(format.show(input.modified_ms));
                files.create_dir_all(&folder)?;
                self.move_to(input, &folder)
            }
            _ => Ok(false),
        }
    }

    fn move_to(&self, input: &Input, folder: &Path) -> io::Result<bool> {
        crate::archive::move_into(&self.env, &input.path, &input.name, folder).map(|()| true)
    }
}

/// The last bytes of a file's first `len`.
fn tail(file: &File, len: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; len.min(TAIL_BYTES) as usize];
    file.read_exact_at(&mut bytes, len.saturating_sub(TAIL_BYTES))?;
    Ok(bytes)
}

/// The offset after so many records of a file.
fn offset(count: u64, modified_ms: i64) -> Arc<JsonObject> {
    let offset = [("offset", count.into()), ("modified", modified_ms.into())];
    Arc::new(
        offset
            .map(|(name, value): (_, serde_json::Value)| (name.to_owned(), value))
            .into_iter()
            .collect(),
    )
}

fn long() -> Schema {
    Schema::new(Kind::Int64)
}

fn header(name: &str, schema: Schema, value: Value) -> Header {
    Header { name: name.into(), data: Data::new(Arc::new(schema), value) }
}

fn headers(name: &str, path: &Path, len: u64, modified_ms: i64) -> Vec<Header> {
    let text = || Schema::new(Kind::String);
    let part =
        |part: Option<&std::ffi::OsStr>| Value::text(part.unwrap_or_default().to_string_lossy());
    vec![
        header("file.name", text(), Value::text(name)),
        header("file.name.without.extension", text(), part(path.file_stem())),
        header("file.parent.dir.name", text(), part(path.parent().and_then(Path::file_name))),
        header("file.path", text(), Value::text(path.to_string_lossy())),
        header("file.length", long(), Value::Int64(len.cast_signed())),
        header(
            "file.last.modified",
            long().named(logical::TIMESTAMP).version(1),
            Value::Int64(modified_ms),
        ),
    ]
}

#[async_trait]
impl SourceTask for Task {
    fn warnings(&self) -> Option<Warnings> {
        Some(self.arrivals.warnings.clone())
    }

    async fn poll(&mut self) -> Result<Vec<SourceRecord>, Error> {
        loop {
            self.put_away()?;
            let mut faults =
                self.read.iter().filter_map(|input| Some((input, input.fault.as_ref()?)));
            if self.config.halts
                && let Some((input, fault)) = faults.next()
            {
                // It is moved once the records before the fault are safe.
                return Err(Error::Failed(self.rejection(input, fault)));
            }
            if self.current.is_none() && !self.open_next()? {
                self.env.sleep(Duration::from_millis(self.config.pause_ms)).await;
                continue;
            }
            if !self.check() {
                return Ok(Vec::new());
            }
            let records = self.records();
            if !records.is_empty() {
                return Ok(records);
            }
        }
    }

    async fn committed(&mut self, offsets: &SourceOffsets) -> Result<(), Error> {
        let current = self.current.iter_mut().map(|(input, _)| input);
        for input in current.chain(&mut self.read) {
            // An offset may still be that of an earlier file with this name.
            let is_own =
                |offset: &&JsonObject| offset.get("modified") == input.offset.get("modified");
            let offset = offsets.get(&input.partition).filter(is_own);
            let offset = offset.and_then(|offset| offset.get("offset")?.as_u64());
            input.safe = offset.unwrap_or(input.safe);
        }
        self.put_away()
    }
}
