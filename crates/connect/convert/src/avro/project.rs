//! Reads the wanted fields of Avro data, and skips the others.

use super::binary::{Decoder, malformed};
use super::read_schema::{Form, Node};
use crate::projection::Wanted;
use crate::{Error, Item};

impl<'a> Decoder<'a> {
    pub(super) fn project(
        &mut self,
        node: &Node,
        wanted: &Wanted,
        items: &mut [Item<'a>],
    ) -> Result<(), Error> {
        let node = self.present(node)?;
        let item = match &node.form {
            Form::Record(fields) if wanted.fields.is_some() => {
                for (at, field) in fields.iter().enumerate() {
                    match wanted.field(at) {
                        Some(wanted) => self.project(field, wanted, items)?,
                        None => self.skip(field)?,
                    }
                }
                Item::entered()
            }
            Form::String => Item::Text(self.input.text().map_err(malformed)?),
            Form::Bytes => Item::Bytes(self.input.bytes().map_err(malformed)?),
            _ if wanted.fields.is_none() => Item::Value(self.value(node)?),
            _ => {
                wanted.pick(self.value(node)?, items);
                return Ok(());
            }
        };
        items[wanted.item] = item;
        Ok(())
    }

    /// Reads the branch of an optional value.
    #[inline]
    fn present<'n>(&mut self, node: &'n Node) -> Result<&'n Node, Error> {
        let Form::Optional(nodes) = &node.form else { return Ok(node) };
        Ok(&nodes[self.input.index(nodes.len(), "union branches").map_err(malformed)?])
    }

    /// Passes over a value. It is inlined into the loop over a record's fields, which are mostly scalars.
    #[inline]
    fn skip(&mut self, node: &Node) -> Result<(), Error> {
        let node = self.present(node)?;
        let skipped = match &node.form {
            Form::Null => Ok(()),
            Form::Boolean => self.input.boolean().map(drop),
            Form::Int | Form::Long | Form::Enum(_) => self.input.long().map(drop),
            Form::Float => self.input.fixed(4).map(drop),
            Form::Double => self.input.fixed(8).map(drop),
            Form::Fixed(size) => self.input.fixed(*size).map(drop),
            Form::Bytes | Form::String => self.input.bytes().map(drop),
            _ => return self.skip_nested(node),
        };
        skipped.map_err(malformed)
    }

    /// Values may take no bytes, so they count as if they were made.
    #[inline(never)]
    fn skip_nested(&mut self, node: &Node) -> Result<(), Error> {
        match &node.form {
            Form::Record(fields) => {
                self.memory.take(fields.len())?;
                fields.iter().try_for_each(|field| self.skip(field))
            }
            Form::Optional(nodes) | Form::Union(nodes) => {
                let at = self.input.index(nodes.len(), "union branches").map_err(malformed)?;
                self.skip(&nodes[at])
            }
            Form::Array(item) => self.skip_items(None, item),
            Form::Map(key, item) => self.skip_items(Some(key), item),
            _ => self.value(node).map(drop),
        }
    }

    fn skip_items(&mut self, key: Option<&Node>, item: &Node) -> Result<(), Error> {
        while let Some(count) = self.input.block().map_err(malformed)? {
            for _ in 0..count {
                let before = self.input.left();
                if let Some(key) = key {
                    self.skip(key)?;
                }
                self.skip(item)?;
                self.input.item_since(before).map_err(malformed)?;
            }
        }
        Ok(())
    }
}
