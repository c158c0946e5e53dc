//! The drafts of JSON Schema, in their order.

use super::uri;
use crate::json::Json;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Draft {
    Four,
    Six,
    Seven,
    Draft2019,
    Draft2020,
}

impl Draft {
    /// The draft that a schema names, if any.
    pub(super) fn of(schema: &Json) -> Option<Self> {
        let uri = schema.get("$schema").and_then(Json::as_text).unwrap_or_default();
        let uri = uri.strip_suffix('#').unwrap_or(uri);
        let path = uri.strip_prefix("http://").or_else(|| uri.strip_prefix("https://"));
        Some(match path?.strip_prefix("json-schema.org/")? {
            "schema" | "draft-04/schema" => Draft::Four,
            "draft-06/schema" => Draft::Six,
            "draft-07/schema" => Draft::Seven,
            "draft/2019-09/schema" => Draft::Draft2019,
            "draft/2020-12/schema" => Draft::Draft2020,
            _ => return None,
        })
    }

    /// The keyword that gives a schema its URI.
    pub(super) fn id_keyword(self) -> &'static str {
        if self == Draft::Four { "id" } else { "$id" }
    }

    /// The base URI inside a schema; `base` is that of the enclosing schema.
    pub(super) fn base_inside(self, schema: &Json, base: &str) -> String {
        let id = schema.get(self.id_keyword()).and_then(Json::as_text);
        let counts = self.reads_beside_ref() || schema.get("$ref").is_none();
        match id.filter(|id| counts && !id.starts_with('#')) {
            Some(id) => uri::join(base, id),
            None => base.to_owned(),
        }
    }

    /// The keywords that refer to another schema.
    pub(super) fn reference_keywords(self) -> &'static [&'static str] {
        match self {
            Draft::Draft2019 => &["$ref", "$recursiveRef"],
            Draft::Draft2020 => &["$ref", "$dynamicRef"],
            _ => &["$ref"],
        }
    }

    /// Whether other keywords count beside `$ref`.
    pub(super) fn reads_beside_ref(self) -> bool {
        self >= Draft::Draft2019
    }
}
