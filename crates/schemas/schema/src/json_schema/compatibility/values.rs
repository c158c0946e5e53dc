//! Strings, numbers and enums.

use std::collections::HashSet;

use super::{Findings, Policy};
use crate::json::Json;
use crate::json_schema::shape::{Range, Text};

/// The rules of one limit: added, removed, increased, decreased.
pub(super) type LimitRules = [&'static str; 4];

/// Compares a limit, which has a rule for each way in which it can change.
pub(super) fn limit(
    policy: Policy,
    keyword: &str,
    rules: LimitRules,
    (reader, writer): (Option<f64>, Option<f64>),
    findings: &mut Findings,
) {
    let [added, removed, increased, decreased] = rules;
    let rule = match (reader, writer) {
        (Some(_), None) => added,
        (None, Some(_)) => removed,
        (Some(reader), Some(writer)) if reader > writer => increased,
        (Some(reader), Some(writer)) if reader < writer => decreased,
        _ => return,
    };
    findings.add(policy, rule, keyword);
}

/// The four rules with a common prefix.
macro_rules! rules {
    ($name:literal) => {
        [
            concat!($name, "_ADDED"),
            concat!($name, "_REMOVED"),
            concat!($name, "_INCREASED"),
            concat!($name, "_DECREASED"),
        ]
    };
}
pub(super) use rules;

pub(super) fn texts(policy: Policy, reader: &Text, writer: &Text, findings: &mut Findings) {
    let lengths = (reader.max_length, writer.max_length);
    limit(policy, "maxLength", rules!("MAX_LENGTH"), lengths, findings);
    let lengths = (reader.min_length, writer.min_length);
    limit(policy, "minLength", rules!("MIN_LENGTH"), lengths, findings);
    match (&reader.pattern, &writer.pattern) {
        (Some(_), None) => findings.add(policy, "PATTERN_ADDED", "pattern"),
        (Some(reader), Some(writer)) if reader != writer => {
            findings.add(policy, "PATTERN_CHANGED", "pattern");
        }
        _ => {}
    }
}

pub(super) fn ranges(policy: Policy, reader: &Range, writer: &Range, findings: &mut Findings) {
    let limits = [
        ("maximum", rules!("MAXIMUM"), (reader.maximum, writer.maximum)),
        ("minimum", rules!("MINIMUM"), (reader.minimum, writer.minimum)),
        (
            "exclusiveMaximum",
            rules!("EXCLUSIVE_MAXIMUM"),
            (reader.exclusive_maximum, writer.exclusive_maximum),
        ),
        (
            "exclusiveMinimum",
            rules!("EXCLUSIVE_MINIMUM"),
            (reader.exclusive_minimum, writer.exclusive_minimum),
        ),
    ];
    for (keyword, rules, values) in limits {
        limit(policy, keyword, rules, values, findings);
    }
    match (&reader.multiple_of, &writer.multiple_of) {
        (Some(_), None) => findings.add(policy, "MULTIPLE_OF_ADDED", "multipleOf"),
        // Every multiple of the writer's number must be a multiple of the reader's.
        (Some(reader), Some(writer)) if !writer.is_multiple_of(reader) => {
            let grows = reader.is_multiple_of(writer);
            let rule = if grows { "MULTIPLE_OF_EXPANDED" } else { "MULTIPLE_OF_CHANGED" };
            findings.add(policy, rule, "multipleOf");
        }
        _ => {}
    }
    if reader.is_integer && !writer.is_integer {
        findings.add(policy, "TYPE_NARROWED", "");
    }
}

pub(super) fn enums(policy: Policy, reader: &[Json], writer: &[Json], findings: &mut Findings) {
    let texts = |values: &[Json]| values.iter().map(Json::to_string).collect::<HashSet<_>>();
    let (reader, writer) = (texts(reader), texts(writer));
    if !writer.is_subset(&reader) {
        let narrowed = reader.is_subset(&writer);
        let rule = if narrowed { "ENUM_ARRAY_NARROWED" } else { "ENUM_ARRAY_CHANGED" };
        findings.add(policy, rule, "enum");
    }
}
