//! What `ottla mirror replay` has written of a file, in a second file beside it.

use std::collections::BTreeMap;
use std::io;

use backup::SavedLine;
use env::{Env, Files};
use kafka_tools::error::Error;

pub(super) struct Replayed {
    files: Files,
    path: String,
    /// Tells the file from an earlier one with its name.
    first_record: String,
    /// The last saved offset that was written, by [stream](Self::stream).
    offsets: BTreeMap<String, i64>,
}

impl Replayed {
    pub(super) fn read(env: &Env, saved_file: &str) -> Result<Self, Error> {
        let unreadable =
            |path: &str, error: io::Error| Error::Refused(format!("cannot read {path}: {error}"));
        let path = format!("{saved_file}.replayed");
        let offsets = match env.files().read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
            read => read.and_then(|json| serde_json::from_slice(&json).map_err(io::Error::from)),
        };
        let offsets = offsets.map_err(|error| unreadable(&path, error))?;
        let first_line =
            backup::saved_lines(env, saved_file).and_then(|mut it| it.next().transpose());
        let first_line = first_line.map_err(|error| unreadable(saved_file, error))?;
        // The replay reports a line that is not valid.
        let first: SavedLine =
            first_line.and_then(|it| serde_json::from_str(&it).ok()).unwrap_or_default();
        let first_record = format!("{}@{}", first.offset, first.timestamp);
        Ok(Replayed { files: env.files().clone(), path, first_record, offsets })
    }

    /// Names records that are written in the order of their offsets. The topic's ID tells the clusters
    /// apart. Records that are written only on request have their own, since a later run may ask for them.
    pub(super) fn stream(&self, topic_id: &str, partition: i32, is_on_request: bool) -> String {
        let kind = if is_on_request { "/results" } else { "" };
        format!("{}/{topic_id}/{partition}{kind}", self.first_record)
    }

    pub(super) fn has(&self, stream: &str, offset: i64) -> bool {
        self.offsets.get(stream).is_some_and(|last| offset <= *last)
    }

    pub(super) fn add(&mut self, stream: String, offset: i64) {
        let last = self.offsets.entry(stream).or_insert(offset);
        *last = offset.max(*last);
    }

    pub(super) fn store(&self) -> Result<(), Error> {
        let json = serde_json::json!(self.offsets).to_string();
        self.files.write_atomically(&self.path, json.as_bytes()).map_err(|error| {
            Error::Refused(format!("cannot note the progress in {}: {error}", self.path))
        })
    }
}
