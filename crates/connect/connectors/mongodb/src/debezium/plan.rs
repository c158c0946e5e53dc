//! What Debezium's source reads, from its settings.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bson::{Document, Timestamp, doc};
use connector::{Setting, SettingError, Settings};
use java_compat::Regex;
use mongodb::options::Credential;

use super::filter::{Filter, any_of};
use super::settings::{
    AUTH_SOURCE, BATCH, CAPTURE_MODE, CONNECT_TIMEOUT, FULL_UPDATE, HEARTBEAT, KEYSTORE,
    MONITOR_INTERVAL, OVERSIZE, OVERSIZE_THRESHOLD, PASSWORD, PIPELINE, PIPELINE_ORDER, SCOPE,
    SELECTION_TIMEOUT, SNAPSHOT_BATCH, SNAPSHOT_COLLECTIONS, SNAPSHOT_FILTERS, SNAPSHOT_MODE,
    SOCKET_TIMEOUT, START_TIME, TARGET, TLS, TRUSTSTORE, URI, USER, WAIT,
};
use crate::capture::{Namespace, Plan, Snapshot, Start};
use crate::error::Error;
use crate::json;
use crate::uri::Uri;

struct Find {
    filter: Arc<Filter>,
    collections: Option<Regex>,
    /// By `database.collection`.
    queries: HashMap<String, Document>,
    batch_size: u32,
}

fn word(settings: &Settings, setting: &Setting) -> Result<String, SettingError> {
    Ok(settings.required(setting)?.to_ascii_lowercase())
}

/// `None` for 0.
fn duration(settings: &Settings, setting: &Setting) -> Result<Option<Duration>, SettingError> {
    Ok(Some(settings.integer(setting)?.unsigned_abs())
        .filter(|ms| *ms > 0)
        .map(Duration::from_millis))
}

pub(super) fn read(settings: &Settings, filter: &Arc<Filter>) -> Result<Plan, SettingError> {
    let target = settings.required(&TARGET)?.trim();
    let (database, collection) = match (word(settings, &SCOPE)?.as_str(), target.split_once('.')) {
        ("deployment", _) => (None, None),
        ("database", None) if !target.is_empty() => (Some(target), None),
        ("collection", Some((database, collection))) => (Some(database), Some(collection)),
        (scope, _) => {
            let reason = format!("must name a {scope}, since capture.scope is {scope}");
            return Err(SettingError::new(TARGET.name, reason));
        }
    };
    let (mode, mut options) = (word(settings, &CAPTURE_MODE)?, Document::new());
    if mode.contains("update_full") {
        let is_lookup = word(settings, &FULL_UPDATE)? == "lookup";
        options.insert("fullDocument", if is_lookup { "updateLookup" } else { "whenAvailable" });
    }
    if mode.ends_with("with_pre_image") {
        options.insert("fullDocumentBeforeChange", "whenAvailable");
    }
    let batch_size = u32::try_from(settings.integer(&BATCH)?).unwrap_or(1);
    let snapshot_mode = word(settings, &SNAPSHOT_MODE)?;
    Ok(Plan {
        uri: uri(settings)?,
        database: database.map(str::to_owned),
        collection: collection.map(str::to_owned),
        options,
        pipeline: pipeline(settings, filter)?,
        collation: None,
        batch_size,
        wait: duration(settings, &WAIT)?.unwrap_or(Duration::from_secs(1)),
        snapshot: Arc::new(Find::read(settings, filter, batch_size)?),
        streams: snapshot_mode != "initial_only",
        snapshots_when_needed: snapshot_mode == "when_needed",
        heartbeat_interval: duration(settings, &HEARTBEAT)?,
    })
}

/// The connection string wins over the settings.
fn uri(settings: &Settings) -> Result<Uri, SettingError> {
    let mut uri = Uri::parse(settings, &URI)?;
    uri.read_stores(settings, &TRUSTSTORE, &KEYSTORE)?;
    if settings.boolean(&TLS)? {
        uri.default_to_tls();
    }
    uri.socket_timeout = uri.socket_timeout.or(duration(settings, &SOCKET_TIMEOUT)?);
    let parsed = &mut uri.parsed;
    for (option, setting) in [
        (&mut parsed.connect_timeout, &CONNECT_TIMEOUT),
        (&mut parsed.server_selection_timeout, &SELECTION_TIMEOUT),
        (&mut parsed.heartbeat_frequency, &MONITOR_INTERVAL),
    ] {
        *option = option.or(duration(settings, setting)?);
    }
    if let Some(user) = settings.text(&USER)?.filter(|user| !user.is_empty()) {
        let credential = parsed.credential.get_or_insert_with(Credential::default);
        if credential.username.is_none() {
            credential.username = Some(user.to_owned());
            credential.password = settings.text(&PASSWORD)?.map(str::to_owned);
            if credential.mechanism.is_none() {
                credential.source = Some(settings.required(&AUTH_SOURCE)?.to_owned());
            }
        }
    }
    Ok(uri)
}

