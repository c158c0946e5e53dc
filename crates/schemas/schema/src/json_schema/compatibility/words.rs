//! Which changes a policy allows, and what the others mean.

use super::{Policy, Reason};
use crate::Incompatibility;

/// Rules that both policies allow, as far as a comparison names them.
const ALLOWED: [&str; 19] = [
    "MAX_LENGTH_INCREASED",
    "MIN_LENGTH_DECREASED",
    "MAXIMUM_INCREASED",
    "MINIMUM_DECREASED",
    "EXCLUSIVE_MAXIMUM_INCREASED",
    "EXCLUSIVE_MINIMUM_DECREASED",
    "MAX_PROPERTIES_INCREASED",
    "MIN_PROPERTIES_DECREASED",
    "MAX_ITEMS_INCREASED",
    "MIN_ITEMS_DECREASED",
    "MAX_CONTAINS_INCREASED",
    "MIN_CONTAINS_DECREASED",
    "MAX_LENGTH_REMOVED",
    "MIN_LENGTH_REMOVED",
    "MAXIMUM_REMOVED",
    "MINIMUM_REMOVED",
    "EXCLUSIVE_MAXIMUM_REMOVED",
    "EXCLUSIVE_MINIMUM_REMOVED",
    "REQUIRED_ATTRIBUTE_WITH_DEFAULT_ADDED",
];
const ALLOWED_COUNTS: [&str; 6] = [
    "MAX_PROPERTIES_REMOVED",
    "MIN_PROPERTIES_REMOVED",
    "MAX_ITEMS_REMOVED",
    "MIN_ITEMS_REMOVED",
    "MAX_CONTAINS_REMOVED",
    "MIN_CONTAINS_REMOVED",
];
const ALLOWED_WHEN_LENIENT: [&str; 9] = [
    "ADDITIONAL_PROPERTIES_NARROWED",
    "ADDITIONAL_PROPERTIES_REMOVED",
    "UNEVALUATED_PROPERTIES_NARROWED",
    "UNEVALUATED_PROPERTIES_REMOVED",
    "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
    "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
    "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
];

pub(super) fn is_compatible(rule: &str, policy: Policy) -> bool {
    ALLOWED.contains(&rule)
        || ALLOWED_COUNTS.contains(&rule)
        || (policy == Policy::Lenient && ALLOWED_WHEN_LENIENT.contains(&rule))
}

pub(super) fn in_words(reason: &Reason) -> Incompatibility {
    let rule = reason.rule;
    let path = format!("#/{}", reason.path);
    let description = describe(rule, &path);
    Incompatibility { rule, path, description, detail: None }
}

fn describe(rule: &str, path: &str) -> String {
    if let Some(description) = describe_content(rule, path) {
        return description;
    }
    let (_, change) = rule.rsplit_once('_').unwrap_or_default();
    match (rule, change) {
        (
            "TYPE_CHANGED"
            | "TYPE_NARROWED"
            | "COMBINED_TYPE_CHANGED"
            | "ENUM_ARRAY_CHANGED"
            | "COMBINED_TYPE_SUBSCHEMAS_CHANGED",
            _,
        ) => format!(
            "A type at path '{path}' is different between the {{reader}} schema and the {{writer}} \
             schema"
        ),
        (_, "ADDED" | "REMOVED") => format!(
            "The keyword at path '{path}' in the {{reader}} schema is not present in the {{writer}} \
             schema"
        ),
        (_, "INCREASED") | ("MULTIPLE_OF_EXPANDED", _) => format!(
            "The value at path '{path}' in the {{reader}} schema is more than its value in the \
             {{writer}} schema"
        ),
        (_, "DECREASED") => format!(
            "The value at path '{path}' in the {{reader}} schema is less than its value in the \
             {{writer}} schema"
        ),
        (_, "NARROWED") => format!(
            "An array or combined type at path '{path}' has fewer elements in the {{reader}} schema \
             than the {{writer}} schema"
        ),
        (_, "EXTENDED") => format!(
            "An array or combined type at path '{path}' has more elements in the {{reader}} schema \
             than the {{writer}} schema"
        ),
        _ => format!(
            "The value at path '{path}' is different between the {{reader}} and {{writer}} schema"
        ),
    }
}

/// Rules about properties and items that only one schema has.
fn describe_content(rule: &str, path: &str) -> Option<String> {
    Some(if rule.ends_with("ADDED_TO_OPEN_CONTENT_MODEL") {
        format!(
            "The {{reader}} schema has an open content model and has a property or item at path \
             '{path}' which is missing in the {{writer}} schema"
        )
    } else if rule.ends_with("ADDED_TO_UNOPEN_CONTENT_MODEL") {
        format!(
            "The {{reader}} schema has an unopen content model and has a required property at path \
             '{path}' which is missing in the {{writer}} schema"
        )
    } else if rule.ends_with("REMOVED_FROM_CLOSED_CONTENT_MODEL") {
        format!(
            "The {{reader}} has a closed content model and is missing a property or item present at \
             path '{path}' in the {{writer}} schema"
        )
    } else if rule.contains("REMOVED_NOT_COVERED") {
        format!(
            "A property or item is missing in the {{reader}} schema but present at path '{path}' in \
             the {{writer}} schema and is not covered by its partially open content model"
        )
    } else if rule.contains("ADDED_NOT_COVERED") {
        format!(
            "The {{reader}} schema has a property or item at path '{path}' which is missing in the \
             {{writer}} schema and is not covered by its partially open content model"
        )
    } else {
        return None;
    })
}
