//! The syntax tree of a `.proto` file. Comments are omitted: the registry does not keep them.

use std::sync::Arc;

use indexmap::IndexMap;

/// Highest number of a field.
pub(crate) const MAX_NUMBER: i32 = (1 << 29) - 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Syntax {
    Proto2,
    Proto3,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct File {
    /// None means proto2.
    pub(crate) syntax: Option<Syntax>,
    pub(crate) package: Option<String>,
    pub(crate) imports: Vec<String>,
    pub(crate) public_imports: Vec<String>,
    pub(crate) options: Vec<Setting>,
    pub(crate) types: Vec<Definition>,
    pub(crate) extends: Vec<Extend>,
    pub(crate) services: Vec<Service>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Definition {
    Message(Arc<Message>),
    Enum(Arc<Enum>),
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Message {
    pub(crate) name: String,
    pub(crate) reserved: Vec<Vec<Reserved>>,
    pub(crate) options: Vec<Setting>,
    pub(crate) fields: Vec<Field>,
    pub(crate) oneofs: Vec<Oneof>,
    pub(crate) groups: Vec<Group>,
    pub(crate) extensions: Vec<Extensions>,
    pub(crate) extends: Vec<Extend>,
    pub(crate) types: Vec<Definition>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Label {
    Required,
    Optional,
    Repeated,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Field {
    pub(crate) label: Option<Label>,
    pub(crate) kind: Kind,
    pub(crate) name: String,
    pub(crate) number: i32,
    pub(crate) options: Vec<Setting>,
    pub(crate) default: Option<String>,
    pub(crate) json_name: Option<String>,
    /// The offset in the text; 0 if it came in a descriptor.
    pub(crate) offset: usize,
}

/// The type of a field as it is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A scalar's keyword, or the name of a message or an enum.
    Named(String),
    /// Key and value.
    Map(String, String),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Oneof {
    pub(crate) name: String,
    pub(crate) options: Vec<Setting>,
    pub(crate) fields: Vec<Field>,
    pub(crate) groups: Vec<Group>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Group {
    pub(crate) label: Option<Label>,
    pub(crate) number: i32,
    pub(crate) options: Vec<Setting>,
    /// The message has the name of the group.
    pub(crate) message: Arc<Message>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reserved {
    Name(String),
    Number(i32),
    /// From the first number to the last.
    Range(i32, i32),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Extensions {
    pub(crate) numbers: Vec<Reserved>,
    pub(crate) options: Vec<Setting>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Extend {
    pub(crate) name: String,
    pub(crate) fields: Vec<Field>,
    pub(crate) groups: Vec<Group>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Enum {
    pub(crate) name: String,
    pub(crate) reserved: Vec<Vec<Reserved>>,
    pub(crate) options: Vec<Setting>,
    pub(crate) constants: Vec<Constant>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Constant {
    pub(crate) name: String,
    pub(crate) number: i32,
    pub(crate) options: Vec<Setting>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Service {
    pub(crate) name: String,
    pub(crate) options: Vec<Setting>,
    pub(crate) calls: Vec<Call>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Call {
    pub(crate) name: String,
    pub(crate) request: String,
    pub(crate) request_streams: bool,
    pub(crate) response: String,
    pub(crate) response_streams: bool,
    pub(crate) options: Vec<Setting>,
}

/// An option and its value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Setting {
    pub(crate) name: String,
    /// Whether the name is in parentheses, which marks a custom option.
    pub(crate) is_custom: bool,
    pub(crate) value: Value,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Value {
    Text(String),
    /// A number, a boolean or a constant, as it is written.
    Word(String),
    Map(IndexMap<String, Value>),
    List(Vec<Value>),
    /// A subfield of the option: `(a).b = 1`.
    Part(Box<Setting>),
}

impl Definition {
    pub(crate) fn message(&self) -> Option<&Arc<Message>> {
        if let Definition::Message(message) = self { Some(message) } else { None }
    }

    pub(crate) fn name(&self) -> &str {
        match self {
            Definition::Message(message) => &message.name,
            Definition::Enum(of) => &of.name,
        }
    }
}

impl Message {
    /// All fields, with the name of the oneof they are in.
    pub(crate) fn all_fields(&self) -> impl Iterator<Item = (Option<&str>, &Field)> {
        let plain = self.fields.iter().map(|field| (None, field));
        let in_oneofs = self.oneofs.iter().flat_map(|oneof| {
            oneof.fields.iter().map(move |field| (Some(oneof.name.as_str()), field))
        });
        plain.chain(in_oneofs)
    }

    /// All groups, with the name of the oneof they are in.
    pub(crate) fn all_groups(&self) -> impl Iterator<Item = (Option<&str>, &Group)> {
        let plain = self.groups.iter().map(|group| (None, group));
        let in_oneofs = self.oneofs.iter().flat_map(|oneof| {
            oneof.groups.iter().map(move |group| (Some(oneof.name.as_str()), group))
        });
        plain.chain(in_oneofs)
    }

    /// Whether the message is a map entry, as in descriptors.
    pub(crate) fn is_map_entry(&self) -> bool {
        let is_set = |option: &Setting| option.value == Value::Word("true".to_owned());
        self.options.iter().any(|option| option.name == "map_entry" && is_set(option))
    }
}

impl Group {
    /// The field that a group declares beside its message.
    pub(crate) fn field(&self) -> Field {
        Field {
            label: self.label,
            kind: Kind::Named(self.message.name.clone()),
            name: self.message.name.to_lowercase(),
            number: self.number,
            options: self.options.clone(),
            default: None,
            json_name: None,
            offset: 0,
        }
    }

    pub(crate) fn definition(&self) -> Definition {
        Definition::Message(Arc::clone(&self.message))
    }
}

impl Field {
    /// The field's options with the two pseudo-options, as they are printed.
    pub(crate) fn all_options(&self) -> Vec<Setting> {
        let plain = |name: &str, value| Setting { name: name.to_owned(), is_custom: false, value };
        let default = self.default.clone().map(|default| {
            // The registry stores a default of bytes without quotes where that can be read again.
            let is_string = self.kind == Kind::Named("string".to_owned());
            let is_text = is_string || !is_word(&default);
            plain("default", if is_text { Value::Text(default) } else { Value::Word(default) })
        });
        let json_name = self.json_name.clone().map(|name| plain("json_name", Value::Text(name)));
        self.options.iter().cloned().chain(default).chain(json_name).collect()
    }
}

/// Whether a text needs no quotes: a name, perhaps with dots, or a number.
pub(crate) fn is_word(text: &str) -> bool {
    !text.is_empty() && text.chars().all(is_part_of_word)
}

pub(crate) fn is_part_of_word(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.' | '+')
}

/// Whether a text is printed in quotes as it is: a path or a name that is reserved.
pub(crate) fn is_plain(text: &str) -> bool {
    !text.contains(|c: char| matches!(c, '"' | '\\') || c.is_control())
}

/// Whether a word is a scalar type.
pub(crate) fn is_scalar(word: &str) -> bool {
    matches!(
        word,
        "bool"
            | "bytes"
            | "double"
            | "fixed32"
            | "fixed64"
            | "float"
            | "int32"
            | "int64"
            | "sfixed32"
            | "sfixed64"
            | "sint32"
            | "sint64"
            | "string"
            | "uint32"
            | "uint64"
    )
}
