//! A column's part of the open row group.
//!
//! Parquet's own column writer has a hash table and a compressor, which is too much for each
//! column of a thousand open files. So values wait here, and one column at a time is encoded.

use std::mem::take;

use bytes::{Buf, Bytes};
use connector::Value;
use parquet::basic::{ConvertedType, Type as Physical};
use parquet::column::writer::{ColumnWriter, ColumnWriterImpl};
use parquet::data_type::DataType;
use parquet::errors::{ParquetError, Result};
use parquet::file::properties::DEFAULT_WRITE_BATCH_SIZE;
use parquet::schema::types::Type;

use crate::decimal::unscaled;

pub(super) struct Column {
    physical: Physical,
    /// The size of a value of a fixed-length array, or of a decimal.
    width: usize,
    /// For a decimal of a fixed size, the lowest magnitude that exceeds its precision.
    decimal_limit: Option<u128>,
    max_definition: i16,
    /// Big-endian values. A byte array follows its length, which has 32 bits.
    values: Vec<u8>,
    /// Pairs of a definition level and a repetition level.
    levels: Vec<(i16, i16)>,
    /// How much of `values` and `levels` belongs to committed rows.
    committed: (usize, usize),
}

impl Column {
    pub(super) fn new(ty: &Type, max_definition: i16) -> Self {
        let physical = ty.get_physical_type();
        let width = match (physical, ty) {
            (Physical::INT32, _) => 4,
            (Physical::INT64, _) => 8,
            (_, Type::PrimitiveType { type_length, .. }) => {
                usize::try_from(*type_length).unwrap_or(0)
            }
            _ => 0,
        };
        let is_decimal = ty.get_basic_info().converted_type() == ConvertedType::DECIMAL;
        let decimal_limit = (is_decimal && (1..=16).contains(&width))
            .then(|| 10_u128.saturating_pow(ty.get_precision().unsigned_abs()));
        let (values, levels) = (Vec::new(), Vec::new());
        Column { physical, width, decimal_limit, max_definition, values, levels, committed: (0, 0) }
    }

    pub(super) fn push_levels(&mut self, definition: i16, repetition: i16) {
        self.levels.push((definition, repetition));
    }

    /// Returns `None` if the value does not fit the column.
    pub(super) fn push(&mut self, value: &Value, repetition: i16) -> Option<()> {
        self.push_levels(self.max_definition, repetition);
        let mut put = |bytes: &[u8]| self.values.extend_from_slice(bytes);
        if let Some(limit) = self.decimal_limit {
            let Value::Bytes(bytes) = value else { return None };
            let number = unscaled(bytes).filter(|number| number.unsigned_abs() < limit)?;
            put(&number.to_be_bytes()[16 - self.width..]);
            return Some(());
        }
        match (self.physical, value) {
            (Physical::BOOLEAN, Value::Boolean(value)) => put(&[u8::from(*value)]),
            // Parquet has no group without a column, so a boolean says that the struct is present.
            (Physical::BOOLEAN, Value::Struct(fields)) if fields.is_empty() => put(&[1]),
            (Physical::INT32, _) => put(&i32::try_from(value.as_integer()?).ok()?.to_be_bytes()),
            (Physical::INT64, _) => put(&value.as_integer()?.to_be_bytes()),
            (Physical::FLOAT, Value::Float32(number)) => put(&number.to_be_bytes()),
            (Physical::DOUBLE, Value::Float64(number)) => put(&number.to_be_bytes()),
            (Physical::BYTE_ARRAY, _) => {
                let bytes: &[u8] = match value {
                    Value::Bytes(bytes) => bytes,
                    _ => value.as_text()?.as_bytes(),
                };
                put(&u32::try_from(bytes.len()).ok()?.to_be_bytes());
                put(bytes);
            }
            (Physical::FIXED_LEN_BYTE_ARRAY, Value::Bytes(bytes)) if bytes.len() == self.width => {
                put(bytes);
            }
            _ => return None,
        }
        Some(())
    }

    pub(super) fn commit(&mut self) {
        self.committed = (self.values.len(), self.levels.len());
    }

    pub(super) fn roll_back(&mut self) {
        self.values.truncate(self.committed.0);
        self.levels.truncate(self.committed.1);
    }

    pub(super) fn used_bytes(&self) -> usize {
        self.values.len() + self.levels.len() * size_of::<(i16, i16)>()
    }

    pub(super) fn allocated_bytes(&self) -> usize {
        self.values.capacity() + self.levels.capacity() * size_of::<(i16, i16)>()
    }

    pub(super) fn nan_count(&self) -> usize {
        let values = &self.values;
        match self.physical {
            Physical::FLOAT => values.chunks(4).filter(|it| { *it }.get_f32().is_nan()).count(),
            Physical::DOUBLE => values.chunks(8).filter(|it| { *it }.get_f64().is_nan()).count(),
            _ => 0,
        }
    }

    /// Encodes the values, and frees their memory.
    pub(super) fn write(&mut self, writer: &mut ColumnWriter<'_>) -> Result<()> {
        let width = self.width;
        match writer {
            ColumnWriter::BoolColumnWriter(to) => self.drain(to, |from| from.get_u8() != 0),
            ColumnWriter::Int32ColumnWriter(to) => self.drain(to, Bytes::get_i32),
            ColumnWriter::Int64ColumnWriter(to) => self.drain(to, Bytes::get_i64),
            ColumnWriter::FloatColumnWriter(to) => self.drain(to, Bytes::get_f32),
            ColumnWriter::DoubleColumnWriter(to) => self.drain(to, Bytes::get_f64),
            ColumnWriter::ByteArrayColumnWriter(to) => self.drain(to, |from| {
                let length = from.get_u32() as usize;
                from.split_to(length).into()
            }),
            // Copies, since the footer keeps two of these values and would keep the whole buffer.
            ColumnWriter::FixedLenByteArrayColumnWriter(to) => {
                self.drain(to, |from| from.split_to(width).to_vec().into())
            }
            ColumnWriter::Int96ColumnWriter(_) => Err(ParquetError::NYI("INT96".to_owned())),
        }
    }

    fn drain<T: DataType>(
        &mut self,
        writer: &mut ColumnWriterImpl<'_, T>,
        next: impl Fn(&mut Bytes) -> T::T,
    ) -> Result<()> {
        let (mut values, levels) = (Bytes::from(take(&mut self.values)), take(&mut self.levels));
        self.commit();
        let mut rest = &levels[..];
        while !rest.is_empty() {
            let (definitions, repetitions) = next_batch(&mut rest);
            let count = definitions.iter().filter(|level| **level == self.max_definition).count();
            let batch: Vec<T::T> = (0..count).map(|_| next(&mut values)).collect();
            writer.write_batch(&batch, Some(&definitions), Some(&repetitions))?;
        }
        Ok(())
    }
}

/// Takes the levels of some whole rows.
fn next_batch(levels: &mut &[(i16, i16)]) -> (Vec<i16>, Vec<i16>) {
    let end = (DEFAULT_WRITE_BATCH_SIZE..levels.len()).find(|index| levels[*index].1 == 0);
    let (batch, rest) = levels.split_at(end.unwrap_or(levels.len()));
    *levels = rest;
    batch.iter().copied().unzip()
}
