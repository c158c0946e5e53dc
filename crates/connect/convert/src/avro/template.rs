//! Writes and reads values that differ from a known one in a single field, such as the change events of
//! a load. The bytes before and after that field are only copied or compared.

use ::schema::framing;
use bytes::Bytes;
use connector::Value;

use super::Options;
use super::binary;
use super::read_schema::{Form, Node};
use crate::Error;

/// The bytes of a value, with a gap for one field.
pub struct Template {
    bytes: Bytes,
    /// The lengths of what precedes and follows the field.
    before: usize,
    after: usize,
    field: Node,
    derived: Option<Options>,
}

impl Template {
    /// `None` unless `bytes` are a schema ID and then `value`, as `node` writes it.
    pub(super) fn new(
        node: &Node,
        derived: Option<Options>,
        value: &Value,
        bytes: &Bytes,
        field: usize,
    ) -> Option<Self> {
        let (Form::Record(nodes), Value::Struct(values)) = (&node.form, value) else { return None };
        let mut encoded = bytes.get(..framing::prefix(0).len())?.to_vec();
        let mut gap = None;
        for (index, (node, value)) in nodes.iter().zip(values).enumerate() {
            let start = encoded.len();
            binary::write(&mut encoded, node, value, derived).ok()?;
            if index == field {
                gap = Some(start..encoded.len());
            }
        }
        let gap = gap.filter(|_| encoded == **bytes)?;
        Some(Template {
            bytes: bytes.clone(),
            before: gap.start,
            after: bytes.len() - gap.end,
            field: nodes[field].clone(),
            derived,
        })
    }

    fn ends(&self) -> [&[u8]; 2] {
        [&self.bytes[..self.before], &self.bytes[self.bytes.len() - self.after..]]
    }

    /// Appends the value whose field is `field`.
    ///
    /// # Errors
    /// It does not match its schema. A part of it may have been appended.
    pub fn write(&self, field: &Value, out: &mut Vec<u8>) -> Result<(), Error> {
        let [before, after] = self.ends();
        out.extend_from_slice(before);
        binary::write(out, &self.field, field, self.derived)?;
        out.extend_from_slice(after);
        Ok(())
    }

    /// Returns the field of a value; `None` if the value is invalid, or differs in more than that.
    pub fn read(&self, bytes: &Bytes) -> Option<Value> {
        let [before, after] = self.ends();
        let field = bytes.strip_prefix(before)?.strip_suffix(after)?;
        binary::read(&bytes.slice_ref(field), &self.field).ok()
    }
}
