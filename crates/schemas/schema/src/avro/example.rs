//! An example record for an Avro schema, in readable JSON.

use super::readable::Meaning;
use super::{Kind, Schema, TypeId, Types};
use crate::json::write_text;
use crate::limits::{EXAMPLE_BYTES, MAX_RECORD_LEVELS, MAX_SCHEMA_BYTES};
use crate::{Error, base64};

impl Schema {
    /// A value that [`Schema::record_from_json`] accepts in [`Style::Readable`](crate::Style).
    ///
    /// # Errors
    /// Every value of the schema is infinite or too large.
    pub fn example(&self) -> Result<String, Error> {
        let mut example = Example { types: &self.types, open: Vec::new(), out: String::new() };
        example.value(self.top)?;
        Ok(example.out)
    }
}

struct Example<'a> {
    types: &'a Types,
    /// The types that enclose the current value.
    open: Vec<TypeId>,
    out: String,
}

impl Example<'_> {
    /// Whether an optional value is shown: not where a type recurs, or in a long example.
    fn shows(&self, id: TypeId) -> bool {
        self.out.len() < EXAMPLE_BYTES && !self.open.contains(&id)
    }

    fn value(&mut self, id: TypeId) -> Result<(), Error> {
        let of = &self.types[id];
        let size = if let Kind::Fixed(fixed) = &of.kind { fixed.size } else { 0 };
        if self.open.len() > MAX_RECORD_LEVELS || self.out.len() + size > MAX_SCHEMA_BYTES {
            return Err(Error::TooLarge { what: "bytes of an example", limit: MAX_SCHEMA_BYTES });
        }
        if let Some(meaning) = Meaning::of(of) {
            self.out.push_str(&meaning.example());
            return Ok(());
        }
        self.open.push(id);
        match &of.kind {
            Kind::Null => self.out.push_str("null"),
            Kind::Boolean => self.out.push_str("true"),
            Kind::Int | Kind::Long => self.out.push('1'),
            Kind::Float | Kind::Double => self.out.push_str("1.5"),
            Kind::String => self.out.push_str(r#""string""#),
            Kind::Bytes => write_text(&mut self.out, &base64::encode(b"bytes")),
            Kind::Fixed(_) => write_text(&mut self.out, &base64::encode(&vec![0; size])),
            Kind::Enum(of) => write_text(&mut self.out, of.symbols.first().map_or("", |it| it)),
            Kind::Array(items) => self.container("[", "", *items, "]")?,
            Kind::Map(values) => self.container("{", r#""key":"#, *values, "}")?,
            Kind::Union(branches) => {
                let rank = |id: &&TypeId| match self.types[**id].kind {
                    Kind::Null => 1,
                    _ if self.shows(**id) => 0,
                    _ => 2 + usize::from(self.open.contains(id)),
                };
                match branches.iter().min_by_key(rank) {
                    Some(branch) => self.value(*branch)?,
                    None => self.out.push_str("null"),
                }
            }
            Kind::Record(record) => {
                self.out.push('{');
                for (at, field) in record.fields.iter().enumerate() {
                    self.out.push_str(if at > 0 { "," } else { "" });
                    write_text(&mut self.out, &field.name);
                    self.out.push(':');
                    self.value(field.kind)?;
                }
                self.out.push('}');
            }
        }
        self.open.pop();
        Ok(())
    }

    fn container(&mut self, open: &str, key: &str, item: TypeId, close: &str) -> Result<(), Error> {
        self.out.push_str(open);
        // The container itself is open a second time if its record recurs by another way.
        let recurs = self.open.split_last().is_some_and(|(own, outer)| outer.contains(own));
        if self.shows(item) && !recurs {
            self.out.push_str(key);
            self.value(item)?;
        }
        self.out.push_str(close);
        Ok(())
    }
}
