//! The bytes of rows in stores, changelogs and repartition topics.

use sql::RowSerde;
use sql_types::Value;
use streams_core::Serde;

const ARRAY: u8 = 12;

fn sample() -> Vec<Value> {
    let price = Value::decimal("-12.50".parse().expect("a decimal"));
    let entry = (Value::string("é"), Value::Array([Value::Null, Value::Boolean(true)].into()));
    vec![
        Value::Integer(-3),
        Value::Bigint(i64::MIN),
        Value::Null,
        Value::Double(1.5),
        Value::Struct([price, Value::Bytes([0, 255].into())].into()),
        Value::Map([entry].into()),
        Value::Time(1),
        Value::Date(-1),
        Value::Timestamp(300),
        Value::Null,
    ]
}

fn serde() -> RowSerde {
    RowSerde::new(10)
}

fn encoded() -> Vec<u8> {
    let mut bytes = Vec::new();
    serde().serialize("", &sample(), &mut bytes).expect("encodes");
    bytes
}

#[test]
fn stored_bytes_do_not_change() {
    let hex: String = encoded().iter().map(|byte| format!("{byte:02x}")).collect();
    let expected = "0305 04ffffffffffffffffff01 00 053ff8000000000000 0e02060402fb1e080200ff \
                    0d010702c3a90c020002 0902 0a01 0bd804";
    assert_eq!(hex, expected.replace(' ', ""));
    assert_eq!(serde().deserialize("", &encoded()).expect("decodes"), sample());
}

#[test]
fn damaged_bytes_never_panic() {
    let (bytes, serde) = (encoded(), serde());
    for at in 0..bytes.len() {
        drop(serde.deserialize("", &bytes[..at]));
        for byte in 0..=255 {
            let mut damaged = bytes.clone();
            damaged[at] = byte;
            drop(serde.deserialize("", &damaged));
        }
    }
    assert!(serde.deserialize("", &[ARRAY, 1].repeat(100_000)).is_err());
    assert!(serde.deserialize("", &[ARRAY, 0xff, 0xff, 0xff, 0xff, 0x0f]).is_err());
}
