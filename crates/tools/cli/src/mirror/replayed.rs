//! What `ottla mirror replay` has written of a file, in a second file beside it.

use std::collections::BTreeMap;
use std::io;

use env::Files;
use kafka_tools::error::Error;

pub(super) struct Replayed {
    files: Files,
    path: String,
    /// The last saved offset that was written, by [`stream`].
    offsets: BTreeMap<String, i64>,
}

/// Names records that are written in the order of their offsets. The topic's ID tells the clusters apart.
/// Records that are written only on request have their own, since a later run may ask for them.
pub(super) fn stream(topic_id: &str, partition: i32, is_on_request: bool) -> String {
    format!("{topic_id}/{partition}{}", if is_on_request { "/results" } else { "" })
}

impl Replayed {
    pub(super) fn read(files: &Files, replayed_file: &str) -> Result<Self, Error> {
        let path = format!("{replayed_file}.replayed");
        let offsets = match files.read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
            read => read.and_then(|json| serde_json::from_slice(&json).map_err(io::Error::from)),
        };
        let offsets =
            offsets.map_err(|error| Error::Refused(format!("cannot read {path}: {error}")))?;
        Ok(Replayed { files: files.clone(), path, offsets })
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
