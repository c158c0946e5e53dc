//! Functions of strings, most of which also take bytes. As in Java, positions count UTF-16 units.

use sql_types::{SqlType, Value};

use super::numbers::present;
use crate::EvalError;
use crate::cast::trim;
use crate::code::Code;
use crate::compile::Call;
use crate::registry::Body::{Build, Lenient, Strict};
use crate::registry::Builtin;
use crate::values::{self, Content, Outcome, array, check_bytes, check_items};

const UNARY: &[&str] = &["(text STRING) -> STRING"];
const PAD: &[&str] = &["(text TEXT, length INT, padding TEXT) -> TEXT"];
const MASK_PART: &[&str] = &[
    "(text STRING, count INT) -> STRING",
    "(text STRING, count INT, upper STRING, lower STRING, digit STRING, other STRING) -> STRING",
];

#[rustfmt::skip]
pub(crate) const FUNCTIONS: &[Builtin] = &[
    ("chr", &["(code INT) -> STRING", "(escapes STRING) -> STRING"],
        "The character with a Unicode code point, or of escapes such as '\\u00e9'.", Strict(chr)),
    ("concat", &["(parts TEXT...) -> TEXT"], "Joins the arguments, skipping NULL.",
        Build(|call| concat(call, false))),
    ("concat_ws", &["(separator TEXT, first TEXT, others TEXT...) -> TEXT"],
        "Joins the arguments with a separator, skipping NULL.", Build(|call| concat(call, true))),
    ("elt", &["(position INT, choices STRING...) -> STRING"], "The choice at a position, or NULL.",
        Lenient(|a| Ok(a.get(a[0].long() as usize).filter(|_| a[0].long() > 0).cloned().unwrap_or_default()))),
    ("field", &["(text STRING, choices STRING...) -> INT"], "The position of the text among the choices; 0 if it is missing or NULL.",
        Lenient(|a| Ok(Value::Integer(a[1..].iter().position(|c| !c.is_null() && *c == a[0]).map_or(0, |at| at as i32 + 1))))),
    ("initcap", UNARY, "Writes the first letter of each word in upper case and the others in lower case.", Strict(initcap)),
    ("instr", &["(text STRING, part STRING, start INT?, occurrence INT?) -> INT"],
        "The position of a part; 0 if it is missing or an argument is NULL. A negative start searches backwards.", Lenient(instr)),
    ("lcase", UNARY, "Converts to lower case.", Strict(|a| Ok(Value::string(a[0].text().to_lowercase())))),
    ("len", &["(text TEXT) -> INT"], "The length.", Strict(|a| Ok(Value::Integer(length(&a[0]) as i32)))),
    ("length", &["(text TEXT) -> INT"], "The number of code points or bytes. Not in ksqlDB.", Strict(|a| Ok(Value::Integer(match &a[0] {
        Value::String(text) => text.chars().count(),
        bytes => bytes.bytes().len(),
    } as i32)))),
    ("lower", UNARY, "As LCASE. Not in ksqlDB.", Strict(|a| Ok(Value::string(a[0].text().to_lowercase())))),
    ("lpad", PAD, "Pads on the left, or cuts off on the right, to a length.", Strict(|a| pad(a, true))),
    ("mask", &["(text STRING) -> STRING", "(text STRING, upper STRING, lower STRING, digit STRING, other STRING) -> STRING"],
        "Replaces letters, digits and other characters, by default with X, x, n and -. A NULL keeps that class.",
        Lenient(|a| mask(&a[0], &a[1..], |_, _| true))),
    ("mask_keep_left", MASK_PART, "Masks all but the first characters.", Lenient(|a| mask_part(a, true, false))),
    ("mask_keep_right", MASK_PART, "Masks all but the last characters.", Lenient(|a| mask_part(a, false, false))),
    ("mask_left", MASK_PART, "Masks the first characters.", Lenient(|a| mask_part(a, true, true))),
    ("mask_right", MASK_PART, "Masks the last characters.", Lenient(|a| mask_part(a, false, true))),
    ("replace", &["(text STRING, old STRING, new STRING) -> STRING"], "Replaces every occurrence of a part.", Strict(replace)),
    ("rpad", PAD, "Pads or cuts off on the right, to a length.", Strict(|a| pad(a, false))),
    ("split", &["(text TEXT, delimiter TEXT) -> ARRAY<TEXT>"],
        "Splits at a delimiter; an empty one splits into characters or bytes.", Strict(|a| split(&a[0], &a[1]))),
    ("split_to_map", &["(text STRING, entry_delimiter STRING, value_delimiter STRING) -> MAP<STRING, STRING>"],
        "Splits into entries, and each into a key and a value. Of equal keys the last counts.", Strict(split_to_map)),
    ("substring", &["(text TEXT, start INT, length INT?) -> TEXT"],
        "The part from a position; a negative one counts from the end.", Strict(substring)),
    ("trim", UNARY, "Removes spaces and control characters at both ends.", Strict(|a| Ok(Value::string(trim(a[0].text()))))),
    ("ucase", UNARY, "Converts to upper case.", Strict(|a| Ok(Value::string(a[0].text().to_uppercase())))),
    ("upper", UNARY, "As UCASE. Not in ksqlDB.", Strict(|a| Ok(Value::string(a[0].text().to_uppercase())))),
];

