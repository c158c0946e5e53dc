//! A record inside itself. Kafka Connect has no schema for it, so it is read as its bytes, or
//! as JSON.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};

use ::schema::avro::Schema as AvroSchema;
use ::schema::{Checks, ReferencedSchema, Style};
use connector::Value;

use super::binary::{Decoder, malformed};
use super::read_schema::{Form, Node};
use crate::Error;

/// Bounds the time and memory for values that take no bytes.
const STEPS_PER_BYTE_MAX: usize = 16;
const STEPS_MIN: usize = 10_000;

/// What the recursive records of a schema are read with.
#[derive(Default)]
pub(super) struct Records {
    /// The named types, once all are read.
    pub(super) named: OnceLock<HashMap<String, Option<Node>>>,
    /// Set for a table, where they become JSON.
    pub(super) json: Option<AvroSchema>,
}

impl Records {
    pub(super) fn as_json(text: &str, references: &[(String, String)]) -> Result<Self, Error> {
        let references: Vec<_> =
            references.iter().map(|(name, schema)| ReferencedSchema { name, schema }).collect();
        let schema = AvroSchema::parse(text, &references, Checks::Stored)
            .map_err(|error| Error::Data(format!("invalid schema: {error}")))?;
        Ok(Records { named: OnceLock::new(), json: Some(schema) })
    }
}

#[derive(Clone, Debug)]
pub(super) struct Recursion {
    name: String,
    records: Weak<Records>,
}

impl Recursion {
    pub(super) fn new(name: &str, records: &Arc<Records>) -> Self {
        Recursion { name: name.to_owned(), records: Arc::downgrade(records) }
    }

    /// Takes one value. The data decides its depth, so this does not recurse.
    pub(super) fn take(&self, decoder: &mut Decoder<'_>) -> Result<Value, Error> {
        let invalid = || Error::data("invalid Avro data in a recursive record");
        let records = self.records.upgrade().ok_or_else(invalid)?;
        let named = |name: &str| {
            records.named.get().and_then(|all| all.get(name)?.as_ref()).ok_or_else(invalid)
        };
        // Each node with the items left in its block, if it is an array or a map.
        let (start, mut pending, mut steps) =
            (decoder.position(), vec![(named(&self.name)?, 0)], 0);
        while let Some((node, left)) = pending.pop() {
            steps += 1;
            if steps + pending.len() > STEPS_MIN + STEPS_PER_BYTE_MAX * (decoder.position() - start)
            {
                return Err(invalid());
            }
            match &node.form {
                Form::Recursive(inner) => pending.push((named(&inner.name)?, 0)),
                Form::Record(fields) => pending.extend(fields.iter().rev().map(|field| (field, 0))),
                Form::Optional(nodes) | Form::Union(nodes) => {
                    let at = decoder.input.index(nodes.len(), "union branches");
                    pending.push((&nodes[at.map_err(|_| invalid())?], 0));
                }
                Form::Array(_) | Form::Map(..) if left == 0 => {
                    let count = decoder.input.block().map_err(malformed)?;
                    pending.extend(count.map(|count| (node, count)));
                }
                Form::Array(item) => pending.extend([(node, left - 1), (&**item, 0)]),
                Form::Map(key, item) => {
                    pending.extend([(node, left - 1), (&**item, 0), (&**key, 0)])
                }
                _ => drop(decoder.value(node)?),
            }
        }
        let bytes = &decoder.source[start..decoder.position()];
        let Some(schema) = &records.json else { return Ok(decoder.share(bytes)) };
        let json = schema.part_to_json(&self.name, bytes, Style::Readable);
        json.map(Value::text).map_err(|error| Error::data(error.to_string()))
    }
}
