//! Saves converting the headers that a record shares with the one before it.

use std::sync::Arc;

use bytes::Bytes;
use connector::{Data, Header};

/// The headers of the last record. Most often the next one has some of them again.
#[derive(Default)]
pub(super) struct LastHeaders {
    topic: Arc<str>,
    written: Vec<(Header, records::Header)>,
    read: Vec<ReadHeader>,
}

struct ReadHeader {
    /// A copy, since the record's bytes may keep a whole fetch response in memory.
    bytes: Option<Vec<u8>>,
    data: Data,
}

impl LastHeaders {
    /// Precedes the headers of each record. A converter may treat topics differently.
    pub(super) fn begin(&mut self, topic: &Arc<str>) {
        if self.topic != *topic {
            self.topic = Arc::clone(topic);
            self.written.clear();
            self.read.clear();
        }
    }

    /// Returns what the same bytes were read as at the same place.
    pub(super) fn data(&self, at: usize, bytes: Option<&[u8]>) -> Option<&Data> {
        self.read.get(at).filter(|it| it.bytes.as_deref() == bytes).map(|it| &it.data)
    }

    pub(super) fn set_data(&mut self, at: usize, bytes: Option<&[u8]>, data: &Data) {
        let next = ReadHeader { bytes: bytes.map(<[u8]>::to_vec), data: data.clone() };
        match self.read.get_mut(at) {
            Some(last) => *last = next,
            None => self.read.push(next),
        }
    }

    /// Returns a header as it was written, if it is the same at the same place.
    pub(super) fn get(&self, at: usize, header: &Header) -> Option<&records::Header> {
        let (last, written) = self.written.get(at)?;
        let same_schema = match (&last.data.schema, &header.data.schema) {
            (Some(last), Some(next)) => last.is_identical(next),
            (None, None) => true,
            _ => false,
        };
        let is_same =
            same_schema && last.name == header.name && last.data.value == header.data.value;
        is_same.then_some(written)
    }

    /// Returns the name of a header as it is written.
    pub(super) fn key(&self, at: usize, name: &Arc<str>) -> Bytes {
        match self.written.get(at) {
            Some((last, written)) if last.name == *name => written.key.clone(),
            _ => Bytes::copy_from_slice(name.as_bytes()),
        }
    }

    pub(super) fn set(&mut self, at: usize, header: &Header, written: &records::Header) {
        let next = (header.clone(), written.clone());
        match self.written.get_mut(at) {
            Some(last) => *last = next,
            None => self.written.push(next),
        }
    }
}

#[cfg(test)]
mod tests {
    use connector::{Kind, Schema, Value};

    use super::*;

    #[test]
    fn a_header_is_written_again_unless_it_is_the_same_at_the_same_place() {
        let number = Arc::new(Schema::new(Kind::Int64));
        let header = |name: &str, schema: &Arc<Schema>, value| Header {
            name: name.into(),
            data: Data::new(Arc::clone(schema), Value::Int64(value)),
        };
        let written = |text: &'static str| records::Header {
            key: Bytes::from_static(b"n"),
            value: Some(Bytes::from_static(text.as_bytes())),
        };
        let mut last = LastHeaders::default();
        last.set(0, &header("n", &number, 1), &written("1"));
        last.set(1, &header("n", &number, 2), &written("2"));
        assert_eq!(last.get(0, &header("n", &number, 1)), Some(&written("1")));
        // An equal number may be written otherwise with another schema.
        let date = Arc::new(Schema::new(Kind::Int64).named("date"));
        let others = [header("m", &number, 1), header("n", &date, 1), header("n", &number, 2)];
        assert!(others.iter().all(|other| last.get(0, other).is_none()));
        last.set(0, &header("n", &number, 3), &written("3"));
        assert_eq!(last.get(0, &header("n", &number, 3)), Some(&written("3")));
        assert_eq!(last.get(1, &header("n", &number, 2)), Some(&written("2")));
    }

    #[test]
    fn a_header_is_read_again_unless_its_bytes_place_and_topic_are_the_same() {
        let data = Data::plain(Value::Int8(1));
        let mut last = LastHeaders::default();
        last.begin(&"a".into());
        last.set_data(0, Some(b"1"), &data);
        last.begin(&"a".into());
        assert_eq!(last.data(0, Some(b"1")), Some(&data));
        assert_eq!(
            [last.data(0, Some(b"2")), last.data(0, None), last.data(1, Some(b"1"))],
            [None; 3]
        );
        last.begin(&"b".into());
        assert_eq!(last.data(0, Some(b"1")), None);
    }
}
