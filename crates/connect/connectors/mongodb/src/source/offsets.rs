//! The offsets of MongoDB's source: `{"ns": URI}` maps to `{"_id": token as JSON}`.

use std::sync::Arc;

use bson::{RawBsonRef, RawDocumentBuf};
use connector::{JsonObject, SettingError, Settings, SourceOffsets};
use sorting::SharedSort as _;

use super::settings::PARTITION;
use crate::capture::{Plan, ResumeToken, Start};
use crate::error::Error;
use crate::json::{self, Mode, Writer};

/// While copying, the position of the change stream. MongoDB's connector ignores this field.
const COPY_POSITION: &str = "copy.resume.token";

pub(super) struct Offsets {
    pub(super) partition: Arc<JsonObject>,
}

impl Offsets {
    pub(super) fn new(
        settings: &Settings,
        plan: &Plan,
        stored: &SourceOffsets,
    ) -> Result<Self, SettingError> {
        let partition = |name: String| JsonObject::from_iter([("ns".to_owned(), name.into())]);
        let of_hosts = |hosts: &[String]| {
            let scheme = if plan.uri.is_srv { "mongodb+srv" } else { "mongodb" };
            let database = plan.database.as_deref().unwrap_or_default();
            let collection = plan.collection.as_ref().map(|name| format!(".{name}"));
            let collection = collection.unwrap_or_default();
            partition(format!("{scheme}://{}/{database}{collection}", hosts.join(",")))
        };
        // The Java driver sorts the hosts. Earlier releases of Ottla did not, and added the default
        // port; a connector that has such a partition keeps it.
        let with_port = |host: &String| {
            if host.rsplit(']').next().is_some_and(|end| end.contains(':')) {
                host.clone()
            } else {
                format!("{host}:27017")
            }
        };
        let former = of_hosts(&plan.uri.hosts.iter().map(with_port).collect::<Vec<_>>());
        let mut sorted = plan.uri.hosts.clone();
        sorted.shared_sort();
        let partition = match settings.required(&PARTITION)? {
            "" if stored.get(&former).is_some() => former,
            "" => of_hosts(&sorted),
            name => partition(name.to_owned()),
        };
        Ok(Offsets { partition: Arc::new(partition) })
    }

    /// Where to start, given what `startup.mode` says.
    pub(super) fn start(
        &self,
        stored: &SourceOffsets,
        startup: Start,
    ) -> Result<Start, SettingError> {
        let Some(offset) = stored.get(&self.partition) else { return Ok(startup) };
        let token = |field: &str| {
            let document = json::parse_document(offset.get(field)?.as_str()?).ok()?;
            RawDocumentBuf::try_from(document).ok()
        };
        match (offset.contains_key("copy"), startup) {
            (true, Start::Snapshot(_)) => Ok(Start::Snapshot(token(COPY_POSITION))),
            (true, startup) => Ok(token(COPY_POSITION).map_or(startup, Start::After)),
            (false, _) => token("_id").map(Start::After).ok_or_else(|| {
                SettingError::new(
                    PARTITION.name,
                    "has a stored offset whose _id is not a resume token",
                )
            }),
        }
    }
}

pub(super) fn at(id: RawBsonRef<'_>) -> Result<JsonObject, Error> {
    Ok(JsonObject::from_iter([("_id".to_owned(), Writer::new(Mode::Relaxed).value(id)?.into())]))
}

pub(super) fn copying(id: RawBsonRef<'_>, position: &ResumeToken) -> Result<JsonObject, Error> {
    let mut offset = at(id)?;
    offset.insert("copy".to_owned(), "true".into());
    offset.insert(COPY_POSITION.to_owned(), Writer::new(Mode::Relaxed).document(position)?.into());
    Ok(offset)
}

#[cfg(test)]
mod tests {
    use bson::rawdoc;
    use serde_json::json;

    use super::*;

    fn start(name: &str, offset: serde_json::Value) -> Result<(String, Start), SettingError> {
        let settings = crate::settings(&[
            ("connection.uri", "mongodb://me:secret@b,a:1"),
            ("database", "shop"),
            ("startup.mode", "copy_existing"),
        ]);
        let object = |value| serde_json::from_value(value).expect("an object");
        let stored = SourceOffsets::new(vec![(object(json!({ "ns": name })), object(offset))]);
        let offsets = Offsets::new(&settings, &super::super::plan::read(&settings)?, &stored)?;
        let start = offsets.start(&stored, Start::Snapshot(None))?;
        Ok((offsets.partition["ns"].as_str().expect("a name").to_owned(), start))
    }

    #[test]
    fn offsets_of_mongodb_and_of_earlier_releases_are_resumed() {
        for name in ["mongodb://a:1,b/shop", "mongodb://b:27017,a:1/shop"] {
            let found = start(name, json!({ "_id": r#"{"_data": "82"}"# }));
            assert_eq!(found, Ok((name.to_owned(), Start::After(rawdoc! { "_data": "82" }))));
            let found =
                start(name, json!({ "_id": r#"{"_id": 1, "copyingData": true}"#, "copy": "true" }));
            assert_eq!(found, Ok((name.to_owned(), Start::Snapshot(None))));
            assert!(start(name, json!({ "_id": "garbage" })).is_err());
        }
    }
}
