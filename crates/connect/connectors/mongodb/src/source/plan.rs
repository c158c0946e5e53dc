//! What MongoDB's source reads, from its settings.

use std::sync::Arc;
use std::time::Duration;

use bson::{Bson, Document, Timestamp, doc};
use connector::{Setting, SettingError, Settings};
use java_compat::Regex;

use super::settings::{
    BATCH, BEFORE_CHANGE, BEGIN, BEGIN_AT, COLLATION, COLLECTION, COPY, COPY_DISK_USE, COPY_ONLY,
    COPY_PIPELINE, CURSOR_BATCH, DATABASE, EXPANDED_EVENTS, FULL_DOCUMENT, HEARTBEAT,
    ONLY_DOCUMENT, PIPELINE, WAIT,
};
use crate::capture::{Namespace, Plan, Snapshot, Start};
use crate::error::Error;
use crate::json;
use crate::uri::Uri;

/// Reads existing documents as if they were inserted.
struct CopyExisting {
    namespaces: Option<Regex>,
    document_pipeline: Vec<Document>,
    event_pipeline: Vec<Document>,
    allows_disk_use: bool,
    batch_size: u32,
}

pub(super) fn read(settings: &Settings) -> Result<Plan, SettingError> {
    let name = |setting| -> Result<Option<String>, SettingError> {
        Ok(Some(settings.required(setting)?.trim().to_owned()).filter(|name| !name.is_empty()))
    };
    let (database, collection) = (name(&DATABASE)?, name(&COLLECTION)?);
    if database.is_none() && collection.is_some() {
        return Err(SettingError::new(COLLECTION.name, "requires the database setting"));
    }
    let batch_size = match (settings.integer(&CURSOR_BATCH)?, settings.integer(&BATCH)?) {
        (0, most) => most,
        (size, most) => size.min(most),
    };
    let batch_size = u32::try_from(batch_size).unwrap_or(1);
    let pipeline = json::array_setting(settings, &PIPELINE)?;
    let regex = or_former(settings, &COPY_ONLY);
    let namespaces = name(&regex)?.map(|text| Regex::new(&text)).transpose();
    let copy = CopyExisting {
        namespaces: namespaces.map_err(|error| SettingError::new(regex.name, error.to_string()))?,
        document_pipeline: json::array_setting(settings, &or_former(settings, &COPY_PIPELINE))?,
        event_pipeline: pipeline.clone(),
        allows_disk_use: settings.boolean(&or_former(settings, &COPY_DISK_USE))?,
        batch_size,
    };
    let heartbeat = Duration::from_millis(settings.integer(&HEARTBEAT)?.unsigned_abs());
    Ok(Plan {
        uri: Uri::read(settings)?,
        database,
        collection,
        options: stream_options(settings)?,
        pipeline,
        collation: json::document_setting(settings, &COLLATION)?,
        batch_size,
        wait: Duration::from_millis(settings.integer(&WAIT)?.unsigned_abs()),
        snapshot: Arc::new(copy),
        streams: true,
        snapshots_when_needed: false,
        heartbeat_interval: (!heartbeat.is_zero()).then_some(heartbeat),
    })
}

/// `startup.mode.copy.existing.*` was once `copy.existing.*`.
fn or_former(settings: &Settings, setting: &Setting) -> Setting {
    match settings.given(setting.name) {
        Some(_) => *setting,
        None => Setting { name: setting.name.trim_start_matches("startup.mode."), ..*setting },
    }
}

fn stream_options(settings: &Settings) -> Result<Document, SettingError> {
    let mut options = Document::new();
    for (option, setting) in
        [("fullDocument", &FULL_DOCUMENT), ("fullDocumentBeforeChange", &BEFORE_CHANGE)]
    {
        let given = settings.required(setting)?;
        let modes = ["updateLookup", "whenAvailable", "required"];
        if let Some(mode) = modes.into_iter().find(|mode| mode.eq_ignore_ascii_case(given)) {
            options.insert(option, mode);
        }
    }
    // Without a document, an update would be dropped or become a tombstone.
    if settings.boolean(&ONLY_DOCUMENT)?
        && !options.get_str("fullDocument").is_ok_and(|mode| mode == "required")
    {
        options.insert("fullDocument", "updateLookup");
    }
    if settings.boolean(&EXPANDED_EVENTS)? {
        options.insert("showExpandedEvents", true);
    }
    Ok(options)
}

/// Where to start without an offset.
pub(super) fn startup(settings: &Settings) -> Result<Start, SettingError> {
    let mode = settings.required(&BEGIN)?.to_ascii_lowercase();
    let is_unset = settings.given(BEGIN.name).is_none_or(str::is_empty);
    if mode == "copy_existing" || (is_unset && settings.boolean(&COPY)?) {
        return Ok(Start::Snapshot(None));
    }
    let text = settings.required(&BEGIN_AT)?.trim();
    if mode != "timestamp" || text.is_empty() {
        return Ok(Start::Now);
    }
    if let Ok(Bson::Timestamp(time)) = json::parse(text) {
        return Ok(Start::At(time));
    }
    let instant = || text.parse::<jiff::Timestamp>().ok()?.as_second().try_into().ok();
    let invalid =
        || SettingError::new(BEGIN_AT.name, format!("is {text:?}, which is not a valid timestamp"));
    let time = text.parse().ok().or_else(instant).ok_or_else(invalid)?;
    Ok(Start::At(Timestamp { time, increment: 0 }))
}

impl Snapshot for CopyExisting {
    fn includes_database(&self, _: &str) -> Result<bool, Error> {
        Ok(true)
    }

    fn command(&self, namespace: &Namespace) -> Result<Option<Document>, Error> {
        let Namespace { database, collection } = namespace;
        if let Some(regex) = &self.namespaces
            && !regex.find(&format!("{database}.{collection}"))?
        {
            return Ok(None);
        }
        let mut pipeline = self.document_pipeline.clone();
        pipeline.push(doc! { "$replaceRoot": { "newRoot": {
            "_id": { "_id": "$_id", "copyingData": true },
            "operationType": "insert",
            "documentKey": { "_id": "$_id" },
            "fullDocument": "$$ROOT",
            "ns": { "db": { "$literal": database }, "coll": { "$literal": collection } },
        } } });
        pipeline.extend(self.event_pipeline.iter().cloned());
        Ok(Some(doc! {
            "aggregate": collection,
            "pipeline": pipeline,
            "allowDiskUse": self.allows_disk_use,
            "cursor": { "batchSize": i64::from(self.batch_size) },
        }))
    }

    fn batch_size(&self) -> u32 {
        self.batch_size
    }
}
