//! A buffered record in the changelog format of Kafka Streams' suppression and join buffers.

use bytes::Bytes;

use crate::bytes_reader::{Reader, write_sized};
use crate::record::RecordContext;
use crate::{Header, RecordMetadata};

/// In place of the length of an old value that equals the prior one.
const SAME_AS_PRIOR: i32 = -2;

pub(super) struct BufferValue<'a> {
    pub context: RecordContext,
    /// The table's value before the first buffered change: what downstream knows.
    pub prior: Option<&'a [u8]>,
    pub old: Option<&'a [u8]>,
    pub new: Option<&'a [u8]>,
    /// The time by which a suppression buffer is ordered.
    pub time: i64,
}

impl<'a> BufferValue<'a> {
    pub(super) fn encode(&self) -> Vec<u8> {
        let RecordContext { timestamp, headers, metadata } = &self.context;
        let (topic, partition, offset) =
            metadata.as_ref().map_or(("", -1, -1), |m| (&*m.topic, m.partition, m.offset));
        let mut out = Vec::with_capacity(self.size() + 32);
        out.extend_from_slice(&timestamp.to_be_bytes());
        out.extend_from_slice(&offset.to_be_bytes());
        write_sized(&mut out, Some(topic.as_bytes()));
        out.extend_from_slice(&partition.to_be_bytes());
        out.extend_from_slice(&(headers.len() as i32).to_be_bytes());
        for header in headers.iter() {
            write_sized(&mut out, Some(header.key.as_bytes()));
            write_sized(&mut out, header.value.as_deref());
        }
        write_sized(&mut out, self.prior);
        if self.old.is_some() && self.old == self.prior {
            out.extend_from_slice(&SAME_AS_PRIOR.to_be_bytes());
        } else {
            write_sized(&mut out, self.old);
        }
        write_sized(&mut out, self.new);
        out.extend_from_slice(&self.time.to_be_bytes());
        out
    }

    pub(super) fn decode(bytes: &'a [u8]) -> Option<Self> {
        let mut reader = Reader(bytes);
        let (timestamp, offset) = (reader.i64()?, reader.i64()?);
        let topic = std::str::from_utf8(reader.sized()??).ok()?;
        let partition = reader.i32()?;
        let headers = (0..reader.i32()?).map(|_| {
            let key = String::from_utf8_lossy(reader.sized()??).into_owned();
            Some(Header { key, value: reader.sized()?.map(Bytes::copy_from_slice) })
        });
        let headers = headers.collect::<Option<_>>()?;
        let prior = reader.sized()?;
        let old = match reader.i32()? {
            SAME_AS_PRIOR => prior,
            -1 => None,
            length => Some(reader.bytes(length)?),
        };
        let (new, time) = (reader.sized()?, reader.i64()?);
        let metadata =
            (!topic.is_empty()).then(|| RecordMetadata { topic: topic.into(), partition, offset });
        Some(Self {
            context: RecordContext { timestamp, headers, metadata },
            prior,
            old,
            new,
            time,
        })
    }

    /// As Kafka Streams estimates it, since a limit in bytes decides when records are emitted.
    pub(super) fn size(&self) -> usize {
        let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
        let header = |header: &Header| header.key.len() + length(header.value.as_deref());
        let headers: usize = self.context.headers.iter().map(header).sum();
        let topic = self.context.metadata.as_ref().map_or(0, |metadata| metadata.topic.len());
        let old = length(self.old.filter(|_| self.old != self.prior));
        20 + topic + headers + length(self.prior) + old + length(self.new)
    }
}
