//! How tools list, redrive and purge the records that a share group has parked.
//!
//! A record is parked when it reaches a delivery limit that nobody has set, in a group without a
//! dead letter topic. It stays in its topic, and is not delivered until it is redriven.

use std::ops::Range;

use crate::{Bytes, DecodeError, EncodeError, Reader, Str, TaggedFields, Writer};

pub mod tag {
    /// DescribeShareGroupOffsets: empty in a request. A partition of the response has a
    /// [`Listing`](super::Listing), unless it has no parked records.
    pub const LIST: u32 = 10_132;
    /// DescribeCluster: an [`Unpark`](super::Unpark) for the partition's leader. The response has
    /// the number of records, as a big-endian `i64`.
    pub const UNPARK: u32 = 10_133;
}

/// The parked records of a share partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Parked {
    /// The first offset that is neither finished nor parked.
    pub next_offset: i64,
    /// In order, without overlaps.
    pub ranges: Vec<Range<i64>>,
}

impl Parked {
    pub fn count(&self) -> i64 {
        self.ranges.iter().map(|range| range.end - range.start).fold(0, i64::saturating_add)
    }
}

/// What a broker reports of a share partition that may have parked records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Listing {
    Known(Parked),
    /// The share state cannot be read now.
    Unknown,
}

impl Listing {
    /// The tagged fields of a request that asks for listings.
    pub fn request_tags() -> TaggedFields {
        let mut tags = TaggedFields::new();
        tags.push(tag::LIST, Bytes::new());
        tags
    }

    pub fn add_to(&self, tags: &mut TaggedFields) {
        let mut writer = Writer::contiguous();
        if let Self::Known(parked) = self {
            writer.i64(parked.next_offset);
            write_ranges(&mut writer, &parked.ranges);
        }
        tags.push(tag::LIST, writer.into_bytes());
    }

    /// `None` if the partition has no parked records.
    pub fn from_tags(tags: &TaggedFields) -> Option<Self> {
        let (_, bytes) = tags.as_slice().iter().find(|(tag, _)| *tag == tag::LIST)?;
        let mut reader = Reader::new(bytes.clone());
        let mut read = || -> Result<Parked, DecodeError> {
            Ok(Parked { next_offset: reader.i64()?, ranges: read_ranges(&mut reader)? })
        };
        Some(read().map_or(Self::Unknown, Self::Known))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// The records are delivered again, with all their attempts.
    Redrive,
    /// The records count as finished.
    Purge,
}

/// Redrives or purges the parked records among some offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unpark {
    pub action: Action,
    pub group: Str,
    pub topic: Str,
    pub partition: i32,
    pub ranges: Vec<Range<i64>>,
}

impl Unpark {
    /// # Errors
    /// A name is too long.
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        let mut writer = Writer::contiguous();
        writer.bool(self.action == Action::Purge);
        writer.str(&self.group, true)?;
        writer.str(&self.topic, true)?;
        writer.i32(self.partition);
        write_ranges(&mut writer, &self.ranges);
        Ok(writer.into_bytes())
    }

    /// # Errors
    /// The bytes are not such a request.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes.clone());
        Ok(Self {
            action: if reader.bool()? { Action::Purge } else { Action::Redrive },
            group: reader.str(true)?,
            topic: reader.str(true)?,
            partition: reader.i32()?,
            ranges: read_ranges(&mut reader)?,
        })
    }
}

/// The ranges are the last field, so they need no count.
fn write_ranges(writer: &mut Writer, ranges: &[Range<i64>]) {
    for range in ranges {
        writer.i64(range.start);
        writer.i64(range.end);
    }
}

/// Leaves out empty ranges, and negative offsets.
fn read_ranges(reader: &mut Reader) -> Result<Vec<Range<i64>>, DecodeError> {
    let mut ranges = Vec::new();
    while reader.remaining() > 0 {
        let range = reader.i64()?.max(0)..reader.i64()?;
        if !range.is_empty() {
            ranges.push(range);
        }
    }
    Ok(ranges)
}
