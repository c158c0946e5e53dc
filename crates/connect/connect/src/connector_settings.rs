//! The settings that every connector has, whatever its class.

use connector::{Importance, Setting, Width};

const COMMON: &str = "Common";
const TRANSFORMS_GROUP: &str = "Transforms";
const PREDICATES_GROUP: &str = "Predicates";
const ERRORS: &str = "Error Handling";
const TOPIC_CREATION: &str = "Topic Creation";
const EXACTLY_ONCE: &str = "Exactly Once Support";
const OFFSETS: &str = "offsets.topic";

pub(crate) const NAME: Setting =
    Setting::string("name", "Globally unique name to use for this connector.")
        .not_empty()
        .importance(Importance::High)
        .group(COMMON)
        .display_name("Connector name");
pub(crate) const CLASS: Setting = Setting::string(
    "connector.class",
    "The connector class, or its simple name with or without the \"Connector\" suffix.",
)
.importance(Importance::High)
.group(COMMON)
.width(Width::Long)
.display_name("Connector class");
pub(crate) const TASKS_MAX: Setting =
    Setting::int("tasks.max", "Maximum number of tasks for this connector.")
        .default("1")
        .between(1, 10_000)
        .importance(Importance::High)
        .group(COMMON)
        .width(Width::Short)
        .display_name("Tasks max");
const TASKS_MAX_ENFORCE: Setting = Setting::boolean(
    "tasks.max.enforce",
    "Accepted for compatibility: tasks.max is always enforced.",
)
.default("true")
.importance(Importance::Low)
.group(COMMON)
.width(Width::Short)
.display_name("Enforce tasks max");
pub(crate) const KEY_CONVERTER: Setting =
    Setting::class("key.converter", "Converter for record keys. Defaults to the worker's.")
        .or_nothing()
        .importance(Importance::Low)
        .group(COMMON)
        .width(Width::Short)
        .display_name("Key converter class");
pub(crate) const VALUE_CONVERTER: Setting =
    Setting::class("value.converter", "Converter for record values. Defaults to the worker's.")
        .or_nothing()
        .importance(Importance::Low)
        .group(COMMON)
        .width(Width::Short)
        .display_name("Value converter class");
pub(crate) const HEADER_CONVERTER: Setting =
    Setting::class("header.converter", "Converter for record headers. Defaults to the worker's.")
        .or_nothing()
        .importance(Importance::Low)
        .group(COMMON)
        .width(Width::Short)
        .display_name("Header converter class");
pub(crate) const TRANSFORMS: Setting = Setting::list(
    "transforms",
    "Aliases of the transforms (SMTs), in the order in which they are applied.",
)
.default("")
.importance(Importance::Low)
.group(TRANSFORMS_GROUP)
.width(Width::Long)
.display_name("Transforms");
pub(crate) const PREDICATES: Setting =
    Setting::list("predicates", "Aliases of the predicates that transforms use.")
        .default("")
        .importance(Importance::Low)
        .group(PREDICATES_GROUP)
        .width(Width::Long)
        .display_name("Predicates");
const RELOAD: Setting = Setting::string(
    "config.action.reload",
    "Secrets from config providers are read when a task starts; restart the connector after \
     changing one.",
)
.default("restart")
.one_of(&["none", "restart"])
.importance(Importance::Low)
.group(COMMON)
.display_name("Reload Action");
pub(crate) const RETRY_TIMEOUT: Setting = Setting::long(
    "errors.retry.timeout",
    "How long a task waits for an unavailable Schema Registry before it fails, in milliseconds; 0 \
     and -1 wait forever.",
)
.default("0")
.group(ERRORS)
.display_name("Retry Timeout for Errors");
pub(crate) const RETRY_DELAY_MAX: Setting =
    Setting::long("errors.retry.delay.max.ms", "Maximum delay between retries, in milliseconds.")
        .default("60000")
        .group(ERRORS)
        .display_name("Maximum Delay Between Retries for Errors");
pub(crate) const TOLERANCE: Setting = Setting::string(
    "errors.tolerance",
    "What happens when a record cannot be converted or transformed: none fails the task, all \
     skips the record.",
)
.default("none")
.one_of(&["none", "all"])
.group(ERRORS)
.width(Width::Short)
.display_name("Error Tolerance");
pub(crate) const LOG_ERRORS: Setting =
    Setting::boolean("errors.log.enable", "Whether tolerated errors are logged.")
        .default("false")
        .group(ERRORS)
        .width(Width::Short)
        .display_name("Log Errors");