/// Returns whether the units of a value are its bytes.
fn is_narrow(value: &Value) -> bool {
    value.text().is_ascii()
}

fn length(value: &Value) -> usize {
    if is_narrow(value) { value.bytes().len() } else { value.text().encode_utf16().count() }
}

fn units(value: &Value) -> Vec<u16> {
    match value {
        Value::Bytes(bytes) => bytes.iter().copied().map(u16::from).collect(),
        text => text.text().encode_utf16().collect(),
    }
}

/// Half a surrogate pair becomes `?`, as when Java writes it in UTF-8.
fn from_units(like: &Value, units: impl Iterator<Item = u16>) -> Value {
    match like {
        Value::Bytes(_) => Value::Bytes(units.map(|unit| unit as u8).collect()),
        _ => Value::String(char::decode_utf16(units).map(|c| c.unwrap_or('?')).collect()),
    }
}

fn from_bytes(is_binary: bool, bytes: &[u8]) -> Value {
    if is_binary {
        Value::Bytes(bytes.into())
    } else {
        Value::string(&*String::from_utf8_lossy(bytes))
    }
}

fn chr(arguments: &[Value]) -> Outcome {
    let text = match &arguments[0] {
        Value::String(text) => text.strip_prefix("\\u").and_then(|text| {
            let unit = |hex: &str| u16::from_str_radix(hex, 16).ok().filter(|_| hex.len() == 4);
            String::from_utf16(&text.split("\\u").map(unit).collect::<Option<Vec<_>>>()?).ok()
        }),
        code => char::from_u32(code.long() as u32).map(String::from),
    };
    Ok(values::string_or_null(text.as_deref()))
}

fn concat(call: Call<'_>, has_separator: bool) -> Code {
    let is_binary = call.returns == SqlType::Bytes;
    call.lenient(move |arguments| {
        let (separator, parts) = match arguments {
            [Value::Null, ..] if has_separator => return Ok(Value::Null),
            [separator, parts @ ..] if has_separator => (separator.bytes(), parts),
            parts => (&[][..], parts),
        };
        let parts: smallvec::SmallVec<&[u8], 8> = present(parts).map(Value::bytes).collect();
        check_bytes(parts.iter().map(|part| part.len() + separator.len()).sum())?;
        Ok(from_bytes(is_binary, &parts.join(separator)))
    })
}

fn initcap(arguments: &[Value]) -> Outcome {
    let (mut result, mut starts_word) = (String::new(), true);
    for next in arguments[0].text().to_lowercase().chars() {
        if starts_word {
            result.extend(next.to_uppercase())
        } else {
            result.push(next)
        }
        starts_word = next.is_ascii_whitespace();
    }
    Ok(Value::string(result))
}

fn instr(arguments: &[Value]) -> Outcome {
    let [start, occurrence] = [2, 3].map(|index| arguments.get(index).map_or(1, Value::long));
    if arguments.iter().any(Value::is_null) || start == 0 || occurrence < 1 {
        return Ok(Value::Integer(0));
    }
    let (mut text, mut part) = (arguments[0].text().to_owned(), arguments[1].text().to_owned());
    if start < 0 {
        (text, part) = (text.chars().rev().collect(), part.chars().rev().collect());
    }
    let count = |text: &str| text.encode_utf16().count();
    let mut skipped = 0;
    let from = text.char_indices().find_map(|(at, next)| {
        skipped += next.len_utf16();
        (skipped as u64 >= start.unsigned_abs()).then_some(at)
    });
    let found = from.and_then(|from| {
        Some(from + text[from..].match_indices(&part).nth(occurrence as usize - 1)?.0)
    });
    let before = found.map(|at| if start < 0 { &text[at + part.len()..] } else { &text[..at] });
    Ok(Value::Integer(before.map_or(0, |before| count(before) as i32 + 1)))
}

