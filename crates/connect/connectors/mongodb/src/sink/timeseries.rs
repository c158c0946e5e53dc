//! `timeseries.*`: creates time series collections, and converts their time field.

use bson::{Bson, DateTime, Document, doc};
use connector::{SettingError, Settings};

use super::settings::{CONVERTS_TIME, EXPIRY, GRANULARITY, META_FIELD, TIME_FIELD};
use crate::capture::Namespace;
use crate::connection::Deployment;
use crate::error::Error;

const NAMESPACE_EXISTS: i32 = 48;

pub(super) struct TimeSeries {
    time_field: String,
    converts_time: bool,
    /// Options of the `create` command.
    options: Document,
}

impl TimeSeries {
    pub(super) fn read(settings: &Settings) -> Result<Option<Self>, SettingError> {
        let time_field = settings.required(&TIME_FIELD)?.trim();
        let mut series = doc! { "timeField": time_field };
        let granularity = settings.required(&GRANULARITY)?.to_ascii_lowercase();
        for (option, setting, value) in [
            ("metaField", &META_FIELD, settings.required(&META_FIELD)?.trim()),
            ("granularity", &GRANULARITY, &granularity),
        ] {
            match (value, time_field) {
                ("", _) => {}
                (_, "") => {
                    return Err(SettingError::new(
                        setting.name,
                        format!("requires {}", TIME_FIELD.name),
                    ));
                }
                _ => _ = series.insert(option, value),
            }
        }
        let mut options = doc! { "timeseries": series };
        match (settings.integer(&EXPIRY)?, time_field) {
            (0, _) => {}
            (_, "") => {
                return Err(SettingError::new(
                    EXPIRY.name,
                    format!("requires {}", TIME_FIELD.name),
                ));
            }
            (seconds, _) => _ = options.insert("expireAfterSeconds", seconds),
        }
        let converts_time = settings.boolean(&CONVERTS_TIME)?;
        Ok((!time_field.is_empty()).then(|| TimeSeries {
            time_field: time_field.to_owned(),
            converts_time,
            options,
        }))
    }

    /// What cannot be converted stays, and the server rejects it.
    pub(super) fn convert_time(&self, document: &mut Document) {
        let Some(time) = document.get_mut(&self.time_field).filter(|_| self.converts_time) else {
            return;
        };
        let ms = match &*time {
            Bson::Int32(ms) => Some(i64::from(*ms)),
            Bson::Int64(ms) => Some(*ms),
            Bson::Double(ms) if ms.is_finite() => Some(*ms as i64),
            Bson::String(text) => parse_time(text),
            _ => None,
        };
        if let Some(ms) = ms {
            *time = Bson::DateTime(DateTime::from_millis(ms));
        }
    }

    /// Creates the collection, or checks that the existing one is a time series.
    pub(super) async fn create(
        &self,
        deployment: &Deployment,
        namespace: &Namespace,
    ) -> Result<(), Error> {
        let Namespace { database, collection } = namespace;
        let list = doc! { "listCollections": 1, "nameOnly": true, "authorizedCollections": true, "filter": { "name": collection } };
        let reply = deployment.command(database, list).await?;
        let existing = reply.get_document("cursor")?.get_array("firstBatch")?.first();
        match existing.and_then(|found| found.as_document()?.get_str("type").ok()) {
            Some("timeseries") => return Ok(()),
            Some(_) => {
                return Err(Error::Fatal(format!(
                    "{database}.{collection} is not a time series collection"
                )));
            }
            None => {}
        }
        let mut create = doc! { "create": collection };
        create.extend(self.options.clone());
        match deployment.command(database, create).await {
            Err(Error::Server { code: NAMESPACE_EXISTS, message }) => {
                Err(Error::Unavailable(message))
            }
            other => other.map(drop),
        }
    }
}

/// ISO 8601; a time without an offset is UTC.
fn parse_time(text: &str) -> Option<i64> {
    connector_io::IsoTime::parse(text).map(connector_io::IsoTime::millis)
}
