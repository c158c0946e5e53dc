//! What kind of schema an object of JSON Schema is. Keywords for several kinds at once count as
//! schemas that all have to fit, as in the library of Confluent's converter.

use ::schema::json::{Json, Object, Value};
use ::schema::json_schema::Part;

/// A schema of one kind.
#[derive(Clone, Debug)]
pub(super) struct Shape<'a> {
    pub(super) part: Part<'a>,
    pub(super) form: Form<'a>,
    /// Whether the title, the default and the like belong to it, and not to one around it.
    pub(super) is_whole: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Form<'a> {
    /// Anything is allowed.
    Any,
    Nothing,
    Reference(&'a str),
    Enum(&'a [Json]),
    Const(&'a Json),
    Not,
    All(Vec<Shape<'a>>),
    /// One of these, or at least one.
    One(Vec<Shape<'a>>),
    Typed(Type),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    Null,
    Boolean,
    Integer,
    Number,
    Text,
    Array,
    Object,
}

/// Keywords that tell a type where `type` is missing.
const TYPE_KEYWORDS: &[(Type, &[&str])] = &[
    (Type::Text, &["minLength", "maxLength", "pattern", "format"]),
    (Type::Array, &["items", "additionalItems", "minItems", "maxItems", "uniqueItems", "contains"]),
    (
        Type::Object,
        &[
            "properties",
            "required",
            "minProperties",
            "maxProperties",
            "dependencies",
            "patternProperties",
            "additionalProperties",
            "propertyNames",
        ],
    ),
    (Type::Number, &["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"]),
];

/// Says what a schema is.
pub(super) fn classify(part: Part<'_>) -> Shape<'_> {
    let whole = |form| Shape { part: part.clone(), form, is_whole: true };
    let object = match &part.json().value {
        Value::Object(object) => object,
        Value::Bool(false) => return whole(Form::Nothing),
        _ => return whole(Form::Any),
    };
    if let Some(reference) = object.get("$ref").and_then(Json::as_text) {
        return whole(Form::Reference(reference));
    }
    let mut forms = forms(&part, object);
    match forms.len() {
        0 => whole(Form::Any),
        1 => whole(forms.remove(0)),
        _ => {
            let shape = |form| Shape { part: part.clone(), form, is_whole: false };
            whole(Form::All(forms.into_iter().map(shape).collect()))
        }
    }
}

fn forms<'a>(part: &Part<'a>, object: &'a Object) -> Vec<Form<'a>> {
    let mut forms = Vec::new();
    let list = |name: &str| object.get(name).and_then(Json::as_array);
    let shapes = |parts: &'a [Json]| parts.iter().map(|json| classify(part.inside(json))).collect();
    forms.extend(list("enum").map(Form::Enum));
    forms.extend(list("allOf").map(|parts| Form::All(shapes(parts))));
    forms.extend(list("anyOf").map(|parts| Form::One(shapes(parts))));
    forms.extend(list("oneOf").map(|parts| Form::One(shapes(parts))));
    forms.extend(object.get("not").map(|_| Form::Not));
    forms.extend(object.get("const").map(Form::Const));
    match object.get("type").map(|json| &json.value) {
        Some(Value::Text(name)) => forms.extend(type_of(name).map(Form::Typed)),
        Some(Value::Array(names)) => {
            let types = names.iter().filter_map(|name| type_of(name.as_text()?));
            let typed = |of| Shape { part: part.clone(), form: Form::Typed(of), is_whole: false };
            forms.push(Form::One(types.map(typed).collect()));
        }
        _ => {
            let told = |names: &&[&str]| names.iter().any(|name| object.contains_key(*name));
            let types = TYPE_KEYWORDS.iter().filter(|(_, names)| told(names));
            forms.extend(types.map(|(of, _)| Form::Typed(*of)));
        }
    }
    forms
}

fn type_of(name: &str) -> Option<Type> {
    Some(match name {
        "null" => Type::Null,
        "boolean" => Type::Boolean,
        "integer" => Type::Integer,
        "number" => Type::Number,
        "string" => Type::Text,
        "array" => Type::Array,
        "object" => Type::Object,
        _ => return None,
    })
}
