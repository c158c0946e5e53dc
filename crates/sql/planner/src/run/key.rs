//! Keys between operators, and their bytes in stores and internal topics.

use smallvec::SmallVec;
use sql_types::Value;
use streams_core::{BoxError, Data, Serde, Window, Windowed};

use super::binary::{self, fatal};
use crate::WindowInfo;
use crate::error::Result;
use crate::format::{Reader, Writer};
use crate::logical::KeyLayout;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Key {
    pub(crate) values: SmallVec<Value, 1>,
    pub(crate) window: Option<Window>,
}

impl Key {
    /// Returns `None`, which is Kafka's null, without columns or if the only one is null.
    pub(super) fn of(values: impl Iterator<Item = Value>) -> Option<Self> {
        let key = Key { values: values.collect(), window: None };
        (!matches!(&key.values[..], [] | [Value::Null])).then_some(key)
    }
}

/// A key of either type of table. A record without a key has no values.
#[derive(Clone, Copy, Default)]
pub(crate) struct KeyRef<'a> {
    pub(crate) values: &'a [Value],
    pub(crate) window: Option<Window>,
}

/// [`Key`], or the `Windowed<Key>` that windowed aggregations produce.
pub(crate) trait AnyKey: Data {
    fn view(&self) -> KeyRef<'_>;
}

impl AnyKey for Key {
    fn view(&self) -> KeyRef<'_> {
        KeyRef { values: &self.values, window: self.window }
    }
}

impl AnyKey for Windowed<Key> {
    fn view(&self) -> KeyRef<'_> {
        KeyRef { values: &self.key.values, window: Some(self.window) }
    }
}

impl<'a> KeyRef<'a> {
    pub(crate) fn of(key: Option<&'a Key>) -> Self {
        key.map(AnyKey::view).unwrap_or_default()
    }

    pub(crate) fn column(self, index: usize) -> Value {
        self.values.get(index).cloned().unwrap_or_default()
    }

    pub(crate) fn bounds(self) -> [Value; 2] {
        let bounds = |window: Window| [Value::Bigint(window.start), Value::Bigint(window.end)];
        self.window.map(bounds).unwrap_or_default()
    }
}

/// A windowed key ends with the window's start, or with a session's end and start.
#[derive(Clone, Copy)]
pub(crate) struct Suffix(pub(crate) Option<WindowInfo>);

impl Suffix {
    fn len(self) -> usize {
        self.0.map_or(0, |window| if window.size_ms.is_some() { 8 } else { 16 })
    }

    pub(super) fn strip(self, bytes: &[u8]) -> &[u8] {
        &bytes[..bytes.len().saturating_sub(self.len())]
    }

    pub(super) fn write(self, window: Option<Window>, out: &mut Vec<u8>) {
        let (Some(info), Some(window)) = (self.0, window) else { return };
        if info.size_ms.is_none() {
            out.extend_from_slice(&window.end.to_be_bytes());
        }
        out.extend_from_slice(&window.start.to_be_bytes());
    }

    pub(crate) fn split(self, bytes: &[u8]) -> Result<(&[u8], Option<Window>), String> {
        let Some(info) = self.0 else { return Ok((bytes, None)) };
        let too_short = || format!("a windowed key has at least {} bytes", self.len());
        let last = |bytes| <[u8]>::split_last_chunk::<8>(bytes).ok_or_else(too_short);
        let (rest, start) = last(bytes)?;
        let start = i64::from_be_bytes(*start);
        let (key, end) = match info.size_ms {
            Some(size) => (rest, start.saturating_add(size)),
            None => last(rest).map(|(key, end)| (key, i64::from_be_bytes(*end)))?,
        };
        Ok((key, Some(Window { start, end })))
    }
}

/// The serde of keys that the query writes and reads itself.
#[derive(Clone)]
pub(crate) struct KeySerde {
    /// With the number of columns; `None` for the internal encoding.
    format: Option<(Reader, Writer, usize)>,
    suffix: Suffix,
}

impl KeySerde {
    /// For keys whose bytes choose a partition.
    pub(crate) fn partitioning(layout: &KeyLayout) -> Result<Self> {
        let format = match &layout.encoding {
            Some(encoding) => {
                Some((encoding.plain_reader()?, encoding.writer(None)?, encoding.fields.len()))
            }
            None => None,
        };
        Ok(KeySerde { format, suffix: Suffix(layout.window) })
    }

    /// For keys in a store, where any compact encoding will do.
    pub(crate) fn stored(layout: &KeyLayout) -> Result<Self> {
        let encoding = layout.encoding.clone().filter(|encoding| encoding.is_primitive());
        Self::partitioning(&KeyLayout { encoding, window: layout.window })
    }
}

impl Serde<Key> for KeySerde {
    fn serialize(&self, _: &str, key: &Key, out: &mut Vec<u8>) -> Result<(), BoxError> {
        match &self.format {
            Some((_, writer, _)) => writer.write(&key.values, out).map_err(fatal)?,
            None => binary::write(&key.values, out),
        }
        self.suffix.write(key.window, out);
        Ok(())
    }

    fn deserialize(&self, _: &str, bytes: &[u8]) -> Result<Key, BoxError> {
        let (bytes, window) = self.suffix.split(bytes).map_err(fatal)?;
        let mut values = SmallVec::new();
        match &self.format {
            Some((reader, _, count)) => {
                values.resize(*count, Value::Null);
                reader.read(bytes, None, &mut values).map_err(fatal)?;
            }
            None => binary::read(bytes, |value| values.push(value))?,
        }
        Ok(Key { values, window })
    }

    fn partition_key<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        self.suffix.strip(bytes)
    }
}
