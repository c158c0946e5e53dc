//! The formatters of the console consumers.

use std::io::Write as _;

use client_core::ConsumedRecord;
use records::TimestampType;

use super::coordinator;
use super::deserializer::Deserializer;
use crate::dump_log::remote;
use crate::error::Error;
use crate::properties::Properties;

/// The supported formatters. Their names are the ends of Kafka's class names.
#[derive(Debug)]
pub(crate) enum Formatter {
    /// Writes the fields of each record on one line.
    Default(Box<DefaultFormatter>),
    /// Writes records of a coordinator's topic as JSON.
    Coordinator(coordinator::Shown),
    /// Writes records about segments in tiered storage.
    Remote,
    /// Writes nothing.
    NoOp,
}

/// The Java packages of Kafka's formatters, today and before 4.0.
const PACKAGES: [&str; 2] = ["org.apache.kafka.tools.consumer.", "kafka.tools."];
/// The formatter for `__remote_log_metadata`, which is in another package.
const REMOTE: &str = "org.apache.kafka.server.log.remote.metadata.storage.serialization.\
                      RemoteLogMetadataSerde$RemoteLogMetadataFormatter";

impl Formatter {
    /// Creates the formatter for a class name; `None` is the default one.
    ///
    /// # Errors
    /// The class is not supported, or a property is invalid.
    pub(crate) fn new(class: Option<&str>, properties: &Properties) -> Result<Self, Error> {
        if class == Some(REMOTE) {
            return Ok(Self::Remote);
        }
        let name = class.map_or(Some("DefaultMessageFormatter"), |class| {
            PACKAGES.iter().find_map(|package| class.strip_prefix(package))
        });
        match name {
            // In Kafka, the second one also writes to the log, which is not visible by default.
            Some("DefaultMessageFormatter" | "LoggingMessageFormatter") => {
                Ok(Self::Default(Box::new(DefaultFormatter::new(properties)?)))
            }
            Some("OffsetsMessageFormatter") => Ok(Self::Coordinator(coordinator::Shown::Offsets)),
            Some("GroupMetadataMessageFormatter") => {
                Ok(Self::Coordinator(coordinator::Shown::Groups))
            }
            Some("ShareGroupMessageFormatter") => {
                Ok(Self::Coordinator(coordinator::Shown::ShareGroups))
            }
            Some("TransactionLogMessageFormatter") => {
                Ok(Self::Coordinator(coordinator::Shown::Transactions))
            }
            Some("group.share.ShareGroupStateMessageFormatter") => {
                Ok(Self::Coordinator(coordinator::Shown::Shares))
            }
            Some("NoOpMessageFormatter") => Ok(Self::NoOp),
            _ => Err(Error::Refused(format!(
                "unsupported formatter {}; use DefaultMessageFormatter, LoggingMessageFormatter, \
                 NoOpMessageFormatter, OffsetsMessageFormatter, GroupMetadataMessageFormatter, \
                 ShareGroupMessageFormatter, TransactionLogMessageFormatter or \
                 group.share.ShareGroupStateMessageFormatter from {}, or {REMOTE}",
                class.unwrap_or_default(),
                PACKAGES[0].trim_end_matches('.'),
            ))),
        }
    }

    /// Writes a record.
    ///
    /// # Errors
    /// A deserializer cannot read the record. Then nothing is written.
    pub(crate) fn show(&self, record: &ConsumedRecord, out: &mut Vec<u8>) -> Result<(), Error> {
        match self {
            Self::Default(formatter) => formatter.show(record, out),
            Self::Coordinator(shown) => coordinator::show(*shown, record, out),
            Self::Remote => {
                let value = remote::show(record.value.clone().unwrap_or_default())
                    .map_err(|error| Error::Refused(error.to_string()))?;
                let ConsumedRecord { partition, offset, .. } = record;
                writeln!(out, "partition: {partition}, offset: {offset}, value: {value}")?;
                Ok(())
            }
            Self::NoOp => Ok(()),
        }
    }
}

/// Writes the selected fields in a fixed order.
#[derive(Debug)]
pub(crate) struct DefaultFormatter {
    timestamp: bool,
    key: bool,
    value: bool,
    partition: bool,
    offset: bool,
    delivery: bool,
    epoch: bool,
    headers: bool,
    key_separator: String,
    line_separator: String,
    headers_separator: String,
    null_literal: String,
    key_deserializer: Deserializer,
    value_deserializer: Deserializer,
    headers_deserializer: Deserializer,
}

impl DefaultFormatter {
    fn new(properties: &Properties) -> Result<Self, Error> {
        let flag = |name| properties.lenient_flag(name).unwrap_or(false);
        let text = |name, default: &str| properties.get(name).unwrap_or(default).to_owned();
        let deserializer = |name| {
            let class = properties.get(name).filter(|class| !class.is_empty());
            class.map_or(Ok(Deserializer::Bytes), Deserializer::of_class)
        };
        Ok(Self {
            timestamp: flag("print.timestamp"),
            key: flag("print.key"),
            value: properties.lenient_flag("print.value").unwrap_or(true),
            partition: flag("print.partition"),
            offset: flag("print.offset"),
            delivery: flag("print.delivery"),
            epoch: flag("print.epoch"),
            headers: flag("print.headers"),
            key_separator: text("key.separator", "\t"),
            line_separator: text("line.separator", "\n"),
            headers_separator: text("headers.separator", ","),
            null_literal: text("null.literal", "null"),
            key_deserializer: deserializer("key.deserializer")?,
            value_deserializer: deserializer("value.deserializer")?,
            headers_deserializer: deserializer("headers.deserializer")?,
        })
    }

