//! The `x-` arguments of queues. As in RabbitMQ, an argument that no server knows has no effect.

use amqp_codec::{SHORT_BYTES_MAX, Table, Value};
use wire::Str;

use crate::message::DURATION_MS_MAX;

/// A queue's topic has a partition for each priority level, and at most this many.
pub const LEVELS_MAX: u8 = 16;
/// With more priorities than levels, those up to this one still have a level each. Applications
/// declare a wide range and use its low end.
const OWN_LEVEL_MAX: u8 = 10;
/// A quorum queue has two priorities, as in RabbitMQ 4.2. This is the highest value of the lower one.
const QUORUM_NORMAL_MAX: u8 = 4;
const STRATEGY: &str = "x-dead-letter-strategy";
const STRATEGIES: [(&str, Retries); 2] =
    [("at-most-once", Retries::None), ("at-least-once", Retries::Endless)];
/// The default of `x-delivery-limit` for quorum queues, as in RabbitMQ 4.
const QUORUM_DELIVERY_LIMIT: i64 = 20;

/// The arguments that must agree when a queue is declared again.
const EQUIVALENT: [&str; 12] = [
    "x-expires",
    "x-message-ttl",
    "x-dead-letter-exchange",
    "x-dead-letter-routing-key",
    "x-max-length",
    "x-max-length-bytes",
    "x-max-priority",
    "x-overflow",
    "x-single-active-consumer",
    "x-delivery-limit",
    "x-delayed-retry-min",
    "x-delayed-retry-max",
];
/// Arguments of streams and plugins.
const UNSUPPORTED: [&str; 3] =
    ["x-max-age", "x-stream-max-segment-size-bytes", "x-message-deduplication"];

/// What happens to a message for a full queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Overflow {
    #[default]
    DropHead,
    RejectPublish,
    RejectPublishDlx,
}

/// How long a dead letter whose target is missing or full is routed again, before it is parked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Retries {
    None,
    #[default]
    Limited,
    Endless,
}

/// A queue's arguments, checked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    pub is_quorum: bool,
    pub message_ttl_ms: Option<i64>,
    /// The queue is deleted after it was unused for so long.
    pub expires_ms: Option<i64>,
    pub dead_letter_exchange: Option<Str>,
    pub dead_letter_routing_key: Option<Str>,
    pub dead_letter_retries: Retries,
    /// Limits on the messages that wait for a consumer, and on their bodies.
    pub max_length: Option<i64>,
    pub max_length_bytes: Option<i64>,
    pub overflow: Overflow,
    /// 0 without priorities.
    pub max_priority: u8,
    pub single_active_consumer: bool,
    /// The time to acknowledge a delivery, in the place of the node's.
    pub consumer_timeout_ms: Option<i64>,
    /// How often a message may be requeued.
    pub delivery_limit: Option<i64>,
    /// Neither an argument nor a policy has set that limit.
    pub has_default_limit: bool,
    /// The first and the longest delay of a requeued message.
    pub retry_delay_ms: Option<(i64, i64)>,
}

/// An argument's name, and what is wrong with it.
pub type Invalid = (&'static str, String);

/// Arguments, over the ones that a policy gives.
struct Source<'a>([&'a Table; 2]);

