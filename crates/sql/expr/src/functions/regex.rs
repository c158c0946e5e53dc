//! Functions with Java's regular expressions.

use java_compat::Regex;
use sql_types::Value;

use super::{Prepared, strings};
use crate::EvalError;
use crate::code::Code;
use crate::compile::Call;
use crate::registry::Body::Build;
use crate::registry::Builtin;
use crate::values::{Content, Outcome, array, check_bytes, check_items, string_or_null};

#[rustfmt::skip]
pub(crate) const FUNCTIONS: &[Builtin] = &[
    ("regexp_extract", &["(pattern STRING, text STRING, group INT?) -> STRING"], "The first match, or a group of it.",
        Build(|call| with_regex(call, 0, |regex, a| Ok(groups(regex, a, 1)?.and_then(|mut all| all.pop()).unwrap_or_default())))),
    ("regexp_extract_all", &["(pattern STRING, text STRING, group INT?) -> ARRAY<STRING>"], "All matches, or a group of each.",
        Build(|call| with_regex(call, 0, |regex, a| Ok(groups(regex, a, usize::MAX)?.map(array).unwrap_or_default())))),
    ("regexp_replace", &["(text STRING, pattern STRING, replacement STRING) -> STRING"],
        "Replaces every match; $1 in the replacement is a group.", Build(|call| with_regex(call, 1, replace))),
    ("regexp_split_to_array", &["(text STRING, pattern STRING) -> ARRAY<STRING>"],
        "Splits at every match; an empty pattern splits into characters.", Build(|call| with_regex(call, 1, split))),
];

fn with_regex(call: Call<'_>, index: usize, run: fn(&Regex, &[Value]) -> Outcome) -> Code {
    let regex = Prepared::new(&call, index, |pattern| Ok(Regex::new(pattern)?));
    call.strict(move |arguments| regex.with(arguments[index].text(), |regex| run(regex, arguments)))
}

/// Returns a group of the first matches; `None` if the pattern has no such group.
fn groups(
    regex: &Regex,
    arguments: &[Value],
    limit: usize,
) -> Result<Option<Vec<Value>>, EvalError> {
    let (text, group) = (arguments[1].text(), arguments.get(2).map_or(0, Value::long));
    let Some(group) = usize::try_from(group).ok().filter(|group| *group <= regex.group_count())
    else {
        return Ok(None);
    };
    let (mut found, mut bytes) = (Vec::new(), 0);
    for range in regex.find_all(text, group)?.take(limit) {
        let part = range?.map(|range| &text[range]);
        bytes += part.map_or(0, str::len);
        check_bytes(bytes)?;
        check_items(found.len())?;
        found.push(string_or_null(part));
    }
    Ok(Some(found))
}

fn replace(regex: &Regex, arguments: &[Value]) -> Outcome {
    let (text, replacement) = (arguments[0].text(), arguments[2].text());
    // Matches are only measured if the result could be too long.
    if check_bytes((text.len() + 1).saturating_mul(replacement.len())).is_err() {
        let references = replacement.matches('$').count();
        regex.find_all(text, 0)?.try_fold(0, |bytes, range| {
            let bytes =
                bytes + replacement.len() + references * range?.map_or(0, |range| range.len());
            check_bytes(bytes).map(|()| bytes)
        })?;
    }
    Ok(Value::string(regex.replace_all(text, replacement)?))
}

fn split(regex: &Regex, arguments: &[Value]) -> Outcome {
    if regex.as_str().is_empty() {
        return strings::split(&arguments[0], &arguments[1]);
    }
    let (text, mut parts, mut start) = (arguments[0].text(), Vec::new(), 0);
    for range in regex.find_all(text, 0)? {
        // An empty match at either end splits nothing off.
        let Some(range) = range?.filter(|range| range.end > 0 && range.start < text.len()) else {
            continue;
        };
        parts.push(Value::string(&text[start..range.start]));
        check_items(parts.len())?;
        start = range.end;
    }
    parts.push(Value::string(&text[start..]));
    Ok(array(parts))
}
