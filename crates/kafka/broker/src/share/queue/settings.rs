//! The settings of a queue.

use config::table::{self, GROUP};
use config::{ServerConfig, Value};
use metadata::{ConfigMap, Image, ResourceType};
use replication::Visibility;
use share::coordinator::ReadState;
use share::parked::{self, MARK_MIN, Parking};
use share::queue::Settings;
use wire::{Str, queue};

use crate::share::settings::GroupSettings;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::share) struct QueueSettings {
    pub(super) machine: Settings,
    pub(super) visibility: Visibility,
    /// `errors.deadletterqueue.topic.name`.
    pub(super) dead_letter_topic: Option<Str>,
    /// `errors.deadletterqueue.copy.record.enable`.
    pub(super) copies_records: bool,
    /// `queue.topics`.
    pub(super) topics: Vec<Str>,
}

impl QueueSettings {
    pub(in crate::share) fn of(image: &Image, config: &ServerConfig, group_id: &str) -> Self {
        let group = GroupSettings::of(image, config, group_id);
        let none = ConfigMap::new();
        let own = image.configs.of(ResourceType::Group, group_id).map_or(&none, |own| &**own);
        let text = |name: &str| own.get(name).map_or("", |text| text.trim());
        let mut share = group.partition;
        if let Ok(limit @ 0..) = i16::try_from(number(own, "queue.delivery.limit")) {
            share.delivery_count_limit = limit;
        }
        if let locks @ 1.. = number(own, "queue.max.record.locks") {
            share.max_record_locks = locks;
        }
        let (has_headers, priority) = (is_on(own, "queue.headers.enable"), text(queue::PRIORITY));
        let dead_letter_topic = Some(text(queue::DEAD_LETTER_TOPIC)).filter(|it| !it.is_empty());
        let ttl_ms = Some(number(own, "queue.ttl.ms")).filter(|ms| *ms >= 0);
        Self {
            machine: Settings {
                share,
                window: usize::try_from(number(own, "queue.window.records")).ok(),
                has_dead_letters: dead_letter_topic.is_some(),
                backoff_ms: number(own, "queue.backoff.ms"),
                backoff_max_ms: number(own, "queue.backoff.max.ms"),
                delay_ms: number(own, "queue.delay.ms"),
                ttl_ms: ttl_ms.into_iter().chain(super::tenant_retention::ttl_ms(image, own)).min(),
                has_header_times: has_headers,
                has_key_order: has_key_order(own),
                has_header_priority: priority == "header"
                    || (priority == "partition" && has_headers),
            },
            visibility: group.visibility,
            dead_letter_topic: dead_letter_topic.map(Str::copy_from),
            copies_records: is_on(own, queue::DEAD_LETTER_COPY),
            topics: topics(own),
        }
    }

    /// Whether parked records stay parked. They also do after a limit was set, which may well be
    /// meant to give them more attempts.
    pub(in crate::share) fn keeps_parked(&self) -> bool {
        self.has_marks() && !self.machine.has_dead_letters
    }

    /// Without a limit, a stored delivery count can be as high as a mark. Records that were parked
    /// earlier are then delivered again.
    fn has_marks(&self) -> bool {
        (1..MARK_MIN).contains(&self.machine.share.delivery_count_limit)
    }

    /// Takes the parked records out of a stored state, or leaves them for the dead letter topic.
    pub(in crate::share) fn load_parked(&self, state: &mut ReadState) -> Parking {
        if self.keeps_parked() {
            return Parking::load(state);
        }
        if self.has_marks() {
            parked::exhaust(state, self.machine.share.delivery_count_limit);
        }
        Parking::default()
    }
}

fn has_key_order(own: &ConfigMap) -> bool {
    own.get("queue.order").is_some_and(|order| order.trim() == "key")
}

/// The groups with `queue.order=key`, each with its `queue.topics`.
pub(crate) fn queues_with_key_order(image: &Image) -> Vec<(Str, Vec<Str>)> {
    let groups = image.configs.of_type(ResourceType::Group).into_iter();
    let ordered = groups.filter(|(_, own)| has_key_order(own));
    ordered.map(|(group_id, own)| (group_id.clone(), topics(own))).collect()
}

/// `queue.topics`, deduplicated.
pub(super) fn topics(own: &ConfigMap) -> Vec<Str> {
    let names = own.get(queue::TOPICS).into_iter().flat_map(|list| list.split(','));
    let mut names: Vec<&str> = names.map(str::trim).filter(|name| !name.is_empty()).collect();
    names.sort_unstable();
    names.dedup();
    names.into_iter().map(Str::copy_from).collect()
}

pub(super) fn is_on(own: &ConfigMap, name: &str) -> bool {
    own.get(name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// The value of a group setting, or its default.
fn number(own: &ConfigMap, name: &str) -> i64 {
    let value = table::find(GROUP, name).and_then(|row| {
        own.get(name).and_then(|text| row.parse(text).ok()).or_else(|| Value::default_of(row))
    });
    match value {
        Some(Value::Long(number)) => number,
        Some(Value::Int(number)) => number.into(),
        _ => -1,
    }
}