impl Source<'_> {
    fn values(&self, name: &'static str) -> impl Iterator<Item = &Value> {
        self.0.iter().filter_map(move |table| table.get(name))
    }

    /// Of an argument and a policy, the lower value counts.
    fn integer(&self, name: &'static str, min: i64, max: i64) -> Result<Option<i64>, Invalid> {
        let checked = |value: &Value| {
            let number = value.as_integer().filter(|number| (min..=max).contains(number));
            number.ok_or_else(|| (name, format!("expected an integer from {min} to {max}")))
        };
        Ok(self.values(name).map(checked).collect::<Result<Vec<_>, _>>()?.into_iter().min())
    }

    fn text(&self, name: &'static str) -> Result<Option<&str>, Invalid> {
        let Some(value) = self.values(name).next() else { return Ok(None) };
        let text = value.as_text().filter(|text| text.len() <= SHORT_BYTES_MAX);
        text.map(Some).ok_or_else(|| (name, "expected a string of at most 255 bytes".to_owned()))
    }

    fn choice<T: Copy>(&self, name: &'static str, of: &[(&str, T)]) -> Result<Option<T>, Invalid> {
        let Some(text) = self.text(name)? else { return Ok(None) };
        let found = of.iter().find(|(known, _)| *known == text).map(|(_, value)| Some(*value));
        found.ok_or_else(|| {
            let known: Vec<&str> = of.iter().map(|(known, _)| *known).collect();
            (name, format!("'{text}' is not supported; expected {}", known.join(" or ")))
        })
    }

    fn flag(&self, name: &'static str) -> Result<bool, Invalid> {
        match self.values(name).next() {
            None => Ok(false),
            Some(Value::Bool(flag)) => Ok(*flag),
            Some(_) => Err((name, "expected a boolean".to_owned())),
        }
    }

    fn retry_delay_ms(&self) -> Result<Option<(i64, i64)>, Invalid> {
        let kinds = [("disabled", false), ("all", true)];
        if self.choice("x-delayed-retry-type", &kinds)? != Some(true) {
            return Ok(None);
        }
        let min = self.integer("x-delayed-retry-min", 1, i32::MAX.into())?;
        let min = min.ok_or_else(|| ("x-delayed-retry-min", "it is required".to_owned()))?;
        let max = self.integer("x-delayed-retry-max", min, i32::MAX.into())?;
        Ok(Some((min, max.unwrap_or(min))))
    }
}

impl Settings {
    /// Whether a length limit makes the queue reject new messages.
    pub fn rejects_when_full(&self) -> bool {
        self.overflow != Overflow::DropHead && self.has_length_limit()
    }

    /// `policy` has the keys of a policy, spelled as arguments.
    ///
    /// # Errors
    /// An argument has a wrong type or value, or is not supported.
    pub fn parse(arguments: &Table, policy: &Table) -> Result<Self, Invalid> {
        let source = Source([arguments, policy]);
        let types = [("classic", false), ("quorum", true)];
        let is_quorum = source.choice("x-queue-type", &types)? == Some(true);
        if let Some(name) = UNSUPPORTED.into_iter().find(|it| source.values(it).next().is_some()) {
            return Err((name, "it is not supported".to_owned()));
        }
        let overflows = [
            ("drop-head", Overflow::DropHead),
            ("reject-publish", Overflow::RejectPublish),
            ("reject-publish-dlx", Overflow::RejectPublishDlx),
        ];
        let limit = source.integer("x-delivery-limit", -1, (i16::MAX - 1).into())?;
        let name = |argument| source.text(argument).map(|text| text.map(Str::copy_from));
        let strategy =
            arguments.get(STRATEGY).or_else(|| policy.get(STRATEGY).filter(|_| is_quorum));
        let strategy = strategy.and_then(Value::as_text);
        let strategy = STRATEGIES.into_iter().find(|(name, _)| Some(*name) == strategy);
        let settings = Self {
            is_quorum,
            message_ttl_ms: source.integer("x-message-ttl", 0, DURATION_MS_MAX)?,
            expires_ms: source.integer("x-expires", 1, DURATION_MS_MAX)?,
            dead_letter_exchange: name("x-dead-letter-exchange")?,
            dead_letter_routing_key: name("x-dead-letter-routing-key")?,
            dead_letter_retries: strategy.map(|(_, retries)| retries).unwrap_or_default(),
            max_length: source.integer("x-max-length", 0, i64::MAX)?,
            max_length_bytes: source.integer("x-max-length-bytes", 0, i64::MAX)?,
            overflow: source.choice("x-overflow", &overflows)?.unwrap_or_default(),
            max_priority: source.integer("x-max-priority", 0, 255)?.unwrap_or(0) as u8,
            single_active_consumer: source.flag("x-single-active-consumer")?,
            consumer_timeout_ms: source.integer("x-consumer-timeout", 1, DURATION_MS_MAX)?,
            delivery_limit: limit
                .or(Some(QUORUM_DELIVERY_LIMIT))
                .filter(|it| is_quorum && *it >= 0),
            has_default_limit: is_quorum && limit.is_none(),
            retry_delay_ms: source.retry_delay_ms()?.filter(|_| is_quorum),
        };
        if settings.dead_letter_routing_key.is_some() && settings.dead_letter_exchange.is_none() {
            let reason = "it needs x-dead-letter-exchange".to_owned();
            return Err(("x-dead-letter-routing-key", reason));
        }
        Ok(settings)
    }

