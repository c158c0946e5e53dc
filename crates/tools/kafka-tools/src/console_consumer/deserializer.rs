//! Shows keys, values and headers like the deserializers of Apache Kafka.

use std::fmt::Write as _;

use crate::error::Error;

/// The length of a UUID in Java's text form.
const UUID_TEXT: usize = 36;

/// The format of the bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Deserializer {
    /// Unchanged bytes.
    #[default]
    Bytes,
    Boolean,
    Short,
    Integer,
    Long,
    Float,
    Double,
    Uuid,
}

impl Deserializer {
    /// Finds the deserializer for a class of `org.apache.kafka.common.serialization`.
    ///
    /// # Errors
    /// The class is not supported.
    pub(super) fn of_class(class: &str) -> Result<Self, Error> {
        let name = class.strip_prefix("org.apache.kafka.common.serialization.");
        Ok(match name.and_then(|name| name.strip_suffix("Deserializer")).unwrap_or_default() {
            "String" | "ByteArray" | "Bytes" | "ByteBuffer" => Self::Bytes,
            "Boolean" => Self::Boolean,
            "Short" => Self::Short,
            "Integer" => Self::Integer,
            "Long" => Self::Long,
            "Float" => Self::Float,
            "Double" => Self::Double,
            "UUID" => Self::Uuid,
            _ => {
                return Err(Error::Refused(format!(
                    "cannot load the Java class {class}; use a deserializer from \
                     org.apache.kafka.common.serialization"
                )));
            }
        })
    }

    /// Writes the bytes as text.
    ///
    /// # Errors
    /// The bytes do not have the deserializer's format.
    pub(super) fn show(self, bytes: &[u8], out: &mut Vec<u8>) -> Result<(), Error> {
        let mut text = String::new();
        let wrote = match self {
            Self::Bytes => {
                out.extend_from_slice(bytes);
                return Ok(());
            }
            Self::Boolean => match bytes {
                [0] => write!(text, "false"),
                [1] => write!(text, "true"),
                _ => return Err(wrong_size("BooleanDeserializer", 1)),
            },
            Self::Short => write!(text, "{}", i16::from_be_bytes(exactly(bytes, "Short")?)),
            Self::Integer => write!(text, "{}", i32::from_be_bytes(exactly(bytes, "Integer")?)),
            Self::Long => write!(text, "{}", i64::from_be_bytes(exactly(bytes, "Long")?)),
            Self::Float => write!(text, "{:?}", f32::from_be_bytes(exactly(bytes, "Float")?)),
            Self::Double => write!(text, "{:?}", f64::from_be_bytes(exactly(bytes, "Double")?)),
            // Kafka serializes the text of the UUID.
            Self::Uuid => match String::from_utf8(bytes.to_vec()) {
                Ok(uuid) if uuid.len() == UUID_TEXT => write!(text, "{uuid}"),
                _ => return Err(wrong_size("UUIDDeserializer", UUID_TEXT)),
            },
        };
        // Writing to a string cannot fail.
        let _ = wrote;
        out.extend_from_slice(text.as_bytes());
        Ok(())
    }
}

fn exactly<const N: usize>(bytes: &[u8], name: &str) -> Result<[u8; N], Error> {
    bytes.try_into().map_err(|_| wrong_size(&format!("{name}Deserializer"), N))
}

fn wrong_size(name: &str, size: usize) -> Error {
    Error::Refused(format!("Size of data received by {name} is not {size}"))
}
