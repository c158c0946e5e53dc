//! Rows that do not fit, and files that cannot be read.

use std::sync::Arc;

use bytes::Bytes;
use file_formats::parquet::{FileWriter, Format};
use iceberg::value::decimal;
use iceberg::{Field, Type, Value};
use iceberg_files::{DataWriter, Error, Reader};
use parquet::file::properties::WriterProperties;
use parquet::schema::parser::parse_message_type;

use crate::{Scan, field, finish, layout, write};

fn sample() -> (Vec<Field>, Vec<Value>) {
    let fields = vec![
        field(1, Type::list(2, Type::String)),
        Field::required(3, "price", Type::Decimal { precision: 3, scale: 0 }),
    ];
    (fields, vec![Value::Array(vec![Value::text("a"), Value::Null]), decimal(999)])
}

#[test]
fn a_rejected_row_leaves_nothing() {
    let (fields, row) = sample();
    let mut writer = DataWriter::new(&layout(&fields));
    for price in [Value::Null, decimal(1000), decimal(-1000), Value::Int32(1)] {
        writer.push(&row).unwrap();
        assert!(matches!(writer.push(&[row[0].clone(), price]), Err(Error::Mismatch)));
    }
    assert!(matches!(writer.push(&row[..1]), Err(Error::Mismatch)));
    assert_eq!(Scan::new(&layout(&fields), &finish(writer).0).rows().unwrap(), vec![row; 4]);
}

#[test]
fn a_column_is_not_guessed() {
    let cents = Type::Decimal { precision: 12, scale: 2 };
    for (column, value, ty, reason) in [
        ("int64 n", Value::Int64(1), Type::Long, "without field IDs"),
        ("int64 n = 1", Value::Int64(1), Type::Int, "n cannot be read as int"),
        ("int64 n = 1", Value::Int64(1), Type::list(2, Type::Long), "cannot be read as list"),
        ("int64 n (TIMESTAMP(NANOS,false)) = 1", Value::Int64(1), Type::Timestamp, "as timestamp"),
        ("int64 n (DECIMAL(12,3)) = 1", decimal(1), cents, "as decimal"),
        ("binary n = 1", Value::Bytes(vec![255].into()), Type::String, "not a valid string"),
    ] {
        let message = parse_message_type(&format!("message m {{ optional {column}; }}")).unwrap();
        let format = Format::new("m", message.get_fields().to_vec(), WriterProperties::default());
        let mut writer = FileWriter::new(Arc::new(format.unwrap()));
        writer.stage(&[value]).unwrap();
        writer.commit();
        writer.finish().unwrap();
        let error = Scan::new(&layout(&[field(1, ty)]), &writer.take().into()).rows().unwrap_err();
        assert!(error.to_string().contains(reason), "{column}: {error}");
    }
}

#[test]
fn a_damaged_file_causes_no_panic_and_loses_no_row() {
    let (fields, row) = sample();
    let layout = layout(&fields);
    let (file, _) = write(&layout, &vec![row; 3], 2);
    for index in 0..file.len() {
        assert!(Scan::new(&layout, &file.slice(..index)).rows().is_err());
        for mask in [1, 2, 0xff] {
            let mut damaged = file.to_vec();
            damaged[index] ^= mask;
            if let Ok(rows) = Scan::new(&layout, &damaged.into()).rows() {
                assert_eq!(rows.len(), 3, "byte {index}");
            }
        }
    }
    assert!(matches!(Reader::new(&layout, 100).supply(Bytes::new()), Err(Error::Corrupt(_))));
}
