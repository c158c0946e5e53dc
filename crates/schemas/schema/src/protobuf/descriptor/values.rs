//! The values of a message by field number. `None` means that the bytes are not such a message.

use crate::protobuf::binary::{Fields, Raw};
use crate::protobuf::elements::{is_plain, is_word};

pub(super) struct Values<'a> {
    fields: Vec<(u32, Raw<'a>)>,
}

impl<'a> Values<'a> {
    pub(super) fn read(bytes: &'a [u8]) -> Option<Self> {
        Some(Values { fields: Fields::new(bytes).collect::<Option<_>>()? })
    }

    fn all(&self, number: u32) -> impl DoubleEndedIterator<Item = Raw<'a>> {
        self.fields.iter().filter(move |(field, _)| *field == number).map(|(_, value)| *value)
    }

    pub(super) fn texts(&self, number: u32) -> Option<Vec<&'a str>> {
        let text = |value| match value {
            Raw::Bytes(bytes) => std::str::from_utf8(bytes).ok(),
            _ => None,
        };
        self.all(number).map(text).collect()
    }

    /// The last value counts, as in every message.
    pub(super) fn text(&self, number: u32) -> Option<Option<&'a str>> {
        self.texts(number).map(|texts| texts.last().copied())
    }

    /// The name of what the message describes, which must also be a valid identifier in a `.proto`
    /// file.
    pub(super) fn name(&self) -> Option<String> {
        let name = self.text(1)?.filter(|name| is_word(name))?;
        name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_').then(|| name.to_owned())
    }

    /// The name of a type or a package; none if it is empty.
    pub(super) fn word(&self, number: u32) -> Option<Option<&'a str>> {
        match self.text(number)?.filter(|text| !text.is_empty()) {
            Some(text) if !is_word(text) => None,
            other => Some(other),
        }
    }

    /// Texts that are printed as they are.
    pub(super) fn plain_texts(&self, number: u32) -> Option<Vec<&'a str>> {
        self.texts(number).filter(|texts| texts.iter().all(|text| is_plain(text)))
    }

    /// Reads 32-bit integers, packed or unpacked.
    pub(super) fn numbers(&self, number: u32) -> Option<Vec<i32>> {
        let mut numbers = Vec::new();
        // Negative numbers are sign-extended to 64 bits, so the upper bits can be dropped.
        #[allow(clippy::cast_possible_truncation)]
        let mut push = |value: u64| numbers.push(value as i32);
        for value in self.all(number) {
            match value {
                Raw::Number(value) => push(value),
                Raw::Bytes(mut bytes) => {
                    while !bytes.is_empty() {
                        push(crate::protobuf::binary::number(&mut bytes)?);
                    }
                }
                _ => return None,
            }
        }
        Some(numbers)
    }

    pub(super) fn number(&self, number: u32) -> Option<Option<i32>> {
        self.numbers(number).map(|numbers| numbers.last().copied())
    }

    pub(super) fn flag(&self, number: u32) -> Option<bool> {
        self.number(number).map(|value| value.is_some_and(|value| value != 0))
    }

    pub(super) fn messages(&self, number: u32) -> Option<Vec<Values<'a>>> {
        let message = |value| match value {
            Raw::Bytes(bytes) => Values::read(bytes),
            _ => None,
        };
        self.all(number).map(message).collect()
    }
}