    fn show(&self, record: &ConsumedRecord, out: &mut Vec<u8>) -> Result<(), Error> {
        let begin = out.len();
        let shown = self.fields(record, out);
        if shown.is_err() {
            out.truncate(begin);
        }
        shown
    }

    fn fields(&self, record: &ConsumedRecord, out: &mut Vec<u8>) -> Result<(), Error> {
        let begin = out.len();
        let next = |out: &mut Vec<u8>| {
            if out.len() > begin {
                out.extend_from_slice(self.key_separator.as_bytes());
            }
        };
        if self.timestamp {
            match record.timestamp_type {
                None => write!(out, "NO_TIMESTAMP")?,
                Some(TimestampType::CreateTime) => write!(out, "CreateTime:{}", record.timestamp)?,
                Some(TimestampType::LogAppendTime) => {
                    write!(out, "LogAppendTime:{}", record.timestamp)?;
                }
            }
        }
        if self.partition {
            next(out);
            write!(out, "Partition:{}", record.partition)?;
        }
        if self.offset {
            next(out);
            write!(out, "Offset:{}", record.offset)?;
        }
        if self.delivery {
            next(out);
            match record.delivery_count {
                Some(count) => write!(out, "Delivery:{count}")?,
                None => write!(out, "Delivery:NOT_PRESENT")?,
            }
        }
        if self.epoch {
            // Apache Kafka's tools never have this field.
            next(out);
            write!(out, "Epoch:NOT_PRESENT")?;
        }
        if self.headers {
            next(out);
            self.headers(record, out)?;
        }
        // A field may be empty, so the output does not show whether there was a field before.
        let before = self.timestamp
            || self.partition
            || self.offset
            || self.delivery
            || self.epoch
            || self.headers;
        if self.key {
            if before {
                out.extend_from_slice(self.key_separator.as_bytes());
            }
            self.part(record.key.as_deref(), self.key_deserializer, out)?;
        }
        if self.value {
            if before || self.key {
                out.extend_from_slice(self.key_separator.as_bytes());
            }
            self.part(record.value.as_deref(), self.value_deserializer, out)?;
        }
        out.extend_from_slice(self.line_separator.as_bytes());
        Ok(())
    }

    fn headers(&self, record: &ConsumedRecord, out: &mut Vec<u8>) -> Result<(), Error> {
        if record.headers.is_empty() {
            out.extend_from_slice(b"NO_HEADERS");
        }
        for (at, header) in record.headers.iter().enumerate() {
            if at > 0 {
                out.extend_from_slice(self.headers_separator.as_bytes());
            }
            out.extend_from_slice(&header.key);
            out.push(b':');
            self.part(header.value.as_deref(), self.headers_deserializer, out)?;
        }
        Ok(())
    }

    fn part(
        &self,
        bytes: Option<&[u8]>,
        deserializer: Deserializer,
        out: &mut Vec<u8>,
    ) -> Result<(), Error> {
        match bytes {
            Some(bytes) => deserializer.show(bytes, out),
            None => {
                out.extend_from_slice(self.null_literal.as_bytes());
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use records::Header;
    use wire::Str;

    use super::*;

    fn check(properties: &str, record: &ConsumedRecord) -> String {
        let mut read = Properties::default();
        properties.split_whitespace().for_each(|pair| read.add(pair));
        let mut out = Vec::new();
        match Formatter::new(None, &read).unwrap().show(record, &mut out) {
            Ok(()) => String::from_utf8(out).unwrap(),
            Err(error) => error.to_string(),
        }
    }

    fn record(key: Option<&'static [u8]>, headers: Vec<Header>) -> ConsumedRecord {
        ConsumedRecord {
            topic: Str::from("t"),
            partition: 3,
            offset: 7,
            timestamp: 11,
            timestamp_type: Some(TimestampType::CreateTime),
            leader_epoch: 0,
            delivery_count: None,
            key: key.map(Bytes::from_static),
            value: Some(Bytes::from_static(b"v")),
            headers,
        }
    }

    #[test]
    fn fields_come_in_the_order_of_apache_kafkas_formatter() {
        let header = |value: Option<&'static [u8]>| Header {
            key: Bytes::from_static(b"h"),
            value: value.map(Bytes::from_static),
        };
        let full = record(Some(b"k"), vec![header(Some(b"1")), header(None)]);
        let all = "print.key=true print.headers=true print.partition=true print.offset=true \
                   print.epoch=true print.delivery=true print.timestamp=true key.separator=|";
        assert_eq!(check("", &full), "v\n");
        assert_eq!(
            check(all, &full),
            "CreateTime:11|Partition:3|Offset:7|Delivery:NOT_PRESENT|Epoch:NOT_PRESENT|\
             h:1,h:null|k|v\n"
        );
        let bare = record(None, Vec::new());
        assert_eq!(check("print.key=true null.literal=NIL", &bare), "NIL\tv\n");
        assert_eq!(check("print.headers=true print.value=false", &bare), "NO_HEADERS\n");
        assert_eq!(check("print.key=true", &record(Some(b""), Vec::new())), "\tv\n");
    }

    #[test]
    fn deserializers_show_numbers_and_refuse_other_bytes() {
        let long = "print.value=false print.key=true \
                    key.deserializer=org.apache.kafka.common.serialization.LongDeserializer";
        assert_eq!(check(long, &record(Some(b"\0\0\0\0\0\0\0\x05"), Vec::new())), "5\n");
        let refused = check(long, &record(Some(b"abc"), Vec::new()));
        assert_eq!(refused, "Size of data received by LongDeserializer is not 8");
    }
}
