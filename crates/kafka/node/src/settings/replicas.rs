//! The settings of replicas: those of their topics, and how they are copied between brokers.

use std::sync::Arc;

use arc_swap::ArcSwap;
use config::{FlushBeforeAck, ServerConfig};
use metadata::{Image, ResourceType};
use parking_lot::Mutex;
use replication::{
    BrokerDefaults, FetcherSettings, ThrottleSettings, TopicSettings, TopicSettingsOf,
};
use system_topics::Names;
use wire::topic_change::TopicMark;

use super::{ms, non_negative};

/// Tells the settings of topics: what the image says of them over what the broker says. Topics
/// without settings of their own share one object, since there may be tens of thousands.
pub(crate) fn topic_settings(config: Arc<ArcSwap<ServerConfig>>) -> Arc<TopicSettingsOf> {
    // These settings need a restart.
    let statics = config.load_full();
    let names = Names::of(|setting| statics.static_config().get(setting));
    let of_defaults: Mutex<Option<(Arc<ServerConfig>, Arc<TopicSettings>)>> = Mutex::default();
    Arc::new(move |image: &Image, topic: &str| {
        let config = config.load_full();
        let overrides = image.configs.of(ResourceType::Topic, topic);
        let mark = image.topics.id(topic).map(|id| image.topic_mark(id)).unwrap_or_default();
        let holds_definitions = names.holds_definitions(topic);
        let is_special = holds_definitions || topic == tier::METADATA_TOPIC;
        if overrides.is_some() || is_special || mark != TopicMark::default() {
            let overrides = overrides.into_iter().flat_map(|map| map.iter());
            let overrides = overrides.map(|(name, value)| (&**name, &**value));
            return Arc::new(
                settings_of(&config, topic, holds_definitions, overrides).with_mark(mark),
            );
        }
        let mut shared = of_defaults.lock();
        if let Some((of, settings)) = shared.as_ref()
            && Arc::ptr_eq(of, &config)
        {
            return Arc::clone(settings);
        }
        let settings = settings_of(&config, topic, false, std::iter::empty());
        *shared = Some((config, Arc::clone(&settings)));
        settings
    })
}

fn settings_of<'a>(
    config: &ServerConfig,
    topic: &str,
    holds_definitions: bool,
    overrides: impl Iterator<Item = (&'a str, &'a str)>,
) -> Arc<TopicSettings> {
    let log_manager = &config.log_manager;
    let describes_tier = topic == tier::METADATA_TOPIC && config.remote_log.is_enabled();
    let broker = BrokerDefaults {
        producer_id_expiration_ms: i64::from(log_manager.producer_id_expiration_ms),
        // A power loss must not undo what others rely on: a schema's ID, or the record of an upload,
        // after which the local segment is deleted.
        flush_before_ack: if holds_definitions || describes_tier {
            FlushBeforeAck::InSyncReplicas
        } else {
            log_manager.flush_before_ack
        },
    };
    let (mut log_config, unusable) = config.topic_defaults.log_config_of_stored(overrides);
    log_config.remote_storage_enable &= crate::tiered::may_be_tiered(topic);
    if describes_tier {
        // Whatever it was created with or inherits: remote records are lost with their metadata.
        (log_config.retention_ms, log_config.retention_bytes) = (-1, -1);
        log_config.cleanup_policy.compact = false;
    }
    for error in unusable {
        tracing::warn!(topic, "ignoring an invalid stored topic setting: {error}");
    }
    Arc::new(TopicSettings::new(&log_config, broker))
}

/// How replicas are fetched from their leaders.
pub(crate) fn fetchers(config: &ServerConfig) -> FetcherSettings {
    let replication = &config.replication;
    FetcherSettings {
        per_leader: u32::try_from(replication.num_replica_fetchers).unwrap_or(1),
        wait_max: ms(replication.replica_fetch_wait_max_ms),
        min_bytes: replication.replica_fetch_min_bytes,
        response_max_bytes: replication.replica_fetch_response_max_bytes,
        partition_max_bytes: replication.replica_fetch_max_bytes,
        backoff_max: ms(replication.replica_fetch_backoff_ms),
        timeout: ms(replication.replica_socket_timeout_ms),
    }
}

/// How fast throttled replicas may be copied between brokers.
pub(crate) fn throttles(config: &ServerConfig) -> ThrottleSettings {
    let (rates, quota) = (&config.throttle, &config.replication);
    ThrottleSettings {
        leader_rate: non_negative(rates.leader_replication_throttled_rate),
        follower_rate: non_negative(rates.follower_replication_throttled_rate),
        samples: u32::try_from(quota.replication_quota_window_num).unwrap_or(1),
        sample_ms: non_negative(quota.replication_quota_window_size_seconds) * 1_000,
    }
}
