//! The spec of a KafkaQueue, and the group settings that follow from it.

use std::collections::BTreeMap;

use config::table;

use super::calls::Settings;
use crate::secret_ref::{self, SecretRef, Secrets};
use crate::{Field, Pass, Reader, Step, Stop, clients, declared};

pub(super) const PUSH_URL: &str = "push.url";
pub(super) const OWNER: &str = "ottla.owner";
/// What the settings begin with in which the cluster stores the owner of dead letters and trimming.
const QUEUE_PRINCIPAL: &str = "queue.principal";
const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
const TRIM: &str = "queue.trim.enable";
/// What `ottla queue create` sets too.
const DEFAULTS: [(&str, &str); 2] =
    [("queue.backoff.ms", "1000"), ("share.auto.offset.reset", "earliest")];

pub(super) struct Spec {
    /// An existing topic. Without one, the queue has its own.
    pub(super) topic: Option<String>,
    pub(super) from_beginning: bool,
    pub(super) partitions: Option<i32>,
    /// The queue's own dead letter topic.
    pub(super) dead_letters: Option<String>,
    config: BTreeMap<String, String>,
    config_from: BTreeMap<String, SecretRef>,
}

/// Whether a setting is written with `push.url`, and not by the user.
fn follows_url(name: &str) -> bool {
    name == "push.topic" || name.starts_with("push.principal")
}

pub(super) fn is_of_push(name: &str) -> bool {
    name.starts_with("push.") || name == OWNER
}

fn check_setting(field: &Field<'_>, name: &str, plain: Option<&str>) {
    match (table::find(table::GROUP, name), plain) {
        _ if follows_url(name) || name == "queue.topics" => field.reject("the operator sets it"),
        _ if name.starts_with(QUEUE_PRINCIPAL) => field.reject("the cluster sets it"),
        (None, _) => field.error("is not a group setting"),
        (Some(row), Some(_)) if row.secret() => {
            field.error("is a secret; move it to spec.configFrom")
        }
        (Some(row), Some(value)) => {
            if let Err(error) = row.parse(value) {
                field.error(format!("is invalid: {error}"));
            }
        }
        (Some(_), None) if !is_of_push(name) || name == OWNER => {
            field.error("is not a secret; move it to spec.config")
        }
        (Some(_), None) => {}
    }
}

impl Spec {
    pub(super) fn read(pass: &Pass<'_>) -> Step<Self> {
        let reader = Reader::new(pass.object.spec());
        // With a misspelt `config`, delayed records would be delivered at once.
        let spec = reader.root().strict();
        declared::read(&spec);
        spec.get("local").bool();
        spec.get("tenant")
            .str()
            .map(config::tenant::check_name)
            .transpose()
            .map_err(Stop::invalid)?;
        let (name, topic) = (declared::name(pass.object), spec.get("topic").string());
        if topic.is_some() {
            spec.get("partitions").reject("the queue does not manage spec.topic");
        }
        let (mut config, mut config_from) =
            (clients::settings(&spec.get("config")), BTreeMap::new());
        for (key, value) in &config {
            check_setting(&spec.get("config").get(key), key, Some(value));
        }
        for (key, field) in spec.get("configFrom").entries() {
            check_setting(&field, key, None);
            if config.contains_key(key) {
                field.error("is in spec.config too");
            }
            config_from.extend(secret_ref::read(&field).map(|source| (key.to_owned(), source)));
        }
        let has_own = spec.get("deadLetters").bool() != Some(false)
            && !config.contains_key(DEAD_LETTER_TOPIC);
        let dead_letters = has_own.then(|| format!("dlq.{name}"));
        let mut defaults = DEFAULTS.to_vec();
        defaults.push(("queue.topics", topic.as_deref().unwrap_or(name)));
        // Without the empty name, records that fail would be parked.
        defaults.push((DEAD_LETTER_TOPIC, dead_letters.as_deref().unwrap_or_default()));
        if has_own || config.contains_key(DEAD_LETTER_TOPIC) {
            defaults.push(("errors.deadletterqueue.copy.record.enable", "true"));
        }
        for (key, value) in defaults {
            config.entry(key.to_owned()).or_insert_with(|| value.to_owned());
        }
        let from_beginning = spec.get("fromBeginning").bool() == Some(true);
        let partitions = spec.get("partitions").i32(1..=i32::MAX);
        pass.accept(&reader)?;
        Ok(Self { topic, from_beginning, partitions, dead_letters, config, config_from })
    }

    /// Returns the wanted settings, with the values from Secrets.
    pub(super) fn settings(&self, pass: &Pass<'_>, secrets: &mut Secrets) -> Step<Settings> {
        let mut all = self.config.clone();
        for (key, source) in &self.config_from {
            all.insert(key.clone(), secrets.get_shared(pass, source)?.trim().to_owned());
        }
        // The cluster stores the header with the URL that it is meant for.
        if let Some((url, header)) =
            all.get(PUSH_URL).cloned().zip(all.get_mut("push.authorization"))
        {
            *header = format!("{url} {header}");
        }
        for (key, value) in all.iter().filter(|(key, _)| self.config_from.contains_key(*key)) {
            // The cluster's error could quote the value.
            if let Some(row) =
                table::find(table::GROUP, key).filter(|row| row.parse(value).is_err())
            {
                return Err(Stop::invalid(format!(
                    "the value of spec.configFrom.{key} is invalid. {}",
                    row.doc
                )));
            }
        }
        Ok(all.into_iter().map(|(key, value)| (key, Some(value))).collect())
    }

    /// Returns what turns `actual` into `wanted`. `has_secrets` says that hidden values are current.
    pub(super) fn changes(
        &self,
        actual: &Settings,
        wanted: &Settings,
        has_secrets: bool,
    ) -> Settings {
        // A queue that was created with a retention must not begin to trim its topic.
        let stays = |key: &str| {
            (key == TRIM && self.topic.is_none())
                || key.starts_with(QUEUE_PRINCIPAL)
                || (follows_url(key) && wanted.contains_key(PUSH_URL))
        };
        let differs = |key: &&String| match (actual.get(*key), wanted.get(*key)) {
            (_, None) => !stays(key),
            (Some(None), _) => !has_secrets,
            (actual, wanted) => actual != wanted,
        };
        let mut keys: Vec<&String> = actual.keys().chain(wanted.keys()).filter(differs).collect();
        // The cluster takes a target, its owner and its secrets only together.
        if keys.iter().any(|key| is_of_push(key)) {
            keys.extend(wanted.keys().filter(|key| is_of_push(key)));
        }
        keys.into_iter().map(|key| (key.clone(), wanted.get(key).cloned().flatten())).collect()
    }
}
