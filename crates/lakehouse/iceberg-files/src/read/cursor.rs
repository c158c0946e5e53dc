//! Walks through the levels and values of a column chunk.

use bytes::Bytes;
use iceberg::value::{decimal, unscaled};
use iceberg::{Type, Value};
use parquet::basic::{ConvertedType, LogicalType, TimeUnit, Type as Physical};
use parquet::column::page::PageReader;
use parquet::column::reader::{ColumnReader, ColumnReaderImpl, get_column_reader};
use parquet::data_type::DataType;
use parquet::schema::types::{ColumnDescPtr, ColumnDescriptor};

use crate::{Error, corrupt};

/// Holds a batch of whole rows.
pub(super) struct Cursor {
    values: Box<dyn Values>,
    ty: Type,
    batch_rows: usize,
    max_definition: i16,
    definitions: Vec<i16>,
    /// Empty outside of lists and maps.
    repetitions: Vec<i16>,
    next_level: usize,
    next_value: usize,
}

impl Cursor {
    /// Without a type, values can only be skipped.
    pub(super) fn new(
        column: &ColumnDescPtr,
        ty: Option<&Type>,
        pages: Box<dyn PageReader>,
        batch_rows: usize,
    ) -> Result<Self, Error> {
        let reader = get_column_reader(column.clone(), pages);
        let values = values_of(reader).filter(|_| ty.is_none_or(|ty| is_readable(column, ty)));
        let ty = ty.cloned().unwrap_or(Type::Binary);
        Ok(Cursor {
            values: values.ok_or_else(|| wrong_type(&column.path().string(), &ty))?,
            ty,
            batch_rows,
            max_definition: column.max_def_level(),
            definitions: Vec::new(),
            repetitions: Vec::new(),
            next_level: 0,
            next_value: 0,
        })
    }

    /// Skips some rows, and makes sure that the batch has the next one.
    pub(super) fn start_row(&mut self, skipped: u64) -> Result<(), Error> {
        if self.continues(0) {
            return Err(corrupt("its columns disagree about the length of a list"));
        }
        for _ in 0..skipped {
            self.fill()?;
            self.skip(0)?;
        }
        self.fill()
    }

    fn fill(&mut self) -> Result<(), Error> {
        if self.next_level == self.definitions.len() {
            (self.next_level, self.next_value) = (0, 0);
            self.definitions.clear();
            self.repetitions.clear();
            let levels = self.values.decode(
                self.batch_rows,
                &mut self.definitions,
                &mut self.repetitions,
            )?;
            // A required column stores no levels.
            self.definitions.resize(levels, 0);
        }
        Ok(())
    }

    pub(super) fn definition(&self) -> Result<i16, Error> {
        let level = self.definitions.get(self.next_level).copied();
        level.ok_or_else(|| corrupt("a column has too few values"))
    }

    /// Returns whether the next entry still belongs to a field with this many lists around it.
    pub(super) fn continues(&self, repetition: i16) -> bool {
        self.repetitions.get(self.next_level).is_some_and(|level| *level > repetition)
    }

    /// Skips one value of a field with this many lists around it.
    pub(super) fn skip(&mut self, repetition: i16) -> Result<(), Error> {
        loop {
            self.next_value += usize::from(self.definition()? == self.max_definition);
            self.next_level += 1;
            if !self.continues(repetition) {
                return Ok(());
            }
        }
    }

    /// Takes the next entry, which must not be null.
    pub(super) fn take(&mut self) -> Result<Value, Error> {
        let value = self.values.get(self.next_value, &self.ty);
        self.next_level += 1;
        self.next_value += 1;
        value.ok_or_else(|| Error::Corrupt(format!("a value is not a valid {}", self.ty)))
    }
}

pub(super) fn wrong_type(column: &str, ty: &Type) -> Error {
    Error::Column(format!("the file's column {column} cannot be read as {ty}"))
}

