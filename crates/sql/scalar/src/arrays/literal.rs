//! The text of arrays: `{1,NULL,"a b"}`.

use crate::{Env, Error, Result, Type, Value, check_size, code, from_text, to_text};

fn is_space(letter: char) -> bool {
    matches!(letter, ' ' | '\t'..='\r')
}

pub(crate) fn parse(text: &str, element: &Type, env: &Env) -> Result<Value> {
    let malformed = || {
        Error::new(
            code::INVALID_TEXT_REPRESENTATION,
            format!("malformed array literal: \"{text}\""),
        )
    };
    let trimmed = text.trim_matches(is_space);
    if trimmed.starts_with('[') && trimmed.contains("]=") {
        return Err(Error::unsupported("an array with explicit bounds"));
    }
    let mut rest = trimmed.strip_prefix('{').ok_or_else(malformed)?.trim_start_matches(is_space);
    if rest.starts_with('{') {
        return Err(Error::unsupported("a multidimensional array"));
    }
    let mut items = Vec::new();
    while rest != "}" {
        if !items.is_empty() {
            rest = rest.strip_prefix(',').ok_or_else(malformed)?.trim_start_matches(is_space);
        }
        let (item, length) = first_item(rest).ok_or_else(malformed)?;
        let is_null = rest[..length].eq_ignore_ascii_case("null");
        items.push(if is_null { Value::Null } else { from_text(&item, element, env)? });
        check_size(size_of_val(&items[..]))?;
        rest = rest[length..].trim_start_matches(is_space);
    }
    Ok(Value::Array(items.into()))
}

/// Returns an element without quotes and escapes, and its length in the text.
fn first_item(text: &str) -> Option<(String, usize)> {
    let is_quoted = text.starts_with('"');
    let mut chars = text.char_indices().skip(is_quoted.into());
    let (mut item, mut trailing_spaces) = (String::new(), 0);
    loop {
        let (offset, letter) = chars.next()?;
        match letter {
            '\\' => item.push(chars.next()?.1),
            '"' => return is_quoted.then_some((item, offset + 1)),
            '{' if !is_quoted => return None,
            ',' | '}' if !is_quoted => {
                item.truncate(item.len() - trailing_spaces);
                return (offset > 0).then_some((item, offset - trailing_spaces));
            }
            _ => item.push(letter),
        }
        trailing_spaces = if is_space(letter) { trailing_spaces + 1 } else { 0 };
    }
}

pub(crate) fn write(items: &[Value], element: &Type, env: &Env, out: &mut String) {
    out.push('{');
    for (index, item) in items.iter().enumerate() {
        out.extend((index > 0).then_some(','));
        let text = to_text(item, element, env);
        let is_special = |letter| is_space(letter) || "{},\"\\".contains(letter);
        if item.is_null() {
            out.push_str("NULL");
        } else if text.is_empty() || text.eq_ignore_ascii_case("null") || text.contains(is_special)
        {
            out.extend(["\"", &text.replace('\\', "\\\\").replace('"', "\\\""), "\""]);
        } else {
            out.push_str(&text);
        }
    }
    out.push('}');
}
