//! The form that `normalize=true` stores: fully qualified type names, and elements sorted where
//! their order is irrelevant.

mod options;

use std::sync::Arc;

use indexmap::IndexMap;
use sorting::SharedSort as _;

use super::elements::{
    Definition, Enum, Extend, Extensions, Field, File, Group, Kind, Message, Reserved, Syntax,
    is_scalar,
};
use super::names::{Names, join};

pub(super) fn normalize(file: &File, names: &Names) -> File {
    let scope = file.package.clone().unwrap_or_default();
    let normal = Normal { names };
    let mut file = file.clone();
    file.syntax = file.syntax.filter(|syntax| *syntax == Syntax::Proto3);
    for imports in [&mut file.imports, &mut file.public_imports] {
        imports.shared_sort();
        imports.dedup();
    }
    file.options = normal.options(&file.options, &scope);
    file.types = normal.types(&file.types, &scope);
    file.extends = normal.extends(&file.extends, &scope);
    for service in &mut file.services {
        service.options = normal.options(&service.options, &scope);
        for call in &mut service.calls {
            call.options = normal.options(&call.options, &scope);
            call.request = normal.full_name(&call.request, &scope);
            call.response = normal.full_name(&call.response, &scope);
        }
    }
    file
}

struct Normal<'a> {
    names: &'a Names,
}

impl Normal<'_> {
    fn full_name(&self, written: &str, scope: &str) -> String {
        match self.names.resolve(written, scope) {
            Some((full, _)) => format!(".{full}"),
            None => written.to_owned(),
        }
    }

    /// Types in declaration order, which records refer to, without map entries.
    fn types(&self, types: &[Definition], scope: &str) -> Vec<Definition> {
        let types = types.iter().filter(|of| !of.message().is_some_and(|of| of.is_map_entry()));
        let types = types.map(|definition| match definition {
            Definition::Message(message) => {
                let name = join(Some(scope), &message.name);
                Definition::Message(Arc::new(self.message(message, &name)))
            }
            Definition::Enum(of) => {
                let name = join(Some(scope), &of.name);
                Definition::Enum(Arc::new(self.enumeration(of, &name)))
            }
        });
        types.collect()
    }

    fn message(&self, message: &Message, name: &str) -> Message {
        let mut oneofs: Vec<_> = message.oneofs.clone();
        oneofs.retain(|oneof| !oneof.fields.is_empty() || !oneof.groups.is_empty());
        for oneof in &mut oneofs {
            oneof.fields = self.fields(&oneof.fields, name);
            oneof.options = self.options(&oneof.options, name);
            oneof.groups.shared_sort_by_key(|group| group.number);
        }
        oneofs.shared_sort_by_key(|oneof| oneof.fields.first().map(|field| field.number));
        let mut groups = message.groups.clone();
        groups.shared_sort_by_key(|group| group.number);
        let single = |of: &Extensions| {
            let options = self.options(&of.options, name);
            let numbers = of.numbers.iter().cloned().map(one_number);
            numbers.map(|n| Extensions { numbers: vec![n], options: options.clone() }).collect()
        };
        let mut extensions: Vec<_> =
            message.extensions.iter().flat_map(|of| -> Vec<Extensions> { single(of) }).collect();
        extensions.shared_sort_by_key(|extensions| extensions.numbers.first().map(place));
        Message {
            name: message.name.clone(),
            reserved: reserved(&message.reserved),
            options: self.options(&message.options, name),
            fields: self.fields(&message.fields, name),
            oneofs,
            groups,
            extensions,
            extends: self.extends(&message.extends, name),
            types: self.types(&message.types, name),
        }
    }

    fn fields(&self, fields: &[Field], scope: &str) -> Vec<Field> {
        let mut fields: Vec<_> = fields.iter().map(|field| self.field(field, scope)).collect();
        fields.shared_sort_by_key(|field| field.number);
        fields
    }

    fn field(&self, field: &Field, scope: &str) -> Field {
        let mut field = field.clone();
        let is_number =
            matches!(&field.kind, Kind::Named(kind) if is_scalar(kind) && kind != "string");
        field.default =
            field.default.map(|text| if is_number { options::number(text) } else { text });
        // All options are sorted together.
        field.options = self.options(&field.all_options(), scope);
        (field.default, field.json_name) = (None, None);
        let full = |kind: &str| {
            if is_scalar(kind) { kind.to_owned() } else { self.full_name(kind, scope) }
        };
        field.kind = match &field.kind {
            Kind::Map(key, value) => Kind::Map(key.clone(), full(value)),
            Kind::Named(kind) => match self.map_of(kind, scope) {
                Some(map) => {
                    field.label = None;
                    map
                }
                None => Kind::Named(full(kind)),
            },
        };
        field
    }

    /// The map that a message of a descriptor stands for.
    fn map_of(&self, kind: &str, scope: &str) -> Option<Kind> {
        let (entry_name, known) = self.names.resolve(kind, scope)?;
        let entry = known.definition.message().filter(|message| message.is_map_entry())?;
        let part = |name| {
            let field = entry.fields.iter().find(|field| field.name == name)?;
            let Kind::Named(kind) = &field.kind else { return None };
            let is_word = is_scalar(kind);
            Some(if is_word { kind.clone() } else { self.full_name(kind, &entry_name) })
        };
        Some(Kind::Map(part("key")?, part("value")?))
    }

    fn enumeration(&self, of: &Enum, name: &str) -> Enum {
        let mut constants = of.constants.clone();
        constants.shared_sort_by(|a, b| (a.number, &a.name).cmp(&(b.number, &b.name)));
        for constant in &mut constants {
            constant.options = self.options(&constant.options, name);
        }
        let (reserved, options) = (reserved(&of.reserved), self.options(&of.options, name));
        Enum { name: of.name.clone(), reserved, options, constants }
    }

    /// One statement for each message that is extended.
    fn extends(&self, extends: &[Extend], scope: &str) -> Vec<Extend> {
        let mut merged: IndexMap<String, (Vec<Field>, Vec<Group>)> = IndexMap::new();
        for extend in extends {
            let (fields, groups) = merged.entry(self.full_name(&extend.name, scope)).or_default();
            fields.extend(self.fields(&extend.fields, scope));
            groups.extend_from_slice(&extend.groups);
        }
        let extends = merged.into_iter().map(|(name, (mut fields, mut groups))| {
            fields.shared_sort_by_key(|field| field.number);
            groups.shared_sort_by_key(|group| group.number);
            Extend { name, fields, groups }
        });
        extends.filter(|extend| !extend.fields.is_empty() || !extend.groups.is_empty()).collect()
    }
}

/// A statement for each number or name, names last.
fn reserved(statements: &[Vec<Reserved>]) -> Vec<Vec<Reserved>> {
    let mut values: Vec<_> = statements.iter().flatten().cloned().map(one_number).collect();
    values.shared_sort_by_key(place);
    values.into_iter().map(|value| vec![value]).collect()
}

fn one_number(value: Reserved) -> Reserved {
    match value {
        Reserved::Range(first, last) if first == last => Reserved::Number(first),
        other => other,
    }
}

fn place(value: &Reserved) -> (i32, String) {
    match value {
        Reserved::Name(name) => (i32::MAX, name.clone()),
        Reserved::Number(number) | Reserved::Range(number, _) => (*number, String::new()),
    }
}
