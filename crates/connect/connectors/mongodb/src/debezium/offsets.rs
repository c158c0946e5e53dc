//! Debezium's offsets: `{"server_id": topic.prefix}` maps to a time and a base64 resume token.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bson::{RawDocument, RawDocumentBuf, Timestamp, rawdoc};
use connector::{Error, JsonObject, SourceOffsets};

use crate::capture::Start;

pub(super) fn partition(prefix: &str) -> JsonObject {
    JsonObject::from_iter([("server_id".to_owned(), prefix.into())])
}

/// Positions without an event have no time.
pub(super) fn offset(token: &RawDocument, time: Option<Timestamp>) -> JsonObject {
    let (sec, ord) = time.map_or((-1, -1), |at| (i64::from(at.time), i64::from(at.increment)));
    JsonObject::from_iter([
        ("sec".to_owned(), sec.into()),
        ("ord".to_owned(), ord.into()),
        ("resume_token".to_owned(), BASE64_STANDARD.encode(token.as_bytes()).into()),
    ])
}

/// Where the stored offset continues, if there is one.
pub(super) fn stored(offsets: &SourceOffsets, prefix: &str) -> Result<Option<Start>, Error> {
    // Before 2.6 Debezium had one partition for each replica set.
    let former: Vec<&JsonObject> = (offsets.iter())
        .filter(|(partition, _)| partition.get("server_id").is_some_and(|id| id == prefix))
        .map(|(_, offset)| offset)
        .collect();
    let offset = match (offsets.get(&partition(prefix)), &former[..]) {
        (Some(offset), _) | (None, &[offset]) => offset,
        (None, []) => return Ok(None),
        (None, _) => {
            let reason = "the stored offsets are of single shards; resume once with Debezium 2.6 \
                          or later, or reset the offsets";
            return Err(Error::Failed(reason.to_owned()));
        }
    };
    let token = offset.get("resume_token").and_then(|token| token.as_str()).map(|text| {
        let bytes = BASE64_STANDARD.decode(text).unwrap_or_default();
        // Older releases stored the token's `_data`.
        RawDocumentBuf::from_bytes(bytes).unwrap_or_else(|_| rawdoc! { "_data": text })
    });
    let number = |name: &str| u32::try_from(offset.get(name)?.as_i64()?).ok();
    match (token, number("sec").zip(number("ord"))) {
        (token, _) if offset.get("initsync").is_some_and(|flag| flag == true || flag == "true") => {
            Ok(Some(Start::Snapshot(token)))
        }
        (Some(token), _) => Ok(Some(Start::After(token))),
        (None, Some((time, increment))) => Ok(Some(Start::At(Timestamp { time, increment }))),
        (None, None) => {
            Err(Error::Failed("the stored offset has no resume_token and no time".into()))
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn start(stored_offsets: serde_json::Value) -> Result<Option<Start>, Error> {
        stored(&SourceOffsets::new(serde_json::from_value(stored_offsets).expect("pairs")), "p")
    }

    #[test]
    fn offsets_of_every_debezium_release_are_resumed_or_rejected() {
        let token = rawdoc! { "_data": "8269" };
        let after = Some(Start::After(token.clone()));
        assert_eq!(start(json!([[partition("p"), offset(&token, None)]])).expect("valid"), after);
        let shard = |name| json!([{ "server_id": "p", "rs": name }, { "resume_token": "8269" }]);
        assert_eq!(start(json!([shard("a")])).expect("valid"), after);
        assert!(start(json!([shard("a"), shard("b")])).is_err());
        let interrupted = json!([[partition("p"), { "initsync": true, "resume_token": "8269" }]]);
        assert_eq!(start(interrupted).expect("valid"), Some(Start::Snapshot(Some(token))));
        assert!(start(json!([[partition("p"), { "sec": -1, "ord": -1 }]])).is_err());
    }
}
