//! The fields of a message with the metadata needed to read and write them.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use hashbrown::HashMap;
use parking_lot::RwLock;
use sorting::SharedSort as _;

use super::scalars;
use crate::Error;
use crate::error::Path;
use crate::protobuf::binary::Raw;
use crate::protobuf::elements::{
    Definition, Enum, Field, Kind, Label, Message, Syntax, Value, is_scalar,
};
use crate::protobuf::names::Names;
use crate::protobuf::{Schema, well_known};

/// The layouts that a schema has made for its records so far, by the names of their messages.
#[derive(Default)]
pub(in crate::protobuf) struct Known(RwLock<HashMap<String, Arc<Layout>>>);

impl fmt::Debug for Known {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Known").finish_non_exhaustive()
    }
}

pub(super) struct Layouts<'a> {
    names: &'a Names,
    known: &'a Known,
}

pub(super) struct Layout {
    /// The fields, ordered by number.
    pub(super) slots: Vec<Slot>,
    /// The fields' names, in JSON and in the schema.
    pub(super) names: hashbrown::HashSet<String>,
    /// Whether it has the name and the fields of a well-known message.
    pub(super) is_well_known: bool,
}

pub(super) struct Slot {
    pub(super) number: u32,
    pub(super) name: String,
    pub(super) json_name: String,
    /// Whether JSON may use `name` too. It may be the name of another field in JSON.
    pub(super) has_two_names: bool,
    pub(super) form: Form,
    pub(super) oneof: Option<String>,
    /// Whether the field has explicit presence; if not, a default is not written.
    pub(super) has_presence: bool,
    pub(super) is_required: bool,
    pub(super) is_packed: bool,
}

pub(super) enum Form {
    One(Type),
    Many(Type),
    Map(Type, Type),
}

#[derive(Clone)]
pub(super) enum Type {
    /// A scalar by its keyword.
    Scalar(String),
    Enum(Arc<Enum>),
    /// A message by its full name.
    Message(String),
    /// A proto2 group by its full name. It has start and end tags instead of a length.
    Group(String),
}

impl Type {
    /// The full name of a message or a group.
    pub(super) fn message(&self) -> Option<&str> {
        match self {
            Type::Message(name) | Type::Group(name) => Some(name),
            Type::Scalar(_) | Type::Enum(_) => None,
        }
    }
}

impl<'a> Layouts<'a> {
    pub(super) fn new(schema: &'a Schema) -> Self {
        Layouts { names: &schema.names, known: &schema.layouts }
    }

    /// The layout of a message; `None` if there is no such message, or if two of its fields have
    /// one name in JSON, which protoc rejects.
    pub(super) fn get(&self, name: &str) -> Option<Arc<Layout>> {
        let known = self.known.0.read().get(name).cloned();
        known.or_else(|| self.make(name))
    }

    fn make(&self, name: &str) -> Option<Arc<Layout>> {
        let (_, known) = self.names.resolve(&format!(".{name}"), "")?;
        let message = known.definition.message()?;
        let is_proto3 = known.origin.syntax == Some(Syntax::Proto3);
        let fields = message.all_fields();
        let slots = fields.map(|(oneof, field)| self.slot(name, oneof, field, is_proto3));
        let groups = message.all_groups().map(|(oneof, group)| {
            let of = Type::Group(format!("{name}.{}", group.message.name));
            let is_repeated = group.label == Some(Label::Repeated);
            let form = if is_repeated { Form::Many(of) } else { Form::One(of) };
            Some(Slot { form, ..self.slot(name, oneof, &group.field(), is_proto3)? })
        });
        let mut slots = slots.chain(groups).collect::<Option<Vec<_>>>()?;
        slots.shared_sort_by_key(|slot| slot.number);
        let mut json_names = HashSet::new();
        if !slots.iter().all(|slot| json_names.insert(slot.json_name.clone())) {
            return None;
        }
        for slot in &mut slots {
            slot.has_two_names = !json_names.contains(&slot.name);
        }
        let names =
            slots.iter().flat_map(|slot| [slot.name.clone(), slot.json_name.clone()]).collect();
        let is_well_known = well_known::has_fields_of(name, message);
        let layout = Arc::new(Layout { slots, names, is_well_known });
        self.known.0.write().insert(name.to_owned(), Arc::clone(&layout));
        Some(layout)
    }

