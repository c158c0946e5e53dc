//! Lets the brokers leave out the batches that lack a key or header.

use std::collections::BTreeSet;

use bytes::Bytes;
use wire::extension::{Extension as _, SEARCH_VALUES_MAX};
use wire::extensions::SearchRequest;
use wire::extensions::search_request::{SearchTerm, SearchValue};

use super::{ConsumedRecord, Consumer};

/// Each fetch repeats the values, so longer ones are not worth a search.
const TERM_BYTES_MAX: usize = 64 << 10;
/// Binary keys can look as if each named another schema.
const SCHEMA_LOOKUPS_MAX: usize = 32;

/// The conditions that a wanted record meets. One that exceeds the protocol's bounds is left out.
///
/// A search only saves bytes, and the caller still tests each record: a broker sends whole batches, and
/// all of them if it is Apache Kafka's or the records are in tiered storage.
#[derive(Debug, Clone, Default)]
pub struct Search {
    request: SearchRequest,
    /// The IDs that [`Search::take_unknown_schema`] has returned.
    looked_up: BTreeSet<i32>,
}

impl Search {
    /// Requires one of these keys.
    pub fn require_key(&mut self, keys: Vec<Bytes>) {
        self.require(None, keys, false);
    }

    /// Requires one of these keys, or any key with a schema that was not [added](Self::add_schema).
    /// Only the first call has an effect.
    pub fn require_decoded_key(&mut self, keys: Vec<Bytes>) {
        if !self.request.terms.iter().any(|term| term.or_unknown_schema) {
            self.require(None, keys, true);
        }
    }

    /// Requires a header with one of these values. A null value counts as empty.
    pub fn require_header(&mut self, name: Bytes, values: Vec<Bytes>) {
        self.require(Some(name), values, false);
    }

    /// Whether it leaves out nothing.
    pub fn is_empty(&self) -> bool {
        self.request.terms.is_empty()
    }

    /// Returns the tagged fields of a Fetch request without a session, unless it leaves out nothing.
    pub fn tags(&self) -> Option<wire::TaggedFields> {
        self.request.to_tags().ok().filter(|_| !self.is_empty())
    }

    /// Returns the schema ID in a record's key, once, if that schema is why the record was sent.
    pub fn take_unknown_schema(&mut self, record: &ConsumedRecord) -> Option<i32> {
        let [0, a, b, c, d, ..] = *record.key.as_deref()? else { return None };
        let id = i32::from_be_bytes([a, b, c, d]);
        let is_new = id > 0
            && self.request.terms.iter().any(|term| term.or_unknown_schema)
            && self.looked_up.len() < SCHEMA_LOOKUPS_MAX
            && self.looked_up.insert(id);
        is_new.then_some(id)
    }

    /// Narrows the keys of one schema to these, which begin with its ID.
    pub fn add_schema(&mut self, id: i32, keys: Vec<Bytes>) {
        if self.has_room(&keys)
            && let Some(term) = self.request.terms.iter_mut().find(|it| it.or_unknown_schema)
        {
            term.values.extend(keys.into_iter().map(value));
            self.request.known_schemas.push(id);
        }
    }

    fn require(&mut self, header: Option<Bytes>, values: Vec<Bytes>, or_unknown_schema: bool) {
        if self.has_room(&values) && header.as_ref().is_none_or(|it| it.len() <= TERM_BYTES_MAX) {
            let values = values.into_iter().map(value).collect();
            let term = SearchTerm { header, values, or_unknown_schema, ..SearchTerm::default() };
            self.request.terms.push(term);
        }
    }

    fn has_room(&self, values: &[Bytes]) -> bool {
        let present: usize = self.request.terms.iter().map(|term| term.values.len().max(1)).sum();
        present + values.len().max(1) <= SEARCH_VALUES_MAX
            && values.iter().map(Bytes::len).sum::<usize>() <= TERM_BYTES_MAX
    }
}

fn value(bytes: Bytes) -> SearchValue {
    SearchValue { bytes, ..SearchValue::default() }
}

impl Consumer {
    /// Sends a search with the next fetches. Positions then move past the records that it excludes, and
    /// a poll returns as soon as one has moved. The consumer no longer detects log truncation.
    pub fn set_search(&mut self, search: &Search) {
        self.fetches.search = search.tags();
    }
}
