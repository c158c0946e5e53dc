//! Quotes and splits SQL identifiers.

use super::{column, string};
use crate::Body::{Set, Strict};
use crate::{Builtin, Datum, Error, Result, Value, check_size};

/// The keywords that PostgreSQL quotes.
const KEYWORDS: &str = "\
    all analyse analyze and any array as asc asymmetric authorization between bigint binary bit \
    boolean both case cast char character check coalesce collate collation column concurrently \
    constraint create cross current_catalog current_date current_role current_schema current_time \
    current_timestamp current_user dec decimal default deferrable desc distinct do else end \
    except exists extract false fetch float for foreign freeze from full grant greatest group \
    grouping having ilike in initially inner inout int integer intersect interval into is isnull \
    join lateral leading least left like limit localtime localtimestamp national natural nchar \
    none normalize not notnull null nullif numeric offset on only or order out outer overlaps \
    overlay placing position precision primary real references returning right row select \
    session_user setof similar smallint some substring symmetric table tablesample then time \
    timestamp to trailing treat trim true union unique user using values varchar variadic verbose \
    when where window with xmlattributes xmlconcat xmlelement xmlexists xmlforest xmlnamespaces \
    xmlparse xmlpi xmlroot xmlserialize xmltable";

pub(super) const FUNCTIONS: &[Builtin] = &[
    (
        "quote_ident",
        &["(text) -> text"],
        "Quotes an identifier if it needs quotes.",
        Strict(|a, _| string(&quote_ident(a[0].text()))),
    ),
    (
        "parse_ident",
        &["(text) -> text[]"],
        "Splits a qualified name.",
        Strict(|a, _| {
            Ok(Value::Array(parse_ident(a[0].text())?.into_iter().map(Value::string).collect()))
        }),
    ),
    (
        "pg_get_keywords",
        &["() -> (word text)"],
        "",
        Set(|_, _| Ok(column(KEYWORDS.split(' ').map(Value::string).collect()))),
    ),
];

/// Quotes a name unless it reads the same without quotes.
pub fn quote_ident(name: &str) -> String {
    let is_plain = name.starts_with(|c: char| !c.is_ascii_digit())
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
        && !KEYWORDS.split(' ').any(|keyword| keyword == name);
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

/// Splits a dotted name, removes quotes, and folds the other parts to lower case.
///
/// # Errors
/// The text is not a name.
pub fn parse_ident(text: &str) -> Result<Vec<String>> {
    let invalid =
        || Error::invalid_parameter(format!("string is not a valid identifier: \"{text}\""));
    let (mut parts, mut rest) = (Vec::new(), text);
    loop {
        rest = rest.trim_ascii_start();
        let mut runs = Vec::new();
        while let Some(quoted) = rest.strip_prefix('"') {
            let (run, after) = quoted.split_once('"').ok_or_else(invalid)?;
            runs.push(run);
            rest = after;
        }
        let mut part = runs.join("\"");
        if runs.is_empty() && !rest.starts_with(|c: char| c.is_ascii_digit() || c == '$') {
            let after = rest.trim_start_matches(|c: char| {
                !c.is_ascii() || c.is_ascii_alphanumeric() || "_$".contains(c)
            });
            part = rest[..rest.len() - after.len()].to_ascii_lowercase();
            rest = after;
        }
        if part.is_empty() {
            return Err(invalid());
        }
        parts.push(part);
        check_size(size_of_val(&parts[..]))?;
        match rest.trim_ascii_start() {
            "" => return Ok(parts),
            more => rest = more.strip_prefix('.').ok_or_else(invalid)?,
        }
    }
}
