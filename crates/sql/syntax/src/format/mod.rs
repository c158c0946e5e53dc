//! Writes syntax trees as SQL, in ksqlDB's layout.

mod expression;
mod query;
mod statement;

use std::borrow::Cow;
use std::fmt::{self, Display, Formatter};

use crate::{TokenKind, is_reserved, tokenize};

/// Returns a name as it has to be written: in back quotes, unless it reads the same without.
pub fn quote_name(name: &str) -> Cow<'_, str> {
    let is_word = tokenize(name)
        .next()
        .is_some_and(|token| token.kind == TokenKind::Word && token.text == name);
    if is_word && !is_reserved(name) && !name.bytes().any(|byte| byte.is_ascii_lowercase()) {
        return name.into();
    }
    in_backquotes(name).into()
}

fn in_backquotes(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Returns a string literal.
pub fn quote_string(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// A name, which is quoted where needed unless the alternate form is asked for.
struct Quoted<'a>(&'a str);

impl Display for Quoted<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if f.alternate() { f.write_str(self.0) } else { f.write_str(&quote_name(self.0)) }
    }
}

/// Writes its arguments in turn. Unlike `write!`, it passes the alternate form on to them.
macro_rules! put {
    ($f:expr, $($part:expr),+ $(,)?) => {
        $crate::format::put_all($f, &[$(&$part),+])
    };
}
use put;

fn put_all(f: &mut Formatter<'_>, parts: &[&dyn Display]) -> fmt::Result {
    parts.iter().try_for_each(|part| part.fmt(f))
}

/// Returns the items, separated by commas and each written by `write`.
fn each<'a, T>(
    items: &'a [T],
    write: fn(&T, &mut Formatter<'_>) -> fmt::Result,
) -> impl Display + 'a {
    fmt::from_fn(move |f| {
        items.iter().enumerate().try_for_each(|(index, item)| {
            f.write_str(if index == 0 { "" } else { ", " })?;
            write(item, f)
        })
    })
}

fn list<T: Display>(items: &[T]) -> impl Display + '_ {
    each(items, Display::fmt)
}

/// Returns the prefix and the value if there is one, and else nothing.
fn optional<'a, T: Display + 'a>(prefix: &'a str, value: Option<T>) -> impl Display + 'a {
    fmt::from_fn(move |f| value.as_ref().map_or(Ok(()), |value| put!(f, prefix, value)))
}

fn when(condition: bool, text: &str) -> &str {
    if condition { text } else { "" }
}