fn pad(arguments: &[Value], on_left: bool) -> Outcome {
    let (text, padding) = (units(&arguments[0]), units(&arguments[2]));
    let Some(length) = usize::try_from(arguments[1].long()).ok().filter(|_| !padding.is_empty())
    else {
        return Ok(Value::Null);
    };
    check_bytes(length)?;
    let before = if on_left { length.saturating_sub(text.len()) } else { 0 };
    let padding = padding.iter().copied().cycle();
    Ok(from_units(
        &arguments[0],
        padding.clone().take(before).chain(text).chain(padding).take(length),
    ))
}

/// Masks the characters for whose numbers of units before and after them `is_masked` holds.
fn mask(text: &Value, masks: &[Value], is_masked: impl Fn(usize, usize) -> bool) -> Outcome {
    let Value::String(string) = text else { return Ok(Value::Null) };
    let mut replacements = ['X', 'x', 'n', '-'].map(Some);
    for (replacement, mask) in replacements.iter_mut().zip(masks) {
        *replacement = mask.text().chars().next();
        if replacement.is_none() && !mask.is_null() {
            return Err(EvalError::new("A mask character is empty"));
        }
    }
    let (total, mut before) = (length(text), 0);
    let masked = string.chars().map(|next| {
        let classes = [next.is_uppercase(), next.is_lowercase(), next.is_numeric()];
        let class = classes.iter().position(|is| *is).unwrap_or(3);
        let applies = is_masked(before, total - before - next.len_utf16());
        before += next.len_utf16();
        replacements[class].filter(|_| applies).unwrap_or(next)
    });
    Ok(Value::String(masked.collect()))
}

fn mask_part(arguments: &[Value], on_left: bool, masks_part: bool) -> Outcome {
    let count = usize::try_from(arguments[1].long()).ok().filter(|_| !arguments[1].is_null());
    let count = count.ok_or_else(|| EvalError::new("The count must not be negative or null"))?;
    mask(&arguments[0], &arguments[2..], |before, after| {
        ((if on_left { before } else { after }) < count) == masks_part
    })
}

fn replace(arguments: &[Value]) -> Outcome {
    let [text, old, new] = [0, 1, 2].map(|index| arguments[index].text());
    if new.len() > old.len() {
        check_bytes(text.len() + text.matches(old).count().saturating_mul(new.len() - old.len()))?;
    }
    Ok(Value::string(text.replace(old, new)))
}

pub(super) fn split(text: &Value, delimiter: &Value) -> Outcome {
    let mut parts = Vec::new();
    let mut push = |part| {
        parts.push(part);
        check_items(parts.len())
    };
    match (text, delimiter.bytes()) {
        _ if text.bytes().is_empty() => push(text.clone())?,
        (Value::String(text), []) => {
            text.split_inclusive(|_| true).try_for_each(|part| push(Value::string(part)))?;
        }
        (Value::String(text), _) => {
            text.split(delimiter.text()).try_for_each(|part| push(Value::string(part)))?;
        }
        (_, []) => text.bytes().chunks(1).try_for_each(|part| push(from_bytes(true, part)))?,
        (_, delimiter) => {
            let mut rest = text.bytes();
            while let Some(at) = rest.windows(delimiter.len()).position(|part| part == delimiter) {
                push(from_bytes(true, &rest[..at]))?;
                rest = &rest[at + delimiter.len()..];
            }
            push(from_bytes(true, rest))?;
        }
    }
    Ok(array(parts))
}

fn split_to_map(arguments: &[Value]) -> Outcome {
    let [text, between, within] = [0, 1, 2].map(|index| arguments[index].text());
    if between.is_empty() || within.is_empty() || between == within {
        return Ok(Value::Null);
    }
    Ok(values::map(text.split(between).filter_map(|entry| {
        let mut parts = entry.split(within).map(Value::string);
        Some((parts.next()?, parts.next()?))
    })))
}

fn substring(arguments: &[Value]) -> Outcome {
    let (text, position) = (&arguments[0], arguments[1].long());
    let total = length(text) as i64;
    let start = (if position < 0 { total + position } else { position - 1 }).clamp(0, total);
    let end = arguments.get(2).map_or(total, |length| (start + length.long()).clamp(start, total));
    let range = start as usize..end as usize;
    Ok(if is_narrow(text) {
        from_bytes(matches!(text, Value::Bytes(_)), &text.bytes()[range])
    } else {
        from_units(text, units(text).drain(range))
    })
}
