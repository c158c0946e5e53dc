//! Passes over Avro values without making anything of them.

use super::{Input, Translation, too_large};
use crate::avro::{Kind, Schema, TypeId};
use crate::{Error, Style};

impl Schema {
    /// Checks a record that this schema wrote. It is valid if [`Schema::record_to_json`] reads it.
    pub fn check_record(&self, record: &[u8]) -> Result<(), Error> {
        let mut input = Translation::new(&self.types, &self.types, record, Style::Standard);
        input.pass(self.top, Care::Values)?;
        input.end()
    }
}

/// What must be valid in a value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Care {
    /// What is needed to find its end.
    Lengths,
    Values,
}

impl Translation<'_> {
    /// Skips a value that the reader schema lacks.
    pub(super) fn skip(&mut self, writer: TypeId) -> Result<(), Error> {
        self.pass(writer, Care::Lengths)
    }

    fn pass(&mut self, writer: TypeId, care: Care) -> Result<(), Error> {
        self.check_depth()?;
        self.skips_left = self.skips_left.checked_sub(1).ok_or_else(too_large)?;
        match (&self.writer[writer].kind, care) {
            (Kind::Null, _) => {}
            (Kind::Boolean, Care::Values) => _ = self.take(Input::boolean)?,
            (Kind::Int, Care::Values) => _ = self.take(Input::int)?,
            (Kind::String, Care::Values) => _ = self.take(Input::text)?,
            (Kind::Enum(of), Care::Values) => _ = self.symbol(of, of)?,
            (Kind::Boolean, _) => _ = self.take(|bytes| bytes.fixed(1))?,
            (Kind::Int | Kind::Long | Kind::Enum(_), _) => _ = self.take(Input::long)?,
            (Kind::Float, _) => _ = self.take(Input::float)?,
            (Kind::Double, _) => _ = self.take(Input::double)?,
            (Kind::Bytes | Kind::String, _) => _ = self.take(Input::bytes)?,
            (Kind::Fixed(fixed), _) => _ = self.take(|bytes| bytes.fixed(fixed.size))?,
            (Kind::Union(branches), _) => {
                let index = self.take(|bytes| bytes.index(branches.len(), "union branches"))?;
                self.pass(branches[index], care)?;
            }
            (Kind::Record(record), _) => {
                for field in &record.fields {
                    self.path.enter(&field.name);
                    self.pass(field.kind, care)?;
                    self.path.leave();
                }
            }
            (Kind::Array(items), _) => self.pass_items(*items, false, care)?,
            (Kind::Map(values), _) => self.pass_items(*values, true, care)?,
        }
        Ok(())
    }

    fn pass_items(&mut self, items: TypeId, has_keys: bool, care: Care) -> Result<(), Error> {
        let mut at = 0;
        while let Some(count) = self.take(Input::block)? {
            for _ in 0..count {
                let before = self.bytes.left();
                if has_keys && care == Care::Values {
                    let key = self.take(Input::text)?;
                    self.path.enter(key);
                } else {
                    if has_keys {
                        self.take(Input::bytes)?;
                    }
                    self.path.enter_index(at);
                }
                self.pass(items, care)?;
                self.take(|bytes| bytes.item_since(before))?;
                self.path.leave();
                at += 1;
            }
        }
        Ok(())
    }
}
