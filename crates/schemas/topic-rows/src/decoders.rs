//! Finds the decoder for the schema that a record names or contains.

use std::collections::BTreeMap;
use std::sync::Arc;

use convert::{JsonPayload, Payload};
use parking_lot::RwLock;
use schema::framing::{Frame, SchemaId};

use crate::json::Event;
use crate::{Error, Result};

const SCHEMAS_MAX: usize = 1_000;
const MESSAGES_MAX: usize = 256;
/// The text of such a schema can be as large as a record.
const DESCRIBED_MAX: usize = 16;

/// A schema that cannot be used is kept too, so that bad records do not each parse it.
type Compiled<K, D> = BTreeMap<K, Result<Arc<D>>>;
/// With its decoders, by Protobuf's message indexes.
type Registered<S, D> = (Arc<S>, Compiled<Vec<usize>, D>);

/// The registry's schemas `S` that a reader has met, and the decoders `D` that it has compiled.
pub struct Decoders<S, D> {
    is_protobuf: fn(&S) -> bool,
    registered: RwLock<BTreeMap<SchemaId, Registered<S, D>>>,
    described: RwLock<Compiled<String, D>>,
}

/// The decoder of the last record. With it, a reader of many records takes no lock for most of them.
pub struct Recent<D>(Option<Found<D>>);

struct Found<D> {
    id: SchemaId,
    /// Protobuf's message indexes, of which there is one at least.
    message: Vec<usize>,
    decoder: Arc<D>,
}

impl<D> Default for Recent<D> {
    fn default() -> Self {
        Recent(None)
    }
}

impl<D> Found<D> {
    /// The payload of a frame, if this is its decoder.
    fn payload<'a>(&self, frame: &Frame<'a>) -> Option<&'a [u8]> {
        if frame.id != self.id {
            return None;
        }
        if self.message.is_empty() {
            return Some(frame.payload());
        }
        let (message, payload) = frame.protobuf_payload()?;
        (message == self.message).then_some(payload)
    }
}

impl<S, D> Decoders<S, D> {
    pub fn new(is_protobuf: fn(&S) -> bool) -> Self {
        Decoders { is_protobuf, registered: RwLock::default(), described: RwLock::default() }
    }

    pub fn learn(&self, id: SchemaId, schema: S) {
        insert(&mut self.registered.write(), SCHEMAS_MAX, id, (Arc::new(schema), BTreeMap::new()));
    }

    /// Returns a frame's decoder and payload. An error of `fetch` is not cached: the registry may
    /// have the schema later. No lock is held during `fetch` or `compile`.
    pub fn registered<'a>(
        &self,
        frame: &Frame<'a>,
        fetch: impl Fn(SchemaId) -> Result<S>,
        compile: impl FnOnce(&S, &[usize]) -> Result<D>,
    ) -> Result<(Arc<D>, &'a [u8])> {
        self.find(frame, fetch, compile).map(|(found, payload)| (found.decoder, payload))
    }

    /// As [`registered`](Self::registered). `recent` must be used with no other decoders.
    pub fn registered_after<'r, 'a>(
        &self,
        recent: &'r mut Recent<D>,
        frame: &Frame<'a>,
        fetch: impl Fn(SchemaId) -> Result<S>,
        compile: impl FnOnce(&S, &[usize]) -> Result<D>,
    ) -> Result<(&'r D, &'a [u8])> {
        let payload = recent.0.as_ref().and_then(|last| last.payload(frame));
        match (&mut recent.0, payload) {
            (Some(last), Some(payload)) => Ok((&*last.decoder, payload)),
            (slot, _) => {
                let (found, payload) = self.find(frame, fetch, compile)?;
                Ok((&*slot.insert(found).decoder, payload))
            }
        }
    }

    fn find<'a>(
        &self,
        frame: &Frame<'a>,
        fetch: impl Fn(SchemaId) -> Result<S>,
        compile: impl FnOnce(&S, &[usize]) -> Result<D>,
    ) -> Result<(Found<D>, &'a [u8])> {
        let id = frame.id;
        let (schema, message, payload) = loop {
            if let Some((schema, decoders)) = self.registered.read().get(&frame.id) {
                let (message, payload) = split(frame, (self.is_protobuf)(schema))?;
                match decoders.get(&message) {
                    Some(found) => {
                        return Ok((Found { id, decoder: found.clone()?, message }, payload));
                    }
                    None => break (Arc::clone(schema), message, payload),
                }
            }
            self.learn(frame.id, fetch(frame.id)?);
        };
        let made = compile(&schema, &message).map(Arc::new);
        if let Some((_, decoders)) = self.registered.write().get_mut(&frame.id) {
            insert(decoders, MESSAGES_MAX, message.clone(), made.clone());
        }
        Ok((Found { id, message, decoder: made? }, payload))
    }

    /// As [`registered`](Self::registered) without a lock, for a reader that is not shared. `None`
    /// until it has [learned](Self::learn) the schema.
    pub fn learned<'a>(
        &mut self,
        frame: &Frame<'a>,
        compile: impl FnOnce(&S, &[usize]) -> D,
    ) -> Result<Option<(&D, &'a [u8])>> {
        let Some((schema, decoders)) = self.registered.get_mut().get_mut(&frame.id) else {
            return Ok(None);
        };
        let schema: &S = schema;
        let (message, payload) = split(frame, (self.is_protobuf)(schema))?;
        if decoders.len() > MESSAGES_MAX {
            decoders.clear();
        }
        let found =
            decoders.entry(message).or_insert_with_key(|it| Ok(Arc::new(compile(schema, it))));
        Ok(Some((found.as_deref().map_err(Error::clone)?, payload)))
    }

    /// As [`Event::parse`]. A schema that [`described`](Self::described) knows is only compared.
    pub fn event<'a>(&self, bytes: &'a [u8], schema_header: Option<&'a [u8]>) -> Result<Event<'a>> {
        Event::parse_known(bytes, schema_header, &|rest| {
            let described = self.described.read();
            described.keys().find(|schema| rest.starts_with(schema.as_str())).map(String::len)
        })
    }

    /// Returns the decoder for the member `schema` of an [`Event::Described`].
    pub fn described(
        &self,
        schema: &str,
        compile: impl FnOnce(Box<dyn Payload>) -> Result<D>,
    ) -> Result<Arc<D>> {
        if let Some(found) = self.described.read().get(schema) {
            return found.clone();
        }
        let payload = JsonPayload::parse(schema).map_err(Error::from);
        let made = payload.and_then(|payload| compile(Box::new(payload))).map(Arc::new);
        insert(&mut self.described.write(), DESCRIBED_MAX, schema.to_owned(), made.clone());
        made
    }
}

/// Returns Protobuf's message indexes and the payload.
fn split<'a>(frame: &Frame<'a>, is_protobuf: bool) -> Result<(Vec<usize>, &'a [u8])> {
    if !is_protobuf {
        return Ok((Vec::new(), frame.payload()));
    }
    let unframed = || Error::invalid("the record has no valid Protobuf message indexes");
    frame.protobuf_payload().ok_or_else(unframed)
}

fn insert<K: Ord, V>(cache: &mut BTreeMap<K, V>, max: usize, key: K, value: V) {
    if cache.len() >= max {
        cache.clear();
    }
    cache.insert(key, value);
}
