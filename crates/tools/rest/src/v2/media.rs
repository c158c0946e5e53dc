//! `application/vnd.kafka.avro.v2+json` and its kin say what records hold.

use schema_client::Format;

use crate::error::Error;

const ALL: [(&str, Format, &str); 5] = [
    ("binary", Format::Binary, "application/vnd.kafka.binary.v2+json"),
    ("json", Format::Json, "application/vnd.kafka.json.v2+json"),
    ("avro", Format::Avro, "application/vnd.kafka.avro.v2+json"),
    ("jsonschema", Format::JsonSchema, "application/vnd.kafka.jsonschema.v2+json"),
    ("protobuf", Format::Protobuf, "application/vnd.kafka.protobuf.v2+json"),
];

/// The format of a consumer, by its name.
pub(super) fn format(name: &str) -> Option<Format> {
    ALL.into_iter()
        .find(|(known, ..)| known.eq_ignore_ascii_case(name))
        .map(|(_, format, _)| format)
}

pub(super) fn media_type(format: Format) -> &'static str {
    let found = ALL.into_iter().find(|(_, known, _)| *known == format);
    found.map_or("application/vnd.kafka.binary.v2+json", |(.., media_type)| media_type)
}

/// The formats that a header names. Types that say nothing of records name none.
pub(super) fn named(header: &str) -> Vec<Format> {
    let types = header.split(',').map(|part| part.split(';').next().unwrap_or_default().trim());
    let formats = types.filter_map(|name| {
        ALL.into_iter().find(|(.., known)| known.eq_ignore_ascii_case(name)).map(|(_, f, _)| f)
    });
    formats.collect()
}

/// The format of the records in a request; binary, unless its `Content-Type` names one.
pub(super) fn of_request(content_type: &str) -> Result<Format, Error> {
    if let Some(format) = named(content_type).first() {
        return Ok(*format);
    }
    let name = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    let embedded = name.strip_prefix("application/vnd.kafka.").and_then(|it| it.split_once('.'));
    // Strings in another format must not be taken for Base64.
    if embedded.is_some_and(|(format, _)| format != "binary") {
        let known = ALL.map(|(.., media_type)| media_type).join(", ");
        return Err(Error::new(415, format!("unsupported media type {name}; expected {known}")));
    }
    Ok(Format::Binary)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn media_types_name_formats() {
        assert_eq!(named("application/vnd.kafka.avro.v2+json; charset=utf-8"), [Format::Avro]);
        let two = "application/vnd.kafka.json.v2+json, application/json";
        assert_eq!(named(two), [Format::Json]);
        assert!(named("*/*").is_empty() && named("").is_empty());
        assert_eq!(of_request("application/vnd.kafka.v2+json"), Ok(Format::Binary));
        assert_eq!(
            of_request("application/vnd.kafka.json.v1+json").map_err(|it| it.code),
            Err(415)
        );
        for (name, known, media_type) in ALL {
            assert_eq!((format(name), named(media_type)), (Some(known), vec![known]));
        }
    }
}