pub(crate) const LOG_MESSAGES: Setting = Setting::boolean(
    "errors.log.include.messages",
    "Whether logged errors include the record's topic, partition, offset and timestamp.",
)
.default("false")
.group(ERRORS)
.width(Width::Short)
.display_name("Log Error Details");

pub(crate) const TOPICS: Setting =
    Setting::list("topics", "The topics to consume. Set this or topics.regex.")
        .default("")
        .importance(Importance::High)
        .group(COMMON)
        .width(Width::Long)
        .display_name("Topics");
pub(crate) const TOPICS_REGEX: Setting = Setting::string(
    "topics.regex",
    "A regular expression for the topics to consume. Set this or topics.",
)
.default("")
.importance(Importance::High)
.group(COMMON)
.width(Width::Long)
.display_name("Topics regex");
pub(crate) const DEAD_LETTERS: Setting = Setting::string(
    "errors.deadletterqueue.topic.name",
    "The dead letter queue (DLQ) topic for failed records. Empty disables it.",
)
.default("")
.group(ERRORS)
.display_name("Dead Letter Queue Topic Name");
pub(crate) const DEAD_LETTERS_FACTOR: Setting = Setting::short(
    "errors.deadletterqueue.topic.replication.factor",
    "Replication factor of the dead letter queue topic, if it has to be created.",
)
.default("3")
.group(ERRORS)
.display_name("Dead Letter Queue Topic Replication Factor");
pub(crate) const DEAD_LETTERS_HEADERS: Setting = Setting::boolean(
    "errors.deadletterqueue.context.headers.enable",
    "Whether dead letter queue records get __connect.errors.* headers that describe the error.",
)
.default("false")
.group(ERRORS)
.display_name("Enable Error Context Headers");

pub(crate) const CREATION_GROUPS: Setting = Setting::list(
    "topic.creation.groups",
    "Topic creation groups with their own topic configs, besides the default group.",
)
.default("")
.importance(Importance::Low)
.group(TOPIC_CREATION)
.width(Width::Long)
.display_name("Topic Creation Groups");
pub(crate) const EXACTLY_ONCE_SUPPORT: Setting = Setting::string(
    "exactly.once.support",
    "Whether the connector fails if it cannot provide exactly-once delivery.",
)
.default("requested")
.one_of(&["requested", "required"])
.group(EXACTLY_ONCE)
.width(Width::Short)
.display_name("Exactly once support");
pub(crate) const BOUNDARY: Setting = Setting::string(
    "transaction.boundary",
    "When a transaction is committed: after each poll, at an interval, or as the connector \
     defines.",
)
.default("poll")
.one_of(&["poll", "interval", "connector"])
.group(EXACTLY_ONCE)
.width(Width::Short)
.display_name("Transaction Boundary");
pub(crate) const BOUNDARY_INTERVAL: Setting = Setting::long(
    "transaction.boundary.interval.ms",
    "The transaction commit interval. Defaults to the worker's offset.flush.interval.ms.",
)
.or_nothing()
.between(0, i64::MAX)
.importance(Importance::Low)
.group(EXACTLY_ONCE)
.width(Width::Short)
.display_name("Transaction boundary interval");
pub(crate) const OFFSETS_TOPIC: Setting = Setting::string(
    "offsets.storage.topic",
    "A separate topic for this connector's offsets. Defaults to the worker's.",
)
.or_nothing()
.importance(Importance::Low)
.group(OFFSETS)
.width(Width::Long)
.display_name("Offsets topic");

/// Settings of all connectors, in the order of Kafka Connect's form.
pub(crate) const OF_ALL: &[Setting] = &[
    NAME,
    CLASS,
    TASKS_MAX,
    TASKS_MAX_ENFORCE,
    KEY_CONVERTER,
    VALUE_CONVERTER,
    HEADER_CONVERTER,
    TRANSFORMS,
    PREDICATES,
    RELOAD,
    RETRY_TIMEOUT,
    RETRY_DELAY_MAX,
    TOLERANCE,
    LOG_ERRORS,
    LOG_MESSAGES,
];
/// Further settings of sinks.
pub(crate) const OF_SINKS: &[Setting] =
    &[TOPICS, TOPICS_REGEX, DEAD_LETTERS, DEAD_LETTERS_FACTOR, DEAD_LETTERS_HEADERS];
/// Further settings of sources.
pub(crate) const OF_SOURCES: &[Setting] =
    &[CREATION_GROUPS, EXACTLY_ONCE_SUPPORT, BOUNDARY, BOUNDARY_INTERVAL, OFFSETS_TOPIC];
