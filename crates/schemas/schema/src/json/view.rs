//! A record's JSON for code that looks at a value more than once, or in another order than the text's.

use std::borrow::Cow;
use std::fmt;

use super::read::Build;
use super::write::{write_list, write_text};
use super::{Json, Members, Number, Value};

/// A JSON value whose names and strings stay in the text, unless they have escapes. Reading it
/// allocates for each array, object and fraction, and hashes only the names of large objects.
#[derive(Clone, Debug, PartialEq)]
pub enum View<'a> {
    Null,
    Bool(bool),
    Number(Number),
    Text(Cow<'a, str>),
    Array(Vec<View<'a>>),
    Object(Members<'a, View<'a>>),
}

impl<'a> View<'a> {
    #[inline]
    pub fn is_null(&self) -> bool {
        matches!(self, View::Null)
    }

    #[inline]
    pub fn as_text(&self) -> Option<&str> {
        if let View::Text(text) = self { Some(text) } else { None }
    }

    #[inline]
    pub fn as_number(&self) -> Option<&Number> {
        if let View::Number(number) = self { Some(number) } else { None }
    }

    #[inline]
    pub fn as_array(&self) -> Option<&[View<'a>]> {
        if let View::Array(items) = self { Some(items) } else { None }
    }

    #[inline]
    pub fn as_object(&self) -> Option<&Members<'a, View<'a>>> {
        if let View::Object(members) = self { Some(members) } else { None }
    }

    /// The value of a member, if this is an object that has it.
    pub fn get(&self, name: &str) -> Option<&View<'a>> {
        self.as_object()?.get(name)
    }

    /// As [`View::get`], without the other members.
    pub fn into_member(self, name: &str) -> Option<View<'a>> {
        let View::Object(members) = self else { return None };
        members.into_iter().find(|(found, _)| found == name).map(|(_, value)| value)
    }

    /// The name of the value's type, for error messages.
    pub fn kind(&self) -> &'static str {
        match self {
            View::Null => "null",
            View::Bool(_) => "a boolean",
            View::Number(_) => "a number",
            View::Text(_) => "a string",
            View::Array(_) => "an array",
            View::Object(_) => "an object",
        }
    }

    /// The same value, independent of its text.
    pub fn into_owned(self) -> View<'static> {
        match self {
            View::Null => View::Null,
            View::Bool(value) => View::Bool(value),
            View::Number(number) => View::Number(number),
            View::Text(text) => View::Text(Cow::Owned(text.into_owned())),
            View::Array(items) => View::Array(items.into_iter().map(View::into_owned).collect()),
            View::Object(members) => View::Object(members.into_owned(View::into_owned)),
        }
    }

    /// Appends the value without white space.
    pub fn write(&self, out: &mut String) {
        match self {
            View::Null => out.push_str("null"),
            View::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
            View::Number(number) => number.write(out),
            View::Text(text) => write_text(out, text),
            View::Array(items) => {
                write_list(out, ['[', ']'], items.iter().map(|it| (None, it)), View::write);
            }
            View::Object(members) => {
                let members = members.iter().map(|(name, it)| (Some(name), it));
                write_list(out, ['{', '}'], members, View::write);
            }
        }
    }
}

impl fmt::Display for View<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut out = String::new();
        self.write(&mut out);
        f.write_str(&out)
    }
}

impl<'a> From<&'a Json> for View<'a> {
    fn from(json: &'a Json) -> Self {
        match &json.value {
            Value::Null => View::Null,
            Value::Bool(value) => View::Bool(*value),
            Value::Number(number) => View::Number(number.clone()),
            Value::Text(text) => View::Text(Cow::Borrowed(text)),
            Value::Array(items) => View::Array(items.iter().map(View::from).collect()),
            Value::Object(members) => View::Object(
                members.iter().map(|(name, it)| (name.as_str().into(), View::from(it))).collect(),
            ),
        }
    }
}

impl<'a> Build<'a> for View<'a> {
    #[inline]
    fn null() -> Self {
        View::Null
    }

    #[inline]
    fn boolean(value: bool) -> Self {
        View::Bool(value)
    }

    #[inline]
    fn number(number: Number) -> Self {
        View::Number(number)
    }

    #[inline]
    fn text(text: Cow<'a, str>) -> Self {
        View::Text(text)
    }

    fn array(items: Vec<Self>) -> Self {
        View::Array(items)
    }

    fn object(members: Members<'a, Self>) -> Self {
        View::Object(members)
    }
}
