//! Self-balancing. Each setting of the balancer that Confluent Platform has is also known by its name.

use crate::setting::{Setting, boolean, double, list, long, string};
use crate::valid::{Items, Valid};

const DISK: Setting = double("", 0.85).valid(Valid::Fraction);
const ENABLE: Setting = boolean("", false);
const TOPICS: Setting = list("", "").items(Items::ANY);
const THRESHOLD: Setting = long("", 3_600_000).at_least(-1);
const TRIGGER: Setting = string("", "ANY_UNEVEN_LOAD").one_of(&["ANY_UNEVEN_LOAD", "EMPTY_BROKER"]);
pub(crate) const THROTTLE_DEFAULT: i64 = 52_428_800;
const THROTTLE: Setting = long("", THROTTLE_DEFAULT).at_least(-2);
const SYNONYM: &str = "The same as the setting without `confluent.`, which takes precedence.";

const fn row(name: &'static str, values: Setting) -> Setting {
    Setting { name, ..values }.cluster_wide().own().works()
}

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    row("balancer.disk.max.load", DISK)
        .doc("The share of a broker's disk space above which the balancer moves replicas away, and \
              topics that grow with the cluster get no replica there."),
    row("balancer.enable", ENABLE)
        .doc("Whether the cluster replaces lost replicas and evens out its load by itself."),
    row("balancer.exclude.topic.names", TOPICS)
        .doc("Topics that the balancer moves only to replace lost replicas."),
    row("balancer.exclude.topic.prefixes", TOPICS)
        .doc("Like `balancer.exclude.topic.names`, for the topics that start with these prefixes."),
    row("balancer.heal.broker.failure.threshold.ms", THRESHOLD)
        .doc("The replicas of a broker that is down for this long are replaced. -1 means never."),
    row("balancer.heal.uneven.load.trigger", TRIGGER)
        .doc("With `EMPTY_BROKER`, load is evened out only after an empty broker has joined."),
    row("balancer.interval.ms", long("", 15_000).between(100, 3_600_000)).doc(
        "Time between the balancer's rounds. It waits 20 rounds after a restart or an operator's \
         reassignment, and averages traffic over 40.",
    ),
    row("balancer.journal", string("", "")).internal().doc(
        "The balancer's running moves, and since when brokers are down. The balancer sets it.",
    ),
    row("balancer.throttle.bytes.per.second", THROTTLE).doc(
        "What a broker may send and receive for the balancer's moves, and for topics that grow with \
         the cluster. -1 means no limit; 0 and -2 mean the default.",
    ),
    row("confluent.balancer.disk.max.load", DISK).doc(SYNONYM),
    row("confluent.balancer.enable", ENABLE).doc(SYNONYM),
    row("confluent.balancer.exclude.topic.names", TOPICS).doc(SYNONYM),
    row("confluent.balancer.exclude.topic.prefixes", TOPICS).doc(SYNONYM),
    row("confluent.balancer.heal.broker.failure.threshold.ms", THRESHOLD).doc(SYNONYM),
    row("confluent.balancer.heal.uneven.load.trigger", TRIGGER).doc(SYNONYM),
    row("confluent.balancer.throttle.bytes.per.second", THROTTLE).doc(SYNONYM),
];

/// Whether a static value is invalid, and ignored instead of stopping the node. Files that earlier
/// releases accepted can have any value under these names.
pub(crate) fn is_ignored(name: &str, text: &str) -> bool {
    ROWS.iter().any(|row| row.name == name && row.parse(text).is_err())
}