fn pipeline(settings: &Settings, filter: &Filter) -> Result<Vec<Document>, SettingError> {
    let mut stages = json::array_setting(settings, &PIPELINE)?;
    match word(settings, &PIPELINE_ORDER)?.as_str() {
        "internal_first" => stages.insert(0, filter.stage()),
        "user_first" => stages.push(filter.stage()),
        _ => {}
    }
    match (word(settings, &OVERSIZE)?.as_str(), settings.integer(&OVERSIZE_THRESHOLD)?) {
        ("skip", ..=0) => {
            let reason = "must be positive with cursor.oversize.handling.mode=skip";
            return Err(SettingError::new(OVERSIZE_THRESHOLD.name, reason));
        }
        ("skip", threshold) => {
            let fits = |field: &str| doc! { "$lte": [{ "$bsonSize": field }, threshold] };
            let both = [fits("$fullDocument"), fits("$fullDocumentBeforeChange")];
            stages.insert(0, doc! { "$match": { "$expr": { "$and": both.to_vec() } } });
        }
        ("split", _) => stages.push(doc! { "$changeStreamSplitLargeEvent": {} }),
        _ => {}
    }
    Ok(stages)
}

/// Combines `snapshot.mode` with the stored offset.
pub(super) fn start(settings: &Settings, stored: Option<Start>) -> Result<Start, SettingError> {
    let configured = u64::try_from(settings.integer(&START_TIME)?).map_or(Start::Now, |packed| {
        Start::At(Timestamp { time: (packed >> 32) as u32, increment: packed as u32 })
    });
    Ok(match (word(settings, &SNAPSHOT_MODE)?.as_str(), stored) {
        ("no_data" | "never", Some(Start::Snapshot(token))) => {
            token.map_or(configured, Start::After)
        }
        ("no_data" | "never", stored) => stored.unwrap_or(configured),
        ("always", Some(Start::After(_) | Start::At(_))) | (_, None) => Start::Snapshot(None),
        (_, Some(stored)) => stored,
    })
}

impl Find {
    fn read(
        settings: &Settings,
        filter: &Arc<Filter>,
        batch_size: u32,
    ) -> Result<Self, SettingError> {
        let mut queries = HashMap::new();
        for namespace in settings.list(&SNAPSHOT_FILTERS)? {
            let name = format!("{}.{namespace}", SNAPSHOT_FILTERS.name);
            let query = settings.given(&name).ok_or_else(|| "is required".to_owned());
            let query = query.and_then(json::parse_document);
            queries.insert(
                namespace.to_owned(),
                query.map_err(|reason| SettingError::new(name, reason))?,
            );
        }
        let is_limited = !settings.list(&SNAPSHOT_COLLECTIONS)?.is_empty();
        let size = u32::try_from(settings.integer(&SNAPSHOT_BATCH)?).unwrap_or(0);
        Ok(Find {
            filter: Arc::clone(filter),
            collections: is_limited
                .then(|| any_of(settings, &SNAPSHOT_COLLECTIONS, false))
                .transpose()?,
            queries,
            batch_size: if size == 0 { batch_size } else { size },
        })
    }
}

impl Snapshot for Find {
    fn includes_database(&self, database: &str) -> Result<bool, Error> {
        self.filter.includes_database(database)
    }

    fn command(&self, namespace: &Namespace) -> Result<Option<Document>, Error> {
        let name = format!("{}.{}", namespace.database, namespace.collection);
        let is_listed = self.collections.as_ref().map_or(Ok(true), |regex| regex.matches(&name))?;
        Ok((is_listed && self.filter.includes(namespace)?).then(|| {
            doc! {
                "find": &namespace.collection,
                "filter": self.queries.get(&name).cloned().unwrap_or_default(),
                "batchSize": i64::from(self.batch_size),
            }
        }))
    }

    fn batch_size(&self) -> u32 {
        self.batch_size
    }
}
