//! Bit strings, as `io.debezium.data.Bits` has them.

use crate::{Schema, Value};
use bytes::Bytes;

/// PostgreSQL's longest declared length. Debezium declares `i32::MAX` for a string without one.
const LENGTH_MAX: usize = 83_886_080;

/// A bit string.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bits {
    /// Little-endian; leading zeros may be missing.
    bytes: Bytes,
    length: Option<usize>,
}

impl Bits {
    pub(super) fn decode(value: &Value, schema: &Schema) -> Option<Self> {
        let Value::Bytes(bytes) = value else { return None };
        Some(Bits { bytes: bytes.clone(), length: Self::declared_length(schema) })
    }

    /// The length of the source column, if it has one.
    pub fn declared_length(schema: &Schema) -> Option<usize> {
        let length = schema.parameters.get("length")?.parse().ok();
        length.filter(|length| (1..=LENGTH_MAX).contains(length))
    }

    /// Zeros and ones, the most significant first, padded to the declared length.
    pub fn digits(&self) -> String {
        let bit = |at: usize| self.bytes.get(at / 8).is_some_and(|byte| byte >> (at % 8) & 1 == 1);
        let significant = (0..self.bytes.len() * 8).rfind(|at| bit(*at)).map_or(0, |at| at + 1);
        let length = significant.max(self.length.unwrap_or(0));
        (0..length).rev().map(|at| if bit(at) { '1' } else { '0' }).collect()
    }

    /// The bits as a number; `None` if it needs more than 64.
    pub fn number(&self) -> Option<u64> {
        let mut bytes = self.bytes.iter().rev();
        bytes.try_fold(0_u64, |number, byte| Some(number.checked_mul(256)? | u64::from(*byte)))
    }
}
