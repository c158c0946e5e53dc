//! What dead-lettering does to a message, and how a cycle is detected.

use amqp_codec::{Properties, Table, Value};
use bytes::Bytes;
use wire::Str;

use crate::Message;
use crate::topology::Queue;

const DEATHS: &str = "x-death";

/// Why a message left its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    Rejected,
    Expired,
    MaxLength,
    DeliveryLimit,
}

impl Reason {
    pub const ALL: [Self; 4] =
        [Self::Rejected, Self::Expired, Self::MaxLength, Self::DeliveryLimit];

    pub fn name(self) -> &'static str {
        match self {
            Self::Rejected => "rejected",
            Self::Expired => "expired",
            Self::MaxLength => "maxlen",
            Self::DeliveryLimit => "delivery_limit",
        }
    }
}

/// Returns the message for the queue's dead-letter exchange, or `None` if it has none.
pub fn dead_letter(
    message: &Message,
    queue: &Queue,
    reason: Reason,
    now_ms: i64,
) -> Option<Message> {
    let exchange = queue.settings.dead_letter_exchange.clone()?;
    let routing_key = queue.settings.dead_letter_routing_key.clone();
    let properties = message.properties();
    let mut headers = properties.header_table().unwrap_or_default();
    let mut keys = vec![Value::Text(message.routing_key.to_vec())];
    if let Some(Value::Array(copies)) = message.as_routed().properties().header("CC") {
        keys.extend(copies);
    }
    let mut death = Table::from([
        ("count", Value::I64(1)),
        ("reason", Value::text(reason.name())),
        ("queue", Value::text(&queue.name)),
        ("time", Value::Timestamp(u64::try_from(now_ms / 1_000).unwrap_or(0))),
        ("exchange", Value::text(&message.exchange)),
        ("routing-keys", Value::Array(keys)),
    ]);
    if let Some(expiration) = properties.expiration {
        death.set("original-expiration", Value::Text(expiration.to_vec()));
    }
    let deaths = record(&mut headers, death, message.deaths);
    // A new routing key replaces all keys, but consumers still see the header `CC`.
    let routing = match routing_key {
        Some(_) => headers.get("CC").map(|_| Bytes::new()),
        None => message.routing.clone(),
    };
    let fields = headers.to_fields();
    let properties = Properties { headers: Some(&fields), expiration: None, ..properties };
    Some(Message {
        exchange,
        routing_key: routing_key.map_or_else(|| message.routing_key.clone(), Str::into_bytes),
        properties: properties.to_bytes().into(),
        body: message.body.clone(),
        routing,
        deaths,
    })
}

/// `x-death` has one entry for each queue and reason, the most recent first.
/// Takes and returns [`Message::deaths`].
fn record(headers: &mut Table, mut death: Table, own: usize) -> usize {
    let is_first = headers.get(DEATHS).is_none();
    for field in ["reason", "queue", "exchange"] {
        let value = death.get(field).cloned().unwrap_or(Value::Void);
        if is_first {
            headers.set(&format!("x-first-death-{field}"), value.clone());
        }
        headers.set(&format!("x-last-death-{field}"), value);
    }
    let mut deaths = entries(headers.get(DEATHS).cloned());
    let is_same = |old: &Table| ["queue", "reason"].iter().all(|it| old.get(it) == death.get(it));
    let own = 1 + deaths.iter().take(own).filter(|old| !is_same(old)).count();
    let earlier: Vec<Table> = deaths.extract_if(.., |old| is_same(old)).collect();
    if let Some(first) = earlier.first() {
        let counts =
            earlier.iter().map(|it| it.get("count").and_then(Value::as_integer).unwrap_or(1));
        death = first.clone();
        death.set("count", Value::I64(counts.fold(1, i64::saturating_add)));
    }
    deaths.insert(0, death);
    headers.set(DEATHS, Value::Array(deaths.into_iter().map(Value::Table).collect()));
    own
}

fn entries(header: Option<Value>) -> Vec<Table> {
    let Some(Value::Array(values)) = header else { return Vec::new() };
    let table = |value| if let Value::Table(table) = value { Some(table) } else { None };
    values.into_iter().filter_map(table).collect()
}

/// Whether a dead letter has already left `target`, and no consumer has rejected it since. It would
/// then circle for ever. Entries that came from the publisher do not count.
pub fn is_cycle(message: &Message, target: &str) -> bool {
    for death in entries(message.properties().header(DEATHS)).iter().take(message.deaths) {
        let text = |field| death.get(field).and_then(Value::as_text);
        if text("reason") == Some(Reason::Rejected.name()) {
            return false;
        }
        if text("queue") == Some(target) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topology::tests::queue;

    fn died(message: &Message, name: &'static str, reason: Reason) -> Message {
        let arguments = Table::from([("x-dead-letter-exchange", Value::text("dlx"))]);
        dead_letter(message, &queue(name, arguments), reason, 5_000).unwrap()
    }

    fn published() -> Message {
        let properties = Properties { expiration: Some(b"10"), ..Properties::default() };
        let (exchange, routing_key) = ("shop".into(), "key".into());
        Message {
            exchange,
            routing_key,
            properties: properties.to_bytes().into(),
            ..Message::default()
        }
    }

    #[test]
    fn deaths_are_counted_by_queue_and_reason() {
        let mut message = published();
        for _ in 0..2 {
            message = died(&died(&message, "work", Reason::Rejected), "wait", Reason::Expired);
        }
        let properties = message.properties();
        let deaths = entries(properties.header(DEATHS));
        let column = |field| deaths.iter().map(|it| it.get(field).cloned()).collect::<Vec<_>>();
        assert_eq!(column("queue"), [Some(Value::text("wait")), Some(Value::text("work"))]);
        assert_eq!(column("count"), [Some(Value::I64(2)), Some(Value::I64(2))]);
        assert_eq!(column("original-expiration"), [None, Some(Value::text("10"))]);
        assert_eq!(properties.header("x-first-death-exchange"), Some(Value::text("shop")));
        assert_eq!(properties.header("x-last-death-queue"), Some(Value::text("wait")));
        assert_eq!((properties.expiration, &*message.exchange), (None, "dlx"));
    }

    #[test]
    fn published_entries_are_merged_and_form_no_cycle() {
        let old = |queue| {
            Value::Table([("queue", Value::text(queue)), ("reason", Value::text("expired"))].into())
        };
        let mut message = published();
        message
            .change_headers(|it| it.set(DEATHS, Value::Array(vec![old("a"), old("b"), old("a")])));
        let message = died(&message, "a", Reason::Expired);
        let deaths = entries(message.properties().header(DEATHS));
        assert_eq!((deaths.len(), deaths[0].get("count")), (2, Some(&Value::I64(3))));
        assert!(is_cycle(&message, "a") && !is_cycle(&message, "b"));
        assert!(is_cycle(&died(&message, "b", Reason::Expired), "a"));
    }

    #[test]
    fn a_rejection_breaks_a_cycle() {
        let expired = died(&died(&published(), "a", Reason::Expired), "b", Reason::MaxLength);
        assert!(is_cycle(&expired, "a") && is_cycle(&expired, "b") && !is_cycle(&expired, "c"));
        let retried = died(&died(&published(), "work", Reason::Rejected), "wait", Reason::Expired);
        assert!(!is_cycle(&retried, "work") && is_cycle(&retried, "wait"));
    }
}
