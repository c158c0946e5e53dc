//! Reads Avro binary as a [tree](crate::tree) of a reader schema.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use super::{Input, Translation};
use crate::avro::encode::{Form, Writer};
use crate::avro::tree::read_scalar;
use crate::avro::{Field, Kind, Record, Schema, Type, TypeId};
use crate::tree::{Budget, Node, Value, inline_tags};
use crate::{Error, Style};

impl Schema {
    /// A record that this schema wrote, with the fields, tags and defaults of `reader`.
    pub fn read_tree_of(
        &self,
        reader: &Schema,
        record: &[u8],
        budget: &Budget,
    ) -> Result<Node, Error> {
        let input = Translation::new(&self.types, &reader.types, record, Style::Standard);
        let mut resolver = Resolver { input, reader, budget, defaults: HashMap::new() };
        let tree = resolver.node(self.top, reader.top, 0)?;
        resolver.input.end().map(|()| tree)
    }
}

struct Resolver<'a> {
    input: Translation<'a>,
    reader: &'a Schema,
    budget: &'a Budget,
    /// The encoded defaults of the reader's fields, by the fields' addresses.
    defaults: HashMap<*const Field, Vec<u8>>,
}

impl Resolver<'_> {
    fn node(
        &mut self,
        mut writer: TypeId,
        mut reader: TypeId,
        depth: usize,
    ) -> Result<Node, Error> {
        self.budget.enter(depth)?;
        let (writers, readers, mut branch) = (self.input.writer, self.input.reader, 0);
        if let Kind::Union(branches) = &writers[writer].kind {
            let at = self.input.take(|bytes| bytes.index(branches.len(), "union branches"))?;
            writer = branches[at];
        }
        if let Kind::Union(branches) = &readers[reader].kind {
            branch = self.input.resolve(writer, reader, branches)?;
            reader = branches[branch];
        }
        let value = match (&writers[writer].kind, &readers[reader].kind) {
            (Kind::Array(written), Kind::Array(read)) => {
                let mut items = Vec::new();
                while let Some(count) = self.input.take(Input::block)? {
                    for _ in 0..count {
                        items.push(self.node(*written, *read, depth + 1)?);
                    }
                }
                Value::List(items)
            }
            (Kind::Map(written), Kind::Map(read)) => {
                let mut entries = Vec::new();
                while let Some(count) = self.input.take(Input::block)? {
                    for _ in 0..count {
                        let key = Value::Text(self.input.take(Input::text)?.to_owned());
                        entries.push((key, self.node(*written, *read, depth + 1)?));
                    }
                }
                Value::Map(entries)
            }
            (Kind::Record(written), Kind::Record(read)) => self.record(written, read, depth + 1)?,
            (Kind::Enum(written), Kind::Enum(read)) => {
                let symbol = self.input.symbol(written, read)?;
                self.budget.spend(symbol.len())?;
                Value::Text(symbol.to_owned())
            }
            (written, _) => return Ok(Node { branch, ..self.scalar(written, &readers[reader])? }),
        };
        Ok(Node { branch, ..Node::from(value) })
    }

    fn scalar(&mut self, written: &Kind, read: &Type) -> Result<Node, Error> {
        let input = &mut self.input;
        let (name, number) = match (written, &read.kind) {
            // Avro specifies these promotions, although they can round.
            (Kind::Int | Kind::Long, Kind::Float) => {
                ("FLOAT", f64::from(input.take(Input::long)? as f32))
            }
            (Kind::Int | Kind::Long, Kind::Double) => ("DOUBLE", input.take(Input::long)? as f64),
            (Kind::Float, Kind::Double) => ("DOUBLE", f64::from(input.take(Input::float)?)),
            _ if is_encoded_alike(written, &read.kind) => {
                return input.take(|bytes| read_scalar(read, bytes));
            }
            _ => return Err(input.mismatch(written, &read.kind)),
        };
        Ok(Node { primitive: Some(name), ..Node::from(Value::Double(number)) })
    }

    fn record(&mut self, written: &Record, read: &Record, depth: usize) -> Result<Value, Error> {
        let scope = read.name.full();
        self.budget.spend(scope.len() + written.fields.len())?;
        let mut nodes: Vec<Option<Node>> = read.fields.iter().map(|_| None).collect();
        for field in &written.fields {
            match read.positions.get(&field.name).or_else(|| read.aliased.get(&field.name)) {
                Some(&at) => {
                    nodes[at] = Some(self.node(field.kind, read.fields[at].kind, depth)?)
                }
                None => self.input.skip(field.kind)?,
            }
        }
        let mut fields = Vec::new();
        for (field, node) in read.fields.iter().zip(nodes) {
            let node = node.map_or_else(|| self.default(field, depth), Ok)?;
            let tags = inline_tags(&field.properties);
            fields.push(self.budget.field(&scope, &field.name, tags, node)?);
        }
        Ok(Value::Record(fields))
    }

    fn default(&mut self, field: &Field, depth: usize) -> Result<Node, Error> {
        let bytes = match self.defaults.entry(std::ptr::from_ref(field)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => {
                let default = self.input.default_of(field)?;
                let writer = Writer::new(self.input.reader, Form::Default);
                unknown.insert(writer.finish(field.kind, &default.into())?)
            }
        };
        self.budget.spend(bytes.len())?;
        self.reader.read_node(field.kind, &mut Input::new(bytes), self.budget, depth)
    }
}

fn is_encoded_alike(written: &Kind, read: &Kind) -> bool {
    match (written, read) {
        (Kind::Fixed(written), Kind::Fixed(read)) => written.size == read.size,
        (Kind::Int, Kind::Long) | (Kind::Bytes, Kind::String) | (Kind::String, Kind::Bytes) => true,
        _ => std::mem::discriminant(written) == std::mem::discriminant(read),
    }
}
