//! The counts and bounds of a manifest entry.

use iceberg::value::{decimal, to_bytes};
use iceberg::{Type, Value};
use parquet::basic::{ColumnOrder, SortOrder};
use parquet::file::metadata::ParquetMetaDataReader;

use crate::{field, layout, write};

/// Checks the bounds within one row group, and across several. `Null` stands for no bound.
#[track_caller]
fn assert_bounds(ty: Type, values: &[Value], [lower, upper]: [Value; 2]) {
    let rows: Vec<_> = values.iter().chain([&Value::Null]).map(|it| vec![it.clone()]).collect();
    let layout = layout(&[field(1, ty)]);
    for group_rows in [1, 100] {
        let column = write(&layout, &rows, group_rows).1.columns.remove(0);
        assert_eq!((column.lower, column.upper), (to_bytes(&lower), to_bytes(&upper)));
        assert_eq!((column.value_count, column.null_count), (Some(rows.len() as u64), Some(1)));
    }
}

#[test]
fn numbers_are_ordered_by_value() {
    use Value::{Boolean, Float32, Float64, Int32, Int64, Null};
    assert_bounds(Type::Int, &[], [Null, Null]);
    assert_bounds(Type::Boolean, &[true, false].map(Boolean), [false, true].map(Boolean));
    assert_bounds(Type::Date, &[255, -1, 256, -2].map(Int32), [-2, 256].map(Int32));
    assert_bounds(Type::Long, &[1, i64::MIN, -1].map(Int64), [i64::MIN, 1].map(Int64));
    assert_bounds(Type::Float, &[-1.5, -8.0, 2.0, 0.3].map(Float32), [-8.0, 2.0].map(Float32));
    assert_bounds(Type::Double, &[Float64(0.0)], [-0.0, 0.0].map(Float64));
    assert_bounds(Type::Double, &[Float64(-0.0)], [-0.0, 0.0].map(Float64));
    for precision in [9, 18, 19, 38] {
        let ty = Type::Decimal { precision, scale: 2 };
        assert_bounds(ty, &[-1, 128, -129, 127].map(decimal), [-129, 128].map(decimal));
    }
}

/// Readers such as Polars 1.41 reject a file with any other order.
#[test]
fn floats_have_the_column_order_that_every_reader_knows() {
    let (file, _) = write(&layout(&[field(1, Type::Double)]), &[vec![Value::Float64(1.5)]], 1);
    let metadata = ParquetMetaDataReader::new().parse_and_finish(&file).unwrap();
    let order = metadata.file_metadata().column_order(0);
    assert_eq!(order, ColumnOrder::TYPE_DEFINED_ORDER(SortOrder::SIGNED));
}

#[test]
fn a_long_upper_bound_is_rounded_up() {
    let (max, a) = (char::MAX.to_string(), |count: usize| "ä".repeat(count));
    for (text, upper) in [
        (a(16), Some(a(16))),
        (a(17), Some(a(15) + "å")),
        (a(100), Some(a(15) + "å")),
        ("😀".repeat(17), Some("😀".repeat(15) + "😁")),
        (a(15) + "\u{d7ff}z", Some(a(15) + "\u{e000}")),
        (a(14) + &max.repeat(3), Some(a(13) + "å")),
        (max.repeat(17), None),
    ] {
        let lower = Value::text(text.chars().take(16).collect::<String>());
        assert_bounds(
            Type::String,
            &[Value::text(text)],
            [lower, upper.map_or(Value::Null, Value::text)],
        );
    }
    let bytes =
        |first: u8, rest: usize| Value::Bytes([vec![first], vec![255; rest]].concat().into());
    assert_bounds(Type::Binary, &[bytes(200, 20), bytes(1, 99)], [bytes(1, 15), bytes(201, 0)]);
    assert_bounds(Type::Binary, &[bytes(255, 99)], [bytes(255, 15), Value::Null]);
}

#[test]
fn a_nan_removes_the_bounds_of_its_file_and_its_row_group() {
    let rows = [1.0, f64::NAN, 2.0].map(|number| vec![Value::Float64(number)]);
    let (file, entry) = write(&layout(&[field(1, Type::Double)]), &rows, 2);
    let column = &entry.columns[0];
    assert_eq!((column.nan_count, column.null_count, &column.upper), (Some(1), Some(0), &None));
    let footer = ParquetMetaDataReader::new().parse_and_finish(&file).unwrap();
    let max = |group| footer.row_group(group).column(0).statistics().unwrap().max_bytes_opt();
    assert_eq!((max(0), max(1)), (None, Some(&2_f64.to_le_bytes()[..])));
    let (_, only_nan) = write(&layout(&[field(1, Type::Double)]), &rows[1..2], 1);
    assert_eq!(only_nan.columns[0].nan_count, None);
}

#[test]
fn fields_of_structs_have_bounds_and_elements_do_not() {
    let fields =
        [field(1, Type::list(2, Type::Int)), field(3, Type::Struct(vec![field(4, Type::Int)]))];
    let five = vec![Value::Int32(5)];
    let rows = [vec![Value::Array(five.clone()), Value::Struct(five)], vec![Value::Null; 2]];
    let columns = write(&layout(&fields), &rows, 2).1.columns;
    let found: Vec<_> =
        columns.into_iter().map(|it| (it.field_id, it.null_count, it.upper)).collect();
    assert_eq!(found, [(2, None, None), (4, Some(1), to_bytes(&Value::Int32(5)))]);
}
