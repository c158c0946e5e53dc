//! The sink's settings as they apply to each topic.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use connector::{Placeholders, Review, Setting, SettingError, Settings};

use super::changes::Handler;
use super::id::IdStrategy;
use super::model::Strategy;
use super::namespace::Mapper;
use super::processors::{self, Processor};
use super::settings::{
    ALL, BATCH, CHANGES, COMPAT, DELETE, DELETE_WRITE, PAUSE, PAUSE_EVERY, PROCESSORS, REPLACES_ID,
    TOLERANCE, WRITE,
};
use super::timeseries::TimeSeries;
use crate::uri::Uri;

const OVERRIDE_PREFIX: &str = "topic.override.";
/// The server's `maxWriteBatchSize`.
const BATCH_MAX: usize = 100_000;

/// What happens to a record that cannot be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnError {
    /// The runtime decides by `errors.tolerance`.
    Report,
    Skip,
    Fail,
}

/// What happens to a record without a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tombstones {
    Delete { strategy: Strategy, is_default: bool },
    Ignore,
    Reject,
}

impl Tombstones {
    fn read(settings: &Settings, id: &IdStrategy, write: Strategy) -> Result<Self, SettingError> {
        let given = settings.given(DELETE.name).map(|_| settings.boolean(&DELETE)).transpose()?;
        let configured = || Strategy::read_delete(settings, &DELETE_WRITE);
        let strategy = match (given, write) {
            (Some(false), _) => return Ok(Tombstones::Ignore),
            (Some(true), _) if id.uses_only_key() => configured()?,
            (Some(true), _) => {
                let reason = "requires a document.id.strategy that builds the _id from the key";
                return Err(SettingError::new(DELETE.name, reason));
            }
            // The config asks for a log of records.
            (None, Strategy::Insert) if settings.given(WRITE.name).is_some() => {
                return Ok(Tombstones::Ignore);
            }
            (
                None,
                Strategy::Replace { by_business_key } | Strategy::Update { by_business_key, .. },
            ) if id.uses_only_key() => Strategy::Delete { by_business_key },
            (None, _) => return Ok(Tombstones::Reject),
        };
        Ok(Tombstones::Delete { strategy, is_default: given.is_none() })
    }
}

pub(super) struct Config {
    pub(super) mapper: Mapper,
    pub(super) id: IdStrategy,
    pub(super) replaces_id: bool,
    pub(super) processors: Vec<Processor>,
    pub(super) write: Strategy,
    pub(super) tombstones: Tombstones,
    pub(super) handler: Option<Handler>,
    pub(super) time_series: Option<TimeSeries>,
    pub(super) batch_size: usize,
    /// A pause after every so many batches.
    pub(super) rate_limit: Option<(u64, Duration)>,
    pub(super) on_error: OnError,
}

impl Config {
    pub(super) fn placeholders(&self) -> Placeholders {
        let has_new_ids = matches!(
            self.id,
            IdStrategy::ObjectId | IdStrategy::Uuid { .. } | IdStrategy::KafkaMetadata
        );
        match (self.handler, self.write) {
            (Some(Handler::Tables), _) => Placeholders::KeepColumn,
            (Some(_), _) | (None, Strategy::Insert | Strategy::Delete { .. }) => {
                Placeholders::Forward
            }
            (
                None,
                Strategy::Replace { by_business_key } | Strategy::Update { by_business_key, .. },
            ) if has_new_ids && !by_business_key => Placeholders::Forward,
            (None, _) => Placeholders::Overwrite,
        }
    }
}

pub(super) struct Configs {
    pub(super) uri: Uri,
    default: Arc<Config>,
    topics: HashMap<String, Arc<Config>>,
}

impl Configs {
    /// Reads the settings, and those of single topics in `topic.override.TOPIC.NAME`.
    pub(super) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let mut overrides: BTreeMap<&str, BTreeMap<String, String>> = BTreeMap::new();
        for (name, value) in settings.values() {
            let Some(rest) = name.strip_prefix(OVERRIDE_PREFIX) else { continue };
            let invalid =
                || SettingError::new(name, "must have the form topic.override.TOPIC.SETTING");
            let (topic, setting) = split_override(rest).ok_or_else(invalid)?;
            overrides.entry(topic).or_default().insert(setting.to_owned(), value.clone());
        }
        let (default, mut topics) = (Arc::new(Config::read(settings)?), HashMap::new());
        for (topic, changed) in overrides {
            let qualify = |error: SettingError| {
                SettingError::new(format!("{OVERRIDE_PREFIX}{topic}.{}", error.name), error.reason)
            };
            if let Some(error) = Review::of(&changed.clone().into(), ALL, COMPAT).rejected.pop() {
                return Err(qualify(error));
            }
            let mut values = settings.values().clone();
            values.extend(changed);
            topics
                .insert(topic.to_owned(), Arc::new(Config::read(&values.into()).map_err(qualify)?));
        }
        Ok(Configs { uri: Uri::read(settings)?, default, topics })
    }

    pub(super) fn of(&self, topic: &str) -> &Arc<Config> {
        self.topics.get(topic).unwrap_or(&self.default)
    }
}

