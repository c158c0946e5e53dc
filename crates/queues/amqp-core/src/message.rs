//! A message, and what decides when it is delivered.

use amqp_codec::{Properties, RoutingKey, Table, Value};
use bytes::Bytes;
use wire::Str;

use crate::{Code, Exception};

const DELAY: &str = "x-delay";
/// The headers with further routing keys.
pub(crate) const KEY_HEADERS: [&str; 2] = ["CC", "BCC"];
/// The longest TTL or delay, as in RabbitMQ: ten years.
pub(crate) const DURATION_MS_MAX: i64 = 315_360_000_000;

/// Clones share their memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    pub exchange: Str,
    pub routing_key: Bytes,
    /// Valid input for [`Properties::read`].
    pub properties: Bytes,
    pub body: Bytes,
    /// The fields `CC` and `BCC` by which its dead letter is routed, if its headers have others.
    pub routing: Option<Bytes>,
    /// How many of the first entries of `x-death` the server has recorded since the message was
    /// published. The others came from the publisher.
    pub deaths: usize,
}

/// What decides when a message is delivered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Schedule {
    pub priority: u8,
    /// Counts from the end of the delay.
    pub ttl_ms: Option<i64>,
    /// Only nodes of older releases route a message before it is due.
    pub delay_ms: i64,
}

impl Schedule {
    /// Reads priority and expiration.
    ///
    /// # Errors
    /// The expiration is not a number of milliseconds.
    pub fn of(properties: &Properties<'_>) -> Result<Self, Exception> {
        let ttl_ms = properties.expiration.map(|bytes| {
            let text = String::from_utf8_lossy(bytes);
            let ms = text.parse().ok().filter(|ms| (0..=DURATION_MS_MAX).contains(ms));
            ms.ok_or_else(|| {
                Code::PreconditionFailed.because(format!("invalid expiration '{text}'"))
            })
        });
        let priority = properties.priority.unwrap_or(0);
        Ok(Self { priority, ttl_ms: ttl_ms.transpose()?, delay_ms: 0 })
    }

    #[must_use]
    pub fn with_delay(self, ms: i64) -> Self {
        Self { delay_ms: ms.clamp(0, DURATION_MS_MAX), ..self }
    }
}

/// The header `x-delay`, if it is positive. As in RabbitMQ's plugin, a fraction is truncated.
pub(crate) fn delay_ms(properties: &Properties<'_>) -> Option<i64> {
    let ms = match properties.header(DELAY)? {
        Value::F32(ms) => ms as i64,
        Value::F64(ms) => ms as i64,
        Value::Decimal(places, digits) => i64::from(digits) / 10_i64.checked_pow(places.into())?,
        Value::Text(text) | Value::Bytes(text) => {
            str::from_utf8(&text).ok()?.parse::<f64>().ok()? as i64
        }
        other => other.as_integer()?,
    };
    (ms > 0).then_some(ms.min(DURATION_MS_MAX))
}

impl Message {
    pub fn properties(&self) -> Properties<'_> {
        Properties::read(&self.properties).unwrap_or_default()
    }

    pub fn key(&self) -> RoutingKey<'_> {
        RoutingKey(&self.routing_key)
    }

    /// The memory of its parts.
    pub fn size(&self) -> usize {
        let names = self.exchange.len() + self.routing_key.len();
        names
            + self.properties.len()
            + self.body.len()
            + self.routing.as_ref().map_or(0, Bytes::len)
    }

    /// Returns a copy that does not keep the buffer alive from which this was read.
    #[must_use]
    pub fn detach(&self) -> Self {
        Self {
            exchange: self.exchange.detach(),
            routing_key: Bytes::copy_from_slice(&self.routing_key),
            properties: Bytes::copy_from_slice(&self.properties),
            body: Bytes::copy_from_slice(&self.body),
            routing: self.routing.as_deref().map(Bytes::copy_from_slice),
            deaths: self.deaths,
        }
    }

    pub fn change_headers(&mut self, change: impl FnOnce(&mut Table)) {
        let properties = self.properties();
        let mut headers = properties.header_table().unwrap_or_default();
        change(&mut headers);
        let fields = headers.to_fields();
        self.properties = Properties { headers: Some(&fields), ..properties }.to_bytes().into();
    }

    /// Removes the header `BCC`, which consumers must not see, and keeps its keys for dead letters.
    pub fn hide_blind_keys(&mut self) {
        let mut routing = Table::default();
        self.change_headers(|headers| {
            let keys = headers.0.iter().filter(|(name, _)| KEY_HEADERS.contains(&name.as_str()));
            routing.0.extend(keys.cloned());
            headers.remove("BCC");
        });
        self.routing = Some(routing.to_fields().into());
    }

    /// Returns a copy whose headers `CC` and `BCC` are those that route it.
    #[must_use]
    pub fn as_routed(&self) -> Self {
        let mut routed = self.clone();
        if let Some(fields) = routed.routing.take() {
            routed.change_headers(|headers| {
                KEY_HEADERS.into_iter().for_each(|name| headers.remove(name));
                headers.0.extend(Table::from_fields(&fields).unwrap_or_default().0);
            });
        }
        routed
    }

    /// How long a delayed exchange holds the message.
    pub fn delay_ms(&self) -> Option<i64> {
        delay_ms(&self.properties())
    }

    /// Negates `x-delay`, so that no exchange delays the message or its dead letter again.
    pub fn end_delay(&mut self) {
        if let Some(ms) = self.delay_ms() {
            self.change_headers(|headers| headers.set(DELAY, Value::I64(-ms)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delay_is_any_positive_number_and_applies_once() {
        for value in [
            Value::U16(1_500),
            Value::F64(1_500.9),
            Value::Decimal(1, 15_009),
            Value::text("1500.0"),
        ] {
            let mut message = Message::default();
            message.change_headers(|headers| headers.set(DELAY, value));
            assert_eq!(message.delay_ms(), Some(1_500));
            message.end_delay();
            assert_eq!(
                (message.delay_ms(), message.properties().header(DELAY)),
                (None, Some(Value::I64(-1_500)))
            );
        }
    }

    #[test]
    fn an_expiration_is_a_number_of_milliseconds() {
        let ttl = |text: &'static str| {
            let properties = Properties { expiration: Some(text.as_bytes()), ..Default::default() };
            Schedule::of(&properties).map(|it| it.ttl_ms).map_err(|error| error.code)
        };
        assert_eq!(ttl("60000"), Ok(Some(60_000)));
        for wrong in ["", "-1", "1.5", "never", "315360000001"] {
            assert_eq!(ttl(wrong), Err(Code::PreconditionFailed), "{wrong}");
        }
    }
}
