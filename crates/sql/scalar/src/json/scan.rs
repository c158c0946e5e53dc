//! Walks JSON text that is known to be valid.

use std::borrow::Cow;

use crate::{Datum, Error, Result, Value, code};

/// In the order of `jsonb`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Null,
    String,
    Number,
    Boolean,
    Array,
    Object,
}

impl Kind {
    pub(super) fn name(self) -> &'static str {
        ["null", "string", "number", "boolean", "array", "object"][self as usize]
    }
}

/// The text of one value, without space around it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Json<'a>(pub &'a str);

/// A key and its value. In an array, the key is [`NO_KEY`].
pub(super) type Entry<'a> = (Json<'a>, Json<'a>);
pub(super) const NO_KEY: Json<'static> = Json("");

/// Returns the length of the first value, and how deeply it nests.
pub(super) fn measure(text: &str) -> (usize, usize) {
    let (mut depth, mut deepest, mut in_string) = (0, 0, false);
    let mut bytes = text.bytes().enumerate();
    while let Some((offset, byte)) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => in_string = !in_string,
            _ if in_string => {}
            b',' | b':' | b']' | b'}' | ..=b' ' if depth == 0 => return (offset, deepest),
            b']' | b'}' => depth -= 1,
            b'[' | b'{' => {
                depth += 1;
                deepest = deepest.max(depth);
            }
            _ => {}
        }
    }
    (text.len(), deepest)
}

impl<'a> Json<'a> {
    pub(super) fn of(value: &'a Value) -> Self {
        Json(value.text().trim_ascii())
    }

    pub(super) fn kind(self) -> Kind {
        match self.0.bytes().next() {
            None | Some(b'n') => Kind::Null,
            Some(b'"') => Kind::String,
            Some(b't' | b'f') => Kind::Boolean,
            Some(b'[') => Kind::Array,
            Some(b'{') => Kind::Object,
            Some(_) => Kind::Number,
        }
    }

    pub(super) fn is_scalar(self) -> bool {
        !matches!(self.kind(), Kind::Array | Kind::Object)
    }

    /// A scalar has no entries.
    pub(super) fn entries(self) -> impl Iterator<Item = Entry<'a>> {
        let mut rest = if self.is_scalar() { "" } else { &self.0[1..] };
        let mut next = move || {
            let start = rest.trim_start_matches(|c| matches!(c, ',' | ':' | ..=' '));
            let value;
            (value, rest) = start.split_at(measure(start).0);
            (!value.is_empty()).then_some(Json(value))
        };
        let has_keys = self.kind() == Kind::Object;
        std::iter::from_fn(move || Some((if has_keys { next()? } else { NO_KEY }, next()?)))
    }

    /// Returns a string without quotes and escapes, and any other value as it is.
    pub(super) fn text(self) -> Result<Cow<'a, str>> {
        let inner = self.0.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        if !inner.is_some_and(|inner| inner.contains('\\')) {
            return Ok(inner.unwrap_or(self.0).into());
        }
        let text: String = serde_json::from_str(self.0).map_err(|error| invalid(&error))?;
        if text.contains('\0') {
            let error =
                Error::new(code::UNTRANSLATABLE_CHARACTER, "unsupported Unicode escape sequence");
            return Err(error.with_detail("\\u0000 cannot be converted to text."));
        }
        Ok(text.into())
    }

    pub(super) fn is_string(self, wanted: &str) -> bool {
        self.kind() == Kind::String && self.text().is_ok_and(|text| text == wanted)
    }

    /// Of duplicate keys, the last counts.
    pub(super) fn member(self, name: &str) -> Option<Self> {
        self.entries().filter(|(key, _)| key.is_string(name)).last().map(|(_, value)| value)
    }

    /// A negative index counts from the end.
    pub(super) fn element(self, index: i64) -> Option<Self> {
        let index = if index < 0 { self.entries().count() as i64 + index } else { index };
        let (key, value) = self.entries().nth(index.try_into().ok()?)?;
        (key == NO_KEY).then_some(value)
    }
}

/// Returns what `?` and `-` look at: an object's key, or an array's element.
pub(super) fn label((key, value): Entry<'_>) -> Json<'_> {
    if key == NO_KEY { value } else { key }
}

pub(super) fn invalid(error: &serde_json::Error) -> Error {
    Error::new(code::INVALID_TEXT_REPRESENTATION, "invalid input syntax for type json")
        .with_detail(error.to_string())
}

pub(super) fn quoted(text: &str) -> String {
    serde_json::to_string(text).unwrap_or_default()
}
