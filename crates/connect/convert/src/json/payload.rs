//! JSON with one given schema of Kafka Connect.

use std::sync::Arc;

use bytes::Bytes;
use connector::{Schema, Value};

use super::{Options, direct, json, read, schemas, utf8, view, write};
use crate::{Error, Item, Payload, Projection};

const OPTIONS: Options = Options::EXACT;

/// The codec of the member `payload` that `JsonConverter` writes. A null is never replaced by a default.
pub struct JsonPayload {
    pub schema: Arc<Schema>,
    /// Whether the schema [suits](direct::suits) the direct reader.
    is_direct: bool,
}

impl JsonPayload {
    pub fn new(schema: Arc<Schema>) -> Self {
        JsonPayload { is_direct: direct::suits(&schema), schema }
    }

    /// Takes the text of the member `schema`.
    ///
    /// # Errors
    /// It is not a schema.
    pub fn parse(schema: &str) -> Result<Self, Error> {
        schemas::read(&json(schema)?, OPTIONS)?
            .map(Self::new)
            .ok_or_else(|| Error::data("the schema is null"))
    }
}

impl Payload for JsonPayload {
    fn schema(&self) -> &Arc<Schema> {
        &self.schema
    }

    fn read(&self, bytes: &Bytes) -> Result<Value, Error> {
        let text = utf8(bytes)?;
        match self.is_direct.then(|| direct::value(&self.schema, text, OPTIONS)).flatten() {
            Some(value) => Ok(value),
            None => read::value(Some(&self.schema), Some(&view(text)?), OPTIONS),
        }
    }

    fn project<'a>(
        &self,
        bytes: &'a [u8],
        projection: &Projection,
        items: &mut [Item<'a>],
    ) -> Result<(), Error> {
        let text = utf8(bytes)?;
        let wanted = &projection.root;
        if !self.is_direct || direct::project(&self.schema, text, OPTIONS, wanted, items).is_none()
        {
            items.fill(Item::default());
            wanted.pick(read::value(Some(&self.schema), Some(&view(text)?), OPTIONS)?, items);
        }
        Ok(())
    }

    fn write(&self, value: &Value, out: &mut Vec<u8>) -> Result<(), Error> {
        let mut text = String::new();
        write::value(&mut text, Some(&self.schema), value, OPTIONS)?;
        out.extend_from_slice(text.as_bytes());
        Ok(())
    }
}