    /// The layout of a message at `path` in a record.
    pub(super) fn usable(&self, name: &str, path: &Path) -> Result<Arc<Layout>, Error> {
        self.get(name).ok_or_else(|| {
            let why = "it is undefined, or two of its fields have the same JSON name";
            Error::in_record(path, format!("message '{name}' cannot be used: {why}"))
        })
    }

    fn slot(
        &self,
        scope: &str,
        oneof: Option<&str>,
        field: &Field,
        is_proto3: bool,
    ) -> Option<Slot> {
        let form = match &field.kind {
            Kind::Map(key, value) => Form::Map(Type::Scalar(key.clone()), self.kind(value, scope)?),
            Kind::Named(word) => match self.entry(word, scope) {
                Some((entry, message)) => {
                    let part = |name: &str| {
                        let field = message.fields.iter().find(|field| field.name == name)?;
                        let Kind::Named(word) = &field.kind else { return None };
                        self.kind(word, &entry)
                    };
                    Form::Map(part("key")?, part("value")?)
                }
                None if field.label == Some(Label::Repeated) => Form::Many(self.kind(word, scope)?),
                None => Form::One(self.kind(word, scope)?),
            },
        };
        let packed = field.options.iter().find(|option| option.name == "packed");
        let is_message = matches!(form, Form::One(Type::Message(_)));
        Some(Slot {
            number: u32::try_from(field.number).ok()?,
            name: field.name.clone(),
            has_two_names: false,
            json_name: field.json_name.clone().unwrap_or_else(|| camel(&field.name)),
            form,
            oneof: oneof.map(str::to_owned),
            has_presence: is_message || oneof.is_some() || field.label.is_some() || !is_proto3,
            is_required: field.label == Some(Label::Required),
            is_packed: packed.map_or(is_proto3, |o| o.value == Value::Word("true".to_owned())),
        })
    }

    fn kind(&self, word: &str, scope: &str) -> Option<Type> {
        if is_scalar(word) {
            return Some(Type::Scalar(word.to_owned()));
        }
        let (full, known) = self.names.resolve(word, scope)?;
        Some(match &known.definition {
            Definition::Enum(of) => Type::Enum(Arc::clone(of)),
            Definition::Message(_) => Type::Message(full),
        })
    }

    /// The message that stands for a map's entries in descriptors.
    fn entry(&self, word: &str, scope: &str) -> Option<(String, &Message)> {
        let (full, known) = self.names.resolve(word, scope)?;
        let message = known.definition.message().filter(|message| message.is_map_entry())?;
        Some((full, message))
    }
}

impl Form {
    /// Whether a value has a wire type that this form accepts.
    pub(super) fn accepts(&self, raw: Raw<'_>) -> bool {
        let (of, is_repeated) = match self {
            Form::One(of) => (of, false),
            Form::Many(of) => (of, true),
            Form::Map(..) => return matches!(raw, Raw::Bytes(_)),
        };
        let expected = match of {
            Type::Scalar(word) => scalars::default(word),
            Type::Enum(_) => Raw::Number(0),
            // A schema that was registered as a descriptor has messages in place of its groups.
            Type::Message(_) => return matches!(raw, Raw::Bytes(_) | Raw::Group(_)),
            Type::Group(_) => return matches!(raw, Raw::Group(_)),
        };
        let is_same = std::mem::discriminant(&raw) == std::mem::discriminant(&expected);
        // Repeated numbers may be packed.
        is_same || (is_repeated && matches!(raw, Raw::Bytes(_)))
    }
}

/// A field's name in JSON: letters after an underscore are uppercase.
pub(super) fn camel(name: &str) -> String {
    let mut out = String::with_capacity(name.len());
    let mut is_start = false;
    for c in name.chars() {
        if c == '_' {
            is_start = true;
        } else {
            out.push(if is_start { c.to_ascii_uppercase() } else { c });
            is_start = false;
        }
    }
    out
}
