//! What a task does, whichever family of settings says so.

use std::time::Duration;

use connector_io::{Auth, Endpoint, Proxy, RetryPolicy, TlsSettings};

/// What a task does.
#[derive(Clone)]
pub(crate) struct Config {
    /// Nodes of one cluster; the next one is asked when one is away.
    pub(crate) nodes: Vec<Endpoint>,
    pub(crate) auth: Auth,
    /// For nodes with TLS.
    pub(crate) tls: TlsSettings,
    pub(crate) proxy: Option<Proxy>,
    pub(crate) timeout: Duration,
    pub(crate) retries: RetryPolicy,
    pub(crate) compress: bool,
    pub(crate) batch_records: usize,
    pub(crate) batch_bytes: usize,
    pub(crate) ids: Ids,
    /// Topics whose keys are ignored, whatever `ids` says.
    pub(crate) keyless: Vec<String>,
    pub(crate) ignore_schemas: bool,
    pub(crate) schemaless: Vec<String>,
    pub(crate) compact_maps: bool,
    /// `None` if the config leaves it open, as also in `nulls`.
    pub(crate) has_logical_types: Option<bool>,
    pub(crate) nulls: Option<Nulls>,
    /// For documents that the server cannot parse or map.
    pub(crate) malformed: Handling,
    /// For documents whose version the server has already.
    pub(crate) conflicts: Handling,
    /// For records that cannot become a document.
    pub(crate) invalid: Handling,
    /// The header that has the version of a document, instead of the record's timestamp and offset.
    pub(crate) version_header: Option<String>,
    pub(crate) upsert: bool,
    pub(crate) indices: Vec<(String, String)>,
    /// Whether indices and data streams must exist, and are never created.
    pub(crate) is_external: bool,
    pub(crate) stream: Option<Stream>,
}

/// What the id of a document is made of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ids {
    Key,
    /// `topic+partition+offset`.
    Place,
    /// The server makes one.
    None,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Nulls {
    Ignore,
    Delete,
    Refuse,
}

/// What happens to a record that is not written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Handling {
    Ignore,
    Warn,
    Report,
}

/// A data stream, whose documents need a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stream {
    /// Its name, which may contain `${topic}`.
    pub(crate) name: String,
    /// Fields that have the time; the first that is there counts.
    pub(crate) time_fields: Vec<String>,
}

impl Config {
    pub(crate) fn ids_of(&self, topic: &str) -> Ids {
        let is_keyless = self.keyless.iter().any(|known| known == topic);
        if is_keyless && self.ids == Ids::Key { Ids::Place } else { self.ids }
    }

    /// Whether a topic's records replace or update the document with their key.
    pub(crate) fn is_keyed(&self, topic: &str) -> bool {
        self.ids_of(topic) == Ids::Key && self.stream.is_none()
    }

    pub(crate) fn nulls_of(&self, topic: &str) -> Nulls {
        match self.nulls {
            Some(nulls) => nulls,
            None if self.is_keyed(topic) => Nulls::Delete,
            None => Nulls::Refuse,
        }
    }

    /// Whether a version conflict is examined, and the version overridden if it is the partition's own.
    pub(crate) fn overrides_versions(&self) -> bool {
        self.ids == Ids::Key && self.version_header.is_none() && self.stream.is_none()
    }

    /// Returns the name of a topic's index or data stream, as the server allows names.
    pub(crate) fn index(&self, topic: &str) -> String {
        if let Some((_, index)) = self.indices.iter().find(|(known, _)| known == topic) {
            return index.clone();
        }
        let lower = topic.to_lowercase();
        if let Some(stream) = &self.stream {
            return stream.name.replace("${topic}", shortened(&lower, 100));
        }
        match lower.strip_prefix(['-', '_']).unwrap_or(&lower) {
            "." => "dot".to_owned(),
            ".." => "dotdot".to_owned(),
            index => shortened(index, 255).to_owned(),
        }
    }
}

fn shortened(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}
