//! Values as the CDC sources write them.

use crate::Kind;

use super::*;

fn text(name: &str, value: Value) -> Result<String, String> {
    let schema = Schema::new(Kind::Bytes).named(format!("io.debezium.{name}"));
    let decoded = Logical::decode(&value, &schema.parameter("length", "10"))?;
    Ok(decoded.expect("a logical type").to_string())
}

#[test]
fn temporal_types_are_decoded() {
    let string = Value::text;
    for (name, value, expected) in [
        ("Date", Value::Int32(2_932_896), "9999-12-31"),
        ("Date", Value::Int32(-2_147_472_692), "infinity"),
        ("Time", Value::Int32(1_500), "00:00:01.500000"),
        ("MicroTime", Value::Int64(-1_250_000), "-00:00:01.250000"),
        ("NanoTime", Value::Int64(1), "00:00:00.000000001"),
        ("MicroDuration", Value::Int64(7_200_000_000), "02:00:00"),
        ("Timestamp", Value::Int64(-1), "1969-12-31 23:59:59.999000"),
        ("Timestamp", Value::Int64(TIMESTAMP_INFINITY / 1_000), "infinity"),
        ("Timestamp", Value::Int64(TIMESTAMP_MINUS_INFINITY), "-infinity"),
        ("MicroTimestamp", Value::Int64(253_402_300_799_999_999), "9999-12-31 23:59:59.999999"),
        ("NanoTimestamp", Value::Int64(1), "1970-01-01 00:00:00.000000001"),
        ("IsoDate", string("-0043-03-15Z"), "-0043-03-15"),
        ("IsoTime", string("24:00:00Z"), "24:00:00"),
        ("ZonedTime", string("01:00:00+02:00"), "23:00:00"),
        ("IsoTimestamp", string("+10000-01-01T00:00:00.5Z"), "10000-01-01 00:00:00.500000"),
        ("ZonedTimestamp", string("2020-01-01T05:30+05:30"), "2020-01-01 00:00:00"),
        ("ZonedTimestamp", string("-infinity"), "-infinity"),
    ] {
        assert_eq!(text(&format!("time.{name}"), value).as_deref(), Ok(expected), "{name}");
    }
    for invalid in ["2026-02-31T00:00:00Z", "2026-01-01T25:00:00Z", "2026-01-01 x", "soon"] {
        assert!(text("time.ZonedTimestamp", string(invalid)).is_err(), "{invalid}");
    }
}

#[test]
fn bits_are_little_endian_and_padded() {
    let bits = |bytes: &'static [u8]| text("data.Bits", Value::Bytes(bytes.into()));
    assert_eq!(bits(&[0b1010]).as_deref(), Ok("0000001010"));
    assert_eq!(bits(&[1, 2]).as_deref(), Ok("1000000001"));
    assert_eq!(bits(&[]).as_deref(), Ok("0000000000"));
}

#[test]
fn a_geometry_keeps_its_srid_in_both_formats() {
    let fields = ["x", "y", "wkb", "srid"].map(|name| (name, Schema::new(Kind::Bytes)));
    let schema = Schema::of_fields(fields);
    let point = |wkb, srid| {
        let value = Value::Struct(vec![Value::Float64(1.0), Value::Float64(2.0), wkb, srid]);
        Geometry::decode(&value, &schema).expect("a point")
    };
    let plain = point(Value::Null, Value::Int32(4326));
    assert_eq!(plain.point(), Some((1.0, 2.0)));
    assert_eq!(
        hex::encode(plain.extended_wkb()),
        "0101000020e6100000000000000000f03f0000000000000040"
    );
    assert_eq!(
        hex::encode(plain.mysql_bytes()),
        "e61000000101000000000000000000f03f0000000000000040"
    );
    assert_eq!(point(Value::Bytes(plain.extended_wkb().into()), Value::Null), plain);
}

#[test]
fn damaged_timestamps_never_panic_and_formatted_ones_parse_back() {
    let mut state = 1_u64;
    let mut next = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        state
    };
    let alphabet: Vec<char> = "0159-+:.TZ é".chars().collect();
    for _ in 0..20_000 {
        let nanos = i128::from(next().cast_signed()) * MICROSECOND;
        let text = time::format_timestamp(nanos);
        assert_eq!(time::parse_timestamp(&text), Some((nanos, None)), "{text}");
        let mut damaged: Vec<char> = text.chars().collect();
        for _ in 0..2 {
            let at = (next() >> 33) as usize % damaged.len();
            damaged[at] = alphabet[(next() >> 33) as usize % alphabet.len()];
        }
        _ = time::parse_timestamp(&damaged.into_iter().collect::<String>());
    }
}