    /// Rejects arguments that would have no effect. Only new queues are checked, because older
    /// releases have stored queues with such arguments.
    ///
    /// # Errors
    /// A value is unknown, or the argument needs a quorum queue.
    pub fn check_effective(&self, arguments: &Table) -> Result<(), Invalid> {
        Source([arguments, &Table::default()]).choice(STRATEGY, &STRATEGIES)?;
        let mut of_quorum = ["x-delivery-limit", "x-delayed-retry-type"].into_iter();
        match of_quorum.find(|name| !self.is_quorum && arguments.get(name).is_some()) {
            Some(name) => Err((name, "it needs x-queue-type=quorum".to_owned())),
            None => Ok(()),
        }
    }

    /// Whether a message that reaches the delivery limit is parked. The server then applies the
    /// limit, since the share group would drop the message.
    pub fn parks_at_limit(&self) -> bool {
        self.has_default_limit && self.dead_letter_exchange.is_none()
    }

    /// Whether a message with this many earlier deliveries is parked instead of delivered.
    pub fn parks_after(&self, deliveries: u32) -> bool {
        self.parks_at_limit() && self.delivery_limit.is_some_and(|it| i64::from(deliveries) > it)
    }

    /// A message with at least this many earlier deliveries is delivered alone: its last attempt,
    /// and a tenth of the limit before it. A message that crashes its consumer fails all that were
    /// prefetched with it, which would otherwise reach the limit too.
    pub fn alone_from(&self) -> u32 {
        let limit = self.delivery_limit.filter(|limit| *limit >= 2);
        limit.and_then(|it| u32::try_from(it - it / 10).ok()).unwrap_or(u32::MAX)
    }

    pub fn has_length_limit(&self) -> bool {
        self.max_length.or(self.max_length_bytes).is_some()
    }

    /// Whether the oldest messages go when a length limit is exceeded.
    pub fn drops_head(&self) -> bool {
        self.overflow == Overflow::DropHead && self.has_length_limit()
    }

    /// The number of partitions of the queue's topic.
    pub fn levels(&self) -> u8 {
        self.max_priority.min(LEVELS_MAX - 1) + 1
    }

    /// The partition for a priority. Beyond [`LEVELS_MAX`], high priorities share one.
    pub fn level(&self, priority: u8) -> u8 {
        let priority = priority.min(self.max_priority);
        if self.max_priority < LEVELS_MAX || priority <= OWN_LEVEL_MAX {
            return priority;
        }
        let first = OWN_LEVEL_MAX + 1;
        let scaled = u16::from(priority - first) * u16::from(LEVELS_MAX - first);
        first + (scaled / u16::from(self.max_priority - OWN_LEVEL_MAX)) as u8
    }

    /// Orders the priorities that share a partition; higher ones go first.
    pub fn urgency(&self, priority: u8) -> u8 {
        match self.max_priority {
            0 => u8::from(self.is_quorum && priority > QUORUM_NORMAL_MAX),
            LEVELS_MAX.. if priority > OWN_LEVEL_MAX => priority.min(self.max_priority),
            _ => 0,
        }
    }
}

/// Whether two values are equal, with integers of any width.
pub(crate) fn same_value(a: &Value, b: &Value) -> bool {
    a == b || a.as_integer().is_some_and(|number| b.as_integer() == Some(number))
}

