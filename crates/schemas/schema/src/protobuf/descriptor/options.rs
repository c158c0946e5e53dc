//! Options in a descriptor: the standard ones, and the tags and documentation that the registry's
//! users add (`confluent/meta.proto`).

use indexmap::IndexMap;

use super::Values;
use super::write::{self, Bytes};
use crate::protobuf::elements::{Setting, Value};

/// The field of all options that `confluent/meta.proto` defines.
const META: u32 = 1088;

/// How an option's value is written.
pub(super) enum Form {
    Text,
    Bool,
    /// Constants by their numbers.
    Constant(&'static [&'static str]),
}

/// Number, name and form of options, in the order in which the registry writes them.
pub(super) type Table = &'static [(u32, &'static str, Form)];

pub(super) const FILE: Table = &[
    (1, "java_package", Form::Text),
    (8, "java_outer_classname", Form::Text),
    (10, "java_multiple_files", Form::Bool),
    (20, "java_generate_equals_and_hash", Form::Bool),
    (27, "java_string_check_utf8", Form::Bool),
    (9, "optimize_for", Form::Constant(&["", "SPEED", "CODE_SIZE", "LITE_RUNTIME"])),
    (11, "go_package", Form::Text),
    (16, "cc_generic_services", Form::Bool),
    (17, "java_generic_services", Form::Bool),
    (18, "py_generic_services", Form::Bool),
    (23, "deprecated", Form::Bool),
    (31, "cc_enable_arenas", Form::Bool),
    (36, "objc_class_prefix", Form::Text),
    (37, "csharp_namespace", Form::Text),
    (39, "swift_prefix", Form::Text),
    (40, "php_class_prefix", Form::Text),
    (41, "php_namespace", Form::Text),
    (44, "php_metadata_namespace", Form::Text),
    (45, "ruby_package", Form::Text),
];
pub(super) const MESSAGE: Table = &[
    (2, "no_standard_descriptor_accessor", Form::Bool),
    (3, "deprecated", Form::Bool),
    (7, "map_entry", Form::Bool),
];
pub(super) const FIELD: Table = &[
    (1, "ctype", Form::Constant(&["STRING", "CORD", "STRING_PIECE"])),
    (2, "packed", Form::Bool),
    (6, "jstype", Form::Constant(&["JS_NORMAL", "JS_STRING", "JS_NUMBER"])),
    (3, "deprecated", Form::Bool),
    (16, "debug_redact", Form::Bool),
    (
        17,
        "retention",
        Form::Constant(&["RETENTION_UNKNOWN", "RETENTION_RUNTIME", "RETENTION_SOURCE"]),
    ),
];
pub(super) const ENUM: Table = &[(2, "allow_alias", Form::Bool), (3, "deprecated", Form::Bool)];
pub(super) const CONSTANT: Table =
    &[(1, "deprecated", Form::Bool), (3, "debug_redact", Form::Bool)];
pub(super) const SERVICE: Table = &[(33, "deprecated", Form::Bool)];
pub(super) const CALL: Table = &[
    (33, "deprecated", Form::Bool),
    (
        34,
        "idempotency_level",
        Form::Constant(&["IDEMPOTENCY_UNKNOWN", "NO_SIDE_EFFECTS", "IDEMPOTENT"]),
    ),
];

/// The options in a field of a descriptor; `meta` is the name of its tags and documentation.
pub(super) fn read(
    around: &Values<'_>,
    number: u32,
    table: Table,
    meta: &str,
) -> Option<Vec<Setting>> {
    let messages = around.messages(number)?;
    let Some(options) = messages.last() else { return Some(Vec::new()) };
    let mut settings = Vec::new();
    for (number, name, form) in table {
        let value = match form {
            Form::Text => options.text(*number)?.map(|text| Value::Text(text.to_owned())),
            Form::Bool => {
                options.number(*number)?.map(|value| Value::Word((value != 0).to_string()))
            }
            Form::Constant(words) => match options.number(*number)? {
                Some(value) => {
                    let word = words.get(usize::try_from(value).ok()?)?;
                    Some(Value::Word((*word).to_owned()))
                }
                None => None,
            },
        };
        let name = (*name).to_owned();
        settings.extend(value.map(|value| Setting { name, is_custom: false, value }));
    }
    if let Some(values) = options.messages(META)?.last().filter(|_| !meta.is_empty()) {
        let value = self::meta(values)?;
        let name = format!("confluent.{meta}");
        settings.extend(value.map(|value| Setting { name, is_custom: true, value }));
    }
    Some(settings)
}

/// Options as a message; those that other files define are omitted, as in the registry.
pub(super) fn write(settings: &[Setting], table: Table, meta: &str) -> Bytes {
    let (mut out, mut about) = (Bytes::default(), Bytes::default());
    let meta = format!("confluent.{meta}");
    for Setting { name, is_custom, value } in settings {
        if *is_custom && *name == meta {
            match value {
                Value::Part(part) => {
                    let part = IndexMap::from([(part.name.clone(), part.value.clone())]);
                    write::meta(&mut about, &Value::Map(part));
                }
                whole => write::meta(&mut about, whole),
            }
        } else if let Some((number, _, form)) = table.iter().find(|(_, known, _)| known == name) {
            write::option(&mut out, *number, form, value);
        }
    }
    if !about.is_empty() {
        out.message(META, &about);
    }
    out
}

fn meta(values: &Values<'_>) -> Option<Option<Value>> {
    let text = |text: &str| Value::Text(text.to_owned());
    let mut map = IndexMap::new();
    if let Some(doc) = values.text(1)?.filter(|doc| !doc.is_empty()) {
        map.insert("doc".to_owned(), text(doc));
    }
    let mut params = Vec::new();
    for entry in values.messages(2)? {
        let key = entry.text(1)?.unwrap_or_default();
        let key_field = ("key".to_owned(), text(key));
        let value_field = ("value".to_owned(), text(entry.text(2)?.unwrap_or_default()));
        // The registry has always written these two the other way round.
        let is_turned = matches!(key, "precision" | "scale");
        let fields = if is_turned { [value_field, key_field] } else { [key_field, value_field] };
        params.push(Value::Map(fields.into_iter().collect()));
    }
    let tags: Vec<Value> = values.texts(3)?.into_iter().map(text).collect();
    let mut rules = Vec::new();
    for rule in values.messages(4)? {
        let mut fields = IndexMap::new();
        for (number, name) in [(1, "name"), (2, "doc"), (3, "expr"), (4, "sql")] {
            if let Some(value) = rule.text(number)?.filter(|value| !value.is_empty()) {
                fields.insert(name.to_owned(), text(value));
            }
        }
        if !fields.is_empty() {
            rules.push(Value::Map(fields));
        }
    }
    for (name, values) in [("params", params), ("tags", tags), ("rules", rules)] {
        if !values.is_empty() {
            map.insert(name.to_owned(), Value::List(values));
        }
    }
    Some((!map.is_empty()).then_some(Value::Map(map)))
}
