//! Groups that are kept as many small records, one for each item that changes independently: the
//! groups of KIP-848, KIP-932 and KIP-1071.
//!
//! A [`Part`] is one such record without the group's id. A group is defined by its parts, so a part
//! is reverted by applying the previous one, and nothing of a large group is copied for a small
//! change. A kind of group has a variant here, a directory of its own with the group (`apply`
//! returns the part that it replaced) and the part's stored form, and a variant of
//! [`Group`](crate::groups::Group).

use std::sync::Arc;

use coordinator::RecordError;
use wire::{Bytes, Reader, Writer};

use crate::{consumer, share, streams};

/// A value that the log holds as a `V`.
pub(crate) trait StoredAs<V> {
    fn load(stored: V) -> Self;
    fn stored(&self) -> V;
}

impl<V, T: StoredAs<V>> StoredAs<V> for Arc<T> {
    fn load(stored: V) -> Self {
        Self::new(T::load(stored))
    }

    fn stored(&self) -> V {
        T::stored(self)
    }
}

/// Declares the parts of a kind of group: `Name[field](value) = type Stored;`. The field is what the
/// record's key has after the group id, if it has anything; `type` is the record type, and `Stored`
/// the form in which the log holds the value.
macro_rules! parts {
    ($($(#[$doc:meta])* $name:ident $([$key:ident])? ($value:ty) = $record_type:literal $stored:ident;)*) => {
        /// One record without the group's id. A record without a value is a tombstone.
        #[derive(Clone, Debug, PartialEq)]
        pub enum Part {
            $($(#[$doc])* $name($($key,)? Option<$value>),)*
        }

        impl Part {
            pub(crate) fn record_type(&self) -> i16 {
                match self {
                    $(Self::$name(..) => $record_type,)*
                }
            }

            pub(crate) fn is_tombstone(&self) -> bool {
                match self {
                    $(Self::$name(.., value) => value.is_none(),)*
                }
            }

            /// Reads the rest of a key, after the group id, and the value. Returns `None` for records
            /// of other kinds of groups.
            pub(crate) fn decode(
                record_type: i16,
                key: &mut wire::Reader,
                value: Option<&wire::Bytes>,
            ) -> Result<Option<Self>, coordinator::RecordError> {
                let part = match record_type {
                    $($record_type => {
                        let load = |value| {
                            let (version, mut reader) = crate::record::value_reader(value)?;
                            crate::record::check_version(record_type, version, $stored::MAX_VERSION)?;
                            let stored = $stored::decode(&mut reader, version)?;
                            Ok::<_, coordinator::RecordError>(crate::part::StoredAs::load(stored))
                        };
                        Self::$name(
                            $({ let field: $key = key.str(false)?; field },)?
                            value.map(load).transpose()?,
                        )
                    })*
                    _ => return Ok(None),
                };
                Ok(Some(part))
            }

            /// Writes the rest of the key, after the group id, and returns the value.
            pub(crate) fn encode(
                &self,
                key: &mut wire::Writer,
            ) -> Result<Option<wire::Bytes>, coordinator::RecordError> {
                $($(if let Self::$name(field, _) = self {
                    let field: &$key = field;
                    key.str(field, false)?;
                })?)*
                match self {
                    $(Self::$name(.., value) => {
                        let encode = |value: &$value| {
                            let stored: $stored = crate::part::StoredAs::stored(value);
                            crate::record::encoded(0, |writer| stored.encode(writer, 0))
                        };
                        value.as_ref().map(encode).transpose()
                    })*
                }
            }
        }
    };
}

pub(crate) use parts;

/// A part of any kind of group.
#[derive(Clone, Debug, PartialEq)]
pub enum Part {
    /// A part of a consumer group (KIP-848).
    Consumer(consumer::Part),
    /// A part of a streams group (KIP-1071).
    Streams(streams::Part),
    /// A part of a share group (KIP-932).
    Share(share::Part),
}

impl Part {
    /// Reads the rest of a key, after the group id, and the value. Returns `None` if the record is
    /// not a part.
    pub(crate) fn decode(
        record_type: i16,
        key: &mut Reader,
        value: Option<&Bytes>,
    ) -> Result<Option<Self>, RecordError> {
        if let Some(part) = consumer::Part::decode(record_type, key, value)? {
            return Ok(Some(Self::Consumer(part)));
        }
        if let Some(part) = streams::Part::decode(record_type, key, value)? {
            return Ok(Some(Self::Streams(part)));
        }
        Ok(share::Part::decode(record_type, key, value)?.map(Self::Share))
    }

    pub(crate) fn record_type(&self) -> i16 {
        match self {
            Self::Consumer(part) => part.record_type(),
            Self::Streams(part) => part.record_type(),
            Self::Share(part) => part.record_type(),
        }
    }

    /// Writes the rest of the key, after the group id, and returns the value.
    pub(crate) fn encode(&self, key: &mut Writer) -> Result<Option<Bytes>, RecordError> {
        match self {
            Self::Consumer(part) => part.encode(key),
            Self::Streams(part) => part.encode(key),
            Self::Share(part) => part.encode(key),
        }
    }

    pub(crate) fn is_tombstone(&self) -> bool {
        match self {
            Self::Consumer(part) => part.is_tombstone(),
            Self::Streams(part) => part.is_tombstone(),
            Self::Share(part) => part.is_tombstone(),
        }
    }

    /// Whether the group ends with this part.
    pub(crate) fn ends_group(&self) -> bool {
        match self {
            Self::Consumer(part) => matches!(part, consumer::Part::Epoch(None)),
            Self::Streams(part) => matches!(part, streams::Part::Group(None)),
            Self::Share(part) => matches!(part, share::Part::Epoch(None)),
        }
    }
}