/// Both topics and settings may have dots, so the longest name of a setting wins.
fn split_override(name: &str) -> Option<(&str, &'static str)> {
    let defined =
        ALL.iter().filter(|setting| setting.group != "Connection").map(|setting| setting.name);
    let names = defined.chain(COMPAT.iter().map(|entry| entry.name));
    let splits =
        names.filter_map(|known| Some((name.strip_suffix(known)?.strip_suffix('.')?, known)));
    splits.max_by_key(|(_, known)| known.len())
}

/// The error for a class that is not built in.
pub(super) fn unknown_class(setting: &Setting, class: &str) -> SettingError {
    SettingError::new(setting.name, format!("has the class {class}, which is not built in"))
}

impl Config {
    fn read(settings: &Settings) -> Result<Self, SettingError> {
        let id = IdStrategy::read(settings)?;
        let time_series = TimeSeries::read(settings)?;
        let handler = Handler::read(settings)?;
        let processors = processors::read(settings, &id)?;
        if handler.is_some() && processors.len() > 1 {
            let reason =
                format!("and projections have no effect with {}; use a transform", CHANGES.name);
            return Err(SettingError::new(PROCESSORS.name, reason));
        }
        let write = Strategy::read(settings, &WRITE, time_series.is_some())?;
        let tombstones = match handler {
            // The event before a tombstone has deleted its document.
            Some(_) => Tombstones::Ignore,
            None => Tombstones::read(settings, &id, write)?,
        };
        let tolerates = |mode: &str| !mode.trim().eq_ignore_ascii_case("none");
        let general = settings.given("errors.tolerance").is_some_and(tolerates);
        let on_error = match (settings.text(&TOLERANCE)?.map(tolerates), general) {
            (Some(true), false) => OnError::Skip,
            (Some(false), true) => OnError::Fail,
            _ => OnError::Report,
        };
        let batch_size = usize::try_from(settings.integer(&BATCH)?).unwrap_or(0);
        let every = settings.integer(&PAUSE_EVERY)?.unsigned_abs();
        let pause = Duration::from_millis(settings.integer(&PAUSE)?.unsigned_abs());
        Ok(Config {
            mapper: Mapper::read(settings)?,
            id,
            replaces_id: settings.boolean(&REPLACES_ID)?,
            processors,
            write,
            tombstones,
            handler,
            time_series,
            batch_size: if batch_size == 0 { BATCH_MAX } else { batch_size.min(BATCH_MAX) },
            rate_limit: (every > 0).then_some((every, pause)),
            on_error,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(more: &[(&str, &str)]) -> Result<Configs, SettingError> {
        Configs::read(&crate::settings(&[&[("database", "shop")], more].concat()))
    }

    #[test]
    fn topics_have_settings_of_their_own() {
        let configs = read(&[("topic.override.a.b.max.batch.size", "7")]).expect("valid");
        assert_eq!((configs.of("a.b").batch_size, configs.of("a").batch_size), (7, BATCH_MAX));
        let name = "a.document.id.strategy.partial.key.projection.list";
        assert_eq!(split_override(name).map(|(topic, _)| topic), Some("a"));
    }

    #[test]
    fn a_sink_that_writes_by_key_deletes_by_key() {
        let tombstones = |given: &[(&str, &str)]| read(given).expect("valid").of("a").tombstones;
        let by_key = ("document.id.strategy", "FullKeyStrategy");
        let strategy = Strategy::Delete { by_business_key: false };
        assert_eq!(tombstones(&[by_key]), Tombstones::Delete { strategy, is_default: true });
        assert_eq!(tombstones(&[by_key, (DELETE.name, "false")]), Tombstones::Ignore);
        assert_eq!(tombstones(&[]), Tombstones::Reject);
    }

    #[test]
    fn settings_that_would_have_no_effect_are_rejected() {
        for (name, value) in [
            ("delete.on.null.values", "true"),
            ("field.renamer.mapping", r#"[{"oldName": "value.a", "newName": "b"}]"#),
            ("namespace.mapper.value.collection.field", "kind"),
            ("timeseries.metafield", "sensor"),
            ("topic.override.a.connection.uri", "mongodb://other"),
            ("topic.override.a.timeseries.timefield.auto.convert.date.format", "dd.MM.yyyy"),
            ("topic.override.a.writemodel.strategy", "com.example.Own"),
        ] {
            assert_eq!(read(&[(name, value)]).err().expect(name).name, name);
        }
    }
}
