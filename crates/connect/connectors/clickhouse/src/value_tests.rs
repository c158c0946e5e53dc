//! What values become in columns of each type.

use connector::logical;

use super::*;

fn json(value: &Value, schema: &Schema, column: &str, rules: ValueRules) -> Result<String, String> {
    let mut out = Vec::new();
    write(&mut out, value, Some(schema), &ColumnType::parse(column), rules)?;
    Ok(String::from_utf8_lossy(&out).into_owned())
}

fn named(name: &str, value: Value, column: &str) -> Result<String, String> {
    json(&value, &Schema::new(Kind::Bytes).named(name), column, ValueRules::default())
}

#[test]
fn a_huge_exponent_is_rejected_without_being_expanded() {
    for column in ["Int32", "Decimal(76, 2)"] {
        let error = named("", Value::number("1e149999"), column).unwrap_err();
        assert!(error.contains("1E+149999, which is out of range"), "{error}");
    }
}

#[test]
fn numbers_fit_their_column_or_are_rejected() {
    for (value, column, expected) in [
        (Value::Int32(70_000), "Int16", None),
        (Value::Int32(-32_768), "Int16", Some("-32768")),
        (Value::Int32(-1), "Nullable(UInt64)", None),
        (Value::Int64(i64::MAX), "UInt256", Some("9223372036854775807")),
        (Value::text("255"), "UInt8", Some("255")),
        (Value::text("128"), "Int8", None),
        (Value::text("18446744073709551616"), "UInt64", None),
        (Value::Float64(1.5), "Int32", None),
        (Value::Boolean(true), "UInt8", Some("1")),
        (Value::Float64(1e300), "Float32", None),
        (Value::Float32(f32::NAN), "Float32", Some("\"nan\"")),
        (Value::text("12.345"), "Decimal(9, 2)", None),
        (Value::text("100"), "Decimal(4, 2)", None),
        (Value::text("-0.5"), "Decimal(2, 2)", Some("-0.50")),
        (Value::Float64(0.1 + 0.2), "Decimal(9, 2)", Some("0.30")),
        (Value::Float64(1.2345), "Decimal(9, 2)", None),
        (Value::Float64(0.1), "Float32", Some("0.1")),
        (Value::Float64(0.123_456_789), "Float32", None),
        (Value::number("1.000000000000000001"), "Decimal(19, 18)", Some("1.000000000000000001")),
        (Value::number("18446744073709551615"), "UInt64", Some("18446744073709551615")),
        (Value::Array(vec![Value::Null]), "Array(UInt8)", None),
        (Value::Array(vec![Value::Int32(256)]), "Array(UInt8)", None),
        (Value::Map(vec![(Value::Int32(1), Value::Int32(256))]), "Map(Int8, UInt8)", None),
        (Value::Map(vec![(Value::text("A"), Value::Int32(1))]), "Tuple(a Int8)", Some("{\"a\":1}")),
        (Value::Array(vec![Value::Int32(1)]), "String", Some("\"[1]\"")),
        (Value::Null, "String", None),
    ] {
        assert_eq!(
            named("", value.clone(), column).ok().as_deref(),
            expected,
            "{value:?} {column}"
        );
    }
}

#[test]
fn a_decimal_of_variable_scale_is_a_number() {
    let fields = [("scale", Schema::new(Kind::Int32)), ("value", Schema::new(Kind::Bytes))];
    let schema = Schema::of_fields(fields).named("io.debezium.data.VariableScaleDecimal");
    let value = Value::Struct(vec![Value::Int32(3), Value::Bytes(vec![0x30, 0x39].into())]);
    for (column, expected) in
        [("Decimal(9, 4)", "12.3450"), ("String", "\"12.345\""), ("Float64", "12.345")]
    {
        assert_eq!(json(&value, &schema, column, ValueRules::default()).as_deref(), Ok(expected));
    }
}

#[test]
fn timestamps_follow_the_column() {
    for (column, expected) in [
        ("DateTime64(3)", "\"2020-01-01T00:00:00.123000Z\""),
        ("String", "\"2020-01-01 00:00:00.123000\""),
        ("Int64", "1577836800123"),
    ] {
        let written = named(logical::TIMESTAMP, Value::Int64(1_577_836_800_123), column);
        assert_eq!(written.as_deref(), Ok(expected), "{column}");
    }
}

#[test]
fn a_time_is_cut_off_only_if_rounding_is_accepted() {
    let schema = Schema::new(Kind::Int64).named(logical::TIMESTAMP);
    let value = Value::Int64(1_577_836_800_123);
    let rounding = ValueRules { rounds: true, ..ValueRules::default() };
    for (column, rounded) in
        [("Nullable(DateTime)", "\"2020-01-01T00:00:00Z\""), ("Date", "\"2020-01-01\"")]
    {
        assert!(json(&value, &schema, column, ValueRules::default()).is_err());
        assert_eq!(json(&value, &schema, column, rounding).as_deref(), Ok(rounded));
    }
    assert!(named("", Value::text("2020-01-01 00:00:00.5"), "DateTime").is_err());
}

#[test]
fn dates_out_of_range_are_rejected_unless_they_saturate() {
    let schema = Schema::new(Kind::Int32).named("io.debezium.time.Date");
    let last = |is_wide, saturates| {
        json(
            &Value::Int32(2_932_896),
            &schema,
            "Date32",
            ValueRules { is_wide, saturates, ..ValueRules::default() },
        )
    };
    assert_eq!(last(true, false).as_deref(), Ok("\"9999-12-31\""));
    assert_eq!(last(false, true).as_deref(), Ok("\"2299-12-31\""));
    let wide = ValueRules { is_wide: true, ..ValueRules::default() };
    assert!(json(&Value::Int32(-719_163), &schema, "DateTime64(6)", wide).is_err());
    let error = last(false, false).expect_err("out of range");
    assert!(error.starts_with("9999-12-31, which is outside the range 1900-01-01 to 2299-12-31"));
    for (text, column) in
        [("1950-03-04", "Date"), ("2026-02-31", "Date32"), ("2107-01-01", "DateTime")]
    {
        assert!(named("", Value::text(text), column).is_err(), "{text}");
    }
    let zoned = "io.debezium.time.ZonedTimestamp";
    assert!(named(zoned, Value::text("infinity"), "DateTime64(6)").is_err());
    assert!(named(zoned, Value::text("2263-01-01T00:00:00Z"), "DateTime64(9)").is_err());
}

#[test]
fn bytes_are_escaped_and_a_json_text_cannot_end_its_row() {
    let mut out = Vec::new();
    string(&mut out, &[b'"', 0, 0xff]);
    assert_eq!(out, b"\"\\\"\\u0000\xff\"");
    assert_eq!(named("", Value::text("{\"a\":1}"), "JSON").as_deref(), Ok("{\"a\":1}"));
    assert!(named("", Value::text("{}}\n{\"id\":{}"), "JSON").is_err());
}

#[test]
fn an_integer_without_a_schema_is_in_the_unit_of_its_column() {
    let (mut out, column) = (Vec::new(), ColumnType::parse("DateTime64(3)"));
    let value = Value::Int64(1_772_600_767_123);
    write(&mut out, &value, None, &column, ValueRules::default()).expect("in range");
    assert_eq!(out, b"\"2026-03-04T05:06:07.123000Z\"");
}
