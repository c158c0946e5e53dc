//! The properties of a message.

use std::sync::Arc;

use bytes::BufMut;
use connector::Refused;

use crate::values::{Input, Malformed, Table, put_short, put_table};

/// What a message says about itself. All of it may be missing.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Properties {
    pub(crate) content_type: Option<Arc<str>>,
    pub(crate) content_encoding: Option<Arc<str>>,
    pub(crate) headers: Table,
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
    /// Reads flags, the first property in the highest bit, and what they announce.
    pub(crate) fn read(input: &mut Input<'_>) -> Result<Self, Malformed> {
        let flags = input.u16()?;
        let has = |place: u16| flags & (1 << (15 - place)) != 0;
        let mut text = |place| if has(place) { input.short().map(Some) } else { Ok(None) };
        let (content_type, content_encoding) = (text(0)?, text(1)?);
        let headers = if has(2) { input.table()? } else { Vec::new() };
        let delivery_mode = if has(3) { Some(input.u8()?) } else { None };
        let priority = if has(4) { Some(input.u8()?) } else { None };
        let mut text = |place| if has(place) { input.short().map(Some) } else { Ok(None) };
        let (correlation_id, reply_to) = (text(5)?, text(6)?);
        let (expiration, message_id) = (text(7)?, text(8)?);
        let timestamp = if has(9) { Some(input.u64()?) } else { None };
        let mut text = |place| if has(place) { input.short().map(Some) } else { Ok(None) };
        let (message_type, user_id, app_id) = (text(10)?, text(11)?, text(12)?);
        Ok(Properties {
            content_type,
            content_encoding,
            headers,
            delivery_mode,
            priority,
            correlation_id,
            reply_to,
            expiration,
            message_id,
            timestamp,
            message_type,
            user_id,
            app_id,
        })
    }

    /// Writes the properties that a publisher here can set.
    ///
    /// # Errors
    /// A header has no form in AMQP.
    pub(crate) fn write(&self, out: &mut Vec<u8>) -> Result<(), Refused> {
        let texts = [(5, &self.correlation_id), (7, &self.expiration), (8, &self.message_id)];
        let bit = |place: u16, is_there: bool| u16::from(is_there) << (15 - place);
        let of_texts = texts.iter().map(|(place, text)| bit(*place, text.is_some()));
        let flags = bit(2, !self.headers.is_empty()) | bit(3, self.delivery_mode.is_some());
        out.put_u16(of_texts.fold(flags, |all, one| all | one));
        if !self.headers.is_empty() {
            let headers = self.headers.iter();
            put_table(
                out,
                headers.map(|(name, data)| (&**name, &data.value, data.schema.as_deref())),
            )?;
        }
        out.extend(self.delivery_mode);
        for text in texts.iter().filter_map(|(_, text)| text.as_deref()) {
            put_short(out, text);
        }
        Ok(())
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
        let mut out = Vec::new();
        properties.write(&mut out).expect("they have a form");
        assert_eq!(Properties::read(&mut Input(&out)), Ok(properties));
    }

    #[test]
    fn no_bytes_make_it_panic() {
        let nested = Value::Array(vec![Value::text("a"), Value::Float64(0.5), Value::Null]);
        let headers = [("a", Value::Int64(7)), ("b", Value::text("text")), ("c", nested)];
        let headers = headers.map(|(name, value)| (name.into(), typed(value))).into();
        let (delivery_mode, message_id) = (Some(2), Some("orders-0-7".into()));
        let properties = Properties { headers, delivery_mode, message_id, ..Properties::default() };
        let mut bytes = Vec::new();
        properties.write(&mut bytes).expect("they have a form");
        let random = env::Random::seeded(1);
        for _ in 0..20_000 {
            let mut changed = bytes.clone();
            for _ in 0..=random.below(3) {
                let at = random.below(changed.len() as u64) as usize;
                changed[at] = random.u64() as u8;
            }
            changed.truncate(random.below(2 * bytes.len() as u64) as usize);
            // Whatever is read has a form again, or is refused.
            _ = Properties::read(&mut Input(&changed)).map(|read| read.write(&mut Vec::new()));
        }
    }
}
