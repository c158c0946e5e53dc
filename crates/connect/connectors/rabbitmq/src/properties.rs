//! The properties of a message.

use std::sync::Arc;

use amqp_codec::Malformed;
use connector::Refused;

use crate::values::{Headers, from_table, text, to_table};

/// What a message says about itself. All of it may be missing.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Properties {
    pub(crate) content_type: Option<Arc<str>>,
    pub(crate) content_encoding: Option<Arc<str>>,
    pub(crate) headers: Headers,
    pub(crate) delivery_mode: Option<u8>,
    pub(crate) priority: Option<u8>,
    pub(crate) correlation_id: Option<Arc<str>>,
    pub(crate) reply_to: Option<Arc<str>>,
    pub(crate) expiration: Option<Arc<str>>,
    pub(crate) message_id: Option<Arc<str>>,
    /// Seconds since 1970.
    pub(crate) timestamp: Option<u64>,
    pub(crate) message_type: Option<Arc<str>>,
    pub(crate) user_id: Option<Arc<str>>,
    pub(crate) app_id: Option<Arc<str>>,
}

impl Properties {
    pub(crate) fn read(bytes: &[u8]) -> Result<Self, Malformed> {
        let read = amqp_codec::Properties::read(bytes)?;
        Ok(Properties {
            content_type: read.content_type.map(text),
            content_encoding: read.content_encoding.map(text),
            headers: from_table(read.header_table()?),
            delivery_mode: read.delivery_mode,
            priority: read.priority,
            correlation_id: read.correlation_id.map(text),
            reply_to: read.reply_to.map(text),
            expiration: read.expiration.map(text),
            message_id: read.message_id.map(text),
            timestamp: read.timestamp,
            message_type: read.message_type.map(text),
            user_id: read.user_id.map(text),
            app_id: read.app_id.map(text),
        })
    }

    /// Encodes the properties that a publisher here can set.
    ///
    /// # Errors
    /// A header has no form in AMQP.
    pub(crate) fn to_bytes(&self) -> Result<Vec<u8>, Refused> {
        let headers = self.headers.iter();
        let headers = headers.map(|(name, data)| (&**name, &data.value, data.schema.as_deref()));
        let fields = to_table(headers)?.to_fields();
        let properties = amqp_codec::Properties {
            headers: Some(&*fields).filter(|fields| !fields.is_empty()),
            delivery_mode: self.delivery_mode,
            correlation_id: self.correlation_id.as_deref().map(str::as_bytes),
            expiration: self.expiration.as_deref().map(str::as_bytes),
            message_id: self.message_id.as_deref().map(str::as_bytes),
            ..Default::default()
        };
        Ok(properties.to_bytes())
    }
}

#[cfg(test)]
mod tests {
    use connector::Value;

    use super::*;
    use crate::values::typed;

    #[test]
    fn properties_come_back_as_they_were_written() {
        let properties = Properties {
            headers: vec![("KAFKA_OFFSET".into(), typed(Value::Int64(7)))],
            delivery_mode: Some(2),
            correlation_id: Some("key".into()),
            message_id: Some("orders-0-7".into()),
            ..Properties::default()
        };
        let out = properties.to_bytes().expect("they have a form");
        assert_eq!(Properties::read(&out), Ok(properties));
    }

    #[test]
    fn no_bytes_make_it_panic() {
        let nested = Value::Array(vec![Value::text("a"), Value::Float64(0.5), Value::Null]);
        let headers = [("a", Value::Int64(7)), ("b", Value::text("text")), ("c", nested)];
        let headers = headers.map(|(name, value)| (name.into(), typed(value))).into();
        let (delivery_mode, message_id) = (Some(2), Some("orders-0-7".into()));
        let properties = Properties { headers, delivery_mode, message_id, ..Properties::default() };
        let bytes = properties.to_bytes().expect("they have a form");
        let random = env::Random::seeded(1);
        for _ in 0..20_000 {
            let mut changed = bytes.clone();
            for _ in 0..=random.below(3) {
                let at = random.below(changed.len() as u64) as usize;
                changed[at] = random.u64() as u8;
            }
            changed.truncate(random.below(2 * bytes.len() as u64) as usize);
            // Whatever is read has a form again, or is refused.
            _ = Properties::read(&changed).map(|read| read.to_bytes());
        }
    }
}