fn is_readable(column: &ColumnDescriptor, ty: &Type) -> bool {
    use ConvertedType::{DECIMAL, TIMESTAMP_MILLIS, UINT_32, UINT_64};
    use Physical::{BOOLEAN, BYTE_ARRAY, DOUBLE, FIXED_LEN_BYTE_ARRAY, FLOAT, INT32, INT64};
    match (ty, column.converted_type(), column.logical_type_ref()) {
        (Type::Decimal { scale, .. }, DECIMAL, _) => column.type_scale() == i32::from(*scale),
        (_, DECIMAL | TIMESTAMP_MILLIS | UINT_32 | UINT_64, _) => false,
        (_, _, Some(LogicalType::Time(it) | LogicalType::Timestamp(it)))
            if it.unit != TimeUnit::MICROS =>
        {
            false
        }
        _ => matches!(
            (ty, column.physical_type()),
            (Type::Boolean, BOOLEAN)
                | (Type::Int | Type::Long | Type::Date, INT32)
                | (Type::Long | Type::Time | Type::Timestamp | Type::Timestamptz, INT64)
                | (Type::Float | Type::Double, FLOAT)
                | (Type::Double, DOUBLE)
                | (Type::String | Type::Binary, BYTE_ARRAY)
                | (Type::Uuid | Type::Fixed(_), FIXED_LEN_BYTE_ARRAY)
        ),
    }
}

/// The values of a batch, in their physical type.
trait Values: Send {
    /// Replaces the batch, and returns its number of levels.
    fn decode(
        &mut self,
        rows: usize,
        definitions: &mut Vec<i16>,
        repetitions: &mut Vec<i16>,
    ) -> Result<usize, Error>;

    fn get(&self, index: usize, ty: &Type) -> Option<Value>;
}

type Convert<T> = fn(&<T as DataType>::T, &Type) -> Option<Value>;

struct Typed<T: DataType> {
    reader: ColumnReaderImpl<T>,
    batch: Vec<T::T>,
    convert: Convert<T>,
}

impl<T: DataType> Values for Typed<T> {
    fn decode(
        &mut self,
        rows: usize,
        definitions: &mut Vec<i16>,
        repetitions: &mut Vec<i16>,
    ) -> Result<usize, Error> {
        self.batch.clear();
        Ok(self.reader.read_records(rows, Some(definitions), Some(repetitions), &mut self.batch)?.2)
    }

    fn get(&self, index: usize, ty: &Type) -> Option<Value> {
        (self.convert)(self.batch.get(index)?, ty)
    }
}

fn values_of(reader: ColumnReader) -> Option<Box<dyn Values>> {
    fn typed<T: DataType>(reader: ColumnReaderImpl<T>, convert: Convert<T>) -> Box<dyn Values> {
        Box::new(Typed { reader, batch: Vec::new(), convert })
    }
    Some(match reader {
        ColumnReader::BoolColumnReader(from) => typed(from, |it, _| Some(Value::Boolean(*it))),
        ColumnReader::Int32ColumnReader(from) => typed(from, |it, ty| integer((*it).into(), ty)),
        ColumnReader::Int64ColumnReader(from) => typed(from, |it, ty| integer(*it, ty)),
        ColumnReader::FloatColumnReader(from) => typed(from, |it, ty| match ty {
            Type::Float => Some(Value::Float32(*it)),
            _ => Some(Value::Float64((*it).into())),
        }),
        ColumnReader::DoubleColumnReader(from) => typed(from, |it, _| Some(Value::Float64(*it))),
        ColumnReader::ByteArrayColumnReader(from) => typed(from, |it, ty| binary(it.data(), ty)),
        ColumnReader::FixedLenByteArrayColumnReader(from) => {
            typed(from, |it, ty| binary(it.data(), ty))
        }
        ColumnReader::Int96ColumnReader(_) => return None,
    })
}

fn integer(number: i64, ty: &Type) -> Option<Value> {
    Some(match ty {
        Type::Decimal { .. } => decimal(number.into()),
        Type::Int | Type::Date => Value::Int32(number.try_into().ok()?),
        _ => Value::Int64(number),
    })
}

fn binary(bytes: &[u8], ty: &Type) -> Option<Value> {
    Some(match ty {
        Type::Decimal { .. } => decimal(unscaled(bytes)?),
        Type::String => Value::text(str::from_utf8(bytes).ok()?),
        _ => Value::Bytes(Bytes::copy_from_slice(bytes)),
    })
}
