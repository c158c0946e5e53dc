//! The text that a registry stores: a schema as Avro for Java prints it.

use std::collections::HashSet;

use super::types::{Named, Order};
use super::{Field, Kind, Name, TypeId, Types};
use crate::Error;
use crate::json::{Object, write_text};
use crate::limits::MAX_NESTING;

/// Prints a type. Each named type is defined at its first occurrence, unless it is known.
pub(super) fn print(types: &Types, top: TypeId, known: &[String]) -> Result<String, Error> {
    let written = known.iter().cloned().collect();
    let mut printer = Printer { types, out: String::new(), written, depth: 0 };
    printer.schema(top, None)?;
    Ok(printer.out)
}

struct Printer<'a> {
    types: &'a Types,
    out: String,
    /// Full names of types that are not defined again.
    written: HashSet<String>,
    /// The current nesting depth.
    depth: usize,
}

impl<'a> Printer<'a> {
    fn open(&mut self, bracket: char) -> Result<(), Error> {
        if self.depth == MAX_NESTING {
            let what = "levels of nested types, as JSON";
            return Err(Error::TooLarge { what, limit: MAX_NESTING });
        }
        self.depth += 1;
        self.out.push(bracket);
        Ok(())
    }

    fn close(&mut self, bracket: char) {
        self.depth -= 1;
        self.out.push(bracket);
    }

    /// The start of a field after the first.
    fn field(&mut self, name: &str) {
        self.out.push(',');
        write_text(&mut self.out, name);
        self.out.push(':');
    }

    fn text_field(&mut self, name: &str, value: &str) {
        self.field(name);
        write_text(&mut self.out, value);
    }

    fn properties(&mut self, properties: &Object) {
        for (name, value) in properties {
            self.field(name);
            value.write(&mut self.out);
        }
    }

    fn list<T>(
        &mut self,
        items: &'a [T],
        mut print: impl FnMut(&mut Self, &'a T) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.open('[')?;
        for (at, item) in items.iter().enumerate() {
            if at > 0 {
                self.out.push(',');
            }
            print(self, item)?;
        }
        self.close(']');
        Ok(())
    }

    fn texts(&mut self, texts: &[String]) {
        for (at, text) in texts.iter().enumerate() {
            self.out.push(if at > 0 { ',' } else { '[' });
            write_text(&mut self.out, text);
        }
        self.out.push_str(if texts.is_empty() { "[]" } else { "]" });
    }

    fn schema(&mut self, id: TypeId, namespace: Option<&str>) -> Result<(), Error> {
        let of = &self.types[id];
        if let Kind::Union(branches) = &of.kind {
            return self.list(branches, |printer, branch| printer.schema(*branch, namespace));
        }
        if let Some(named) = of.kind.named() {
            return self.named(id, &named, namespace);
        }
        let word = of.kind.word();
        let (Kind::Array(part) | Kind::Map(part)) = of.kind else {
            if of.properties.is_empty() {
                write_text(&mut self.out, word);
            } else {
                self.open('{')?;
                self.out.push_str("\"type\":");
                write_text(&mut self.out, word);
                self.properties(&of.properties);
                self.close('}');
            }
            return Ok(());
        };
        self.open('{')?;
        self.out.push_str("\"type\":");
        write_text(&mut self.out, word);
        self.field(if word == "array" { "items" } else { "values" });
        self.schema(part, namespace)?;
        self.properties(&of.properties);
        self.close('}');
        Ok(())
    }

    fn named(&mut self, id: TypeId, named: &Named<'a>, around: Option<&str>) -> Result<(), Error> {
        let Name { name, namespace } = named.name;
        if !self.written.insert(named.name.full()) {
            write_text(&mut self.out, &named.name.qualified(around));
            return Ok(());
        }
        let of = &self.types[id];
        let is_error = matches!(&of.kind, Kind::Record(record) if record.is_error);
        self.open('{')?;
        self.out.push_str("\"type\":");
        write_text(&mut self.out, if is_error { "error" } else { of.kind.word() });
        self.text_field("name", name);
        if namespace.as_deref() != around {
            self.text_field("namespace", namespace.as_deref().unwrap_or_default());
        }
        if let Some(doc) = named.doc {
            self.text_field("doc", doc);
        }
        match &of.kind {
            Kind::Record(record) => {
                self.field("fields");
                let inside = namespace.as_deref();
                self.list(&record.fields, |printer, field| printer.record_field(field, inside))?;
            }
            Kind::Enum(of) => {
                self.field("symbols");
                self.texts(&of.symbols);
                if let Some(default) = &of.default {
                    self.text_field("default", default);
                }
            }
            Kind::Fixed(fixed) => {
                self.field("size");
                self.out.push_str(&fixed.size.to_string());
            }
            _ => {}
        }
        self.properties(&of.properties);
        if !named.aliases.is_empty() {
            self.field("aliases");
            let inside = namespace.as_deref();
            let aliases: Vec<_> = named.aliases.iter().map(|name| name.qualified(inside)).collect();
            self.texts(&aliases);
        }
        self.close('}');
        Ok(())
    }

    fn record_field(&mut self, field: &'a Field, namespace: Option<&str>) -> Result<(), Error> {
        self.open('{')?;
        self.out.push_str("\"name\":");
        write_text(&mut self.out, &field.name);
        self.field("type");
        self.schema(field.kind, namespace)?;
        if let Some(doc) = &field.doc {
            self.text_field("doc", doc);
        }
        if let Some(default) = &field.default {
            self.field("default");
            default.write(&mut self.out);
        }
        match field.order {
            Order::Ascending => {}
            Order::Descending => self.text_field("order", "descending"),
            Order::Ignore => self.text_field("order", "ignore"),
        }
        if !field.aliases.is_empty() {
            self.field("aliases");
            self.texts(&field.aliases);
        }
        self.properties(&field.properties);
        self.close('}');
        Ok(())
    }
}
