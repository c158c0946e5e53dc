//! Avro data in exactly the form of a given schema.

use std::sync::Arc;

use bytes::Bytes;
use connector::{Schema, Value};

use super::binary::Decoder;
use super::read_schema::{self, Form, Node};
use super::recursion::Records;
use crate::payload::Purpose;
use crate::{Error, Item, Payload, Projection};

pub(crate) fn payload(
    text: &str,
    references: &[(String, String)],
    purpose: Purpose,
) -> Result<Box<dyn Payload>, Error> {
    let records = match purpose {
        Purpose::Connect => None,
        Purpose::Finite => Some(Arc::default()),
        Purpose::Table => Some(Arc::new(Records::as_json(text, references)?)),
    };
    let root = read_schema::read_with_logical_names(text, references, records.as_ref())?;
    Ok(Box::new(AvroPayload { root, _records: records }))
}

struct AvroPayload {
    root: Node,
    /// Its nodes refer to these weakly.
    _records: Option<Arc<Records>>,
}

impl Payload for AvroPayload {
    fn schema(&self) -> &Arc<Schema> {
        &self.root.schema
    }

    fn read(&self, payload: &Bytes) -> Result<Value, Error> {
        self.root.read(payload)
    }

    fn project<'a>(
        &self,
        payload: &'a [u8],
        projection: &Projection,
        items: &mut [Item<'a>],
    ) -> Result<(), Error> {
        // Confluent's serializers write no length if the whole value is bytes.
        if matches!(self.root.form, Form::Bytes) {
            items[projection.root.item] = Item::Bytes(payload);
            return Ok(());
        }
        let mut decoder = Decoder::new(payload, None);
        decoder.project(&self.root, &projection.root, items)?;
        decoder.finish()
    }

    fn write(&self, value: &Value, out: &mut Vec<u8>) -> Result<(), Error> {
        let start = out.len();
        self.root.write(value, out, None).inspect_err(|_| out.truncate(start))
    }
}