/// Returns the first difference between a declaration and the existing queue's, as its name, the
/// received value and the current one.
pub fn difference(received: &Table, current: &Table) -> Option<(&'static str, String, String)> {
    let classic = Value::text("classic");
    let kinds = [received, current].map(|it| Some(it.get("x-queue-type").unwrap_or(&classic)));
    let others = EQUIVALENT.into_iter().map(|name| (name, [received.get(name), current.get(name)]));
    others.chain([("x-queue-type", kinds)]).find_map(|(name, values)| match values {
        [None, None] => None,
        [Some(a), Some(b)] if same_value(a, b) => None,
        [a, b] => Some((name, shown(a), shown(b))),
    })
}

pub(crate) fn shown(value: Option<&Value>) -> String {
    let Some(value) = value else { return "none".to_owned() };
    match (value, value.as_integer(), value.as_text()) {
        (Value::Bool(flag), ..) => format!("'{flag}'"),
        (_, Some(number), _) => format!("'{number}'"),
        (.., Some(text)) => format!("'{text}'"),
        _ => format!("{value:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse<const N: usize>(arguments: [(&str, Value); N]) -> Result<Settings, &'static str> {
        Settings::parse(&arguments.into(), &Table::default()).map_err(|(name, _)| name)
    }

    #[test]
    fn wrong_and_unsupported_arguments_are_named() {
        for (name, value) in [
            ("x-message-ttl", Value::I32(-1)),
            ("x-message-ttl", Value::text("5")),
            ("x-expires", Value::U8(0)),
            ("x-max-priority", Value::I16(256)),
            ("x-overflow", Value::text("drop-tail")),
            ("x-queue-type", Value::text("stream")),
            ("x-dead-letter-routing-key", Value::text("key")),
            ("x-message-deduplication", Value::Bool(true)),
        ] {
            assert_eq!(parse([(name, value)]), Err(name));
        }
        assert_eq!(parse([("x-mine", Value::Void)]), Ok(Settings::default()));
    }

    #[test]
    fn only_quorum_queues_limit_deliveries() {
        let quorum = || ("x-queue-type", Value::text("quorum"));
        let limit = |number| ("x-delivery-limit", Value::I32(number));
        assert_eq!(parse([quorum()]).unwrap().delivery_limit, Some(20));
        assert_eq!(parse([quorum(), limit(-1)]).unwrap().delivery_limit, None);
        assert_eq!(parse([limit(3)]).unwrap().delivery_limit, None);
    }

    #[test]
    fn the_lower_limit_of_argument_and_policy_counts() {
        let arguments =
            [("x-max-length", Value::I8(9)), ("x-dead-letter-exchange", Value::text("a"))];
        let policy =
            [("x-max-length", Value::I64(5)), ("x-dead-letter-exchange", Value::text("b"))];
        let settings = Settings::parse(&arguments.into(), &policy.into()).unwrap();
        assert_eq!(
            (settings.max_length, settings.dead_letter_exchange),
            (Some(5), Some("a".into()))
        );
    }

    #[test]
    fn priorities_keep_their_order_in_partitions() {
        for max_priority in 0..=u8::MAX {
            let settings = Settings { max_priority, ..Settings::default() };
            let levels: Vec<u8> = (0..=u8::MAX).map(|priority| settings.level(priority)).collect();
            let order = (0..=max_priority).map(|it| (settings.level(it), settings.urgency(it)));
            assert!(order.is_sorted_by(|a, b| a < b));
            assert!(levels.is_sorted() && levels[0] == 0 && levels[255] == settings.levels() - 1);
            assert!(
                max_priority >= LEVELS_MAX || levels[usize::from(max_priority)] == max_priority
            );
        }
    }

    #[test]
    fn equivalence_ignores_integer_widths_and_unknown_arguments() {
        let a =
            Table::from([("x-expires", Value::I16(5)), ("x-queue-type", Value::text("classic"))]);
        let b = Table::from([("x-mine", Value::Void), ("x-expires", Value::I64(5))]);
        assert_eq!(difference(&a, &b), None);
        let expected = ("x-expires", "none".to_owned(), "'5'".to_owned());
        assert_eq!(difference(&Table::default(), &b), Some(expected));
    }
}
