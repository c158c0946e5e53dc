//! Known bytes, round trips and damaged input.

use bytes::{BufMut, Bytes, BytesMut};

use crate::*;

fn every_type() -> Table {
    let inner = Table::from([("a", Value::Array(vec![Value::Void, Value::text("ä")]))]);
    let values = [
        Value::Void,
        Value::Bool(true),
        Value::I8(-1),
        Value::U8(200),
        Value::I16(-300),
        Value::U16(60_000),
        Value::I32(-70_000),
        Value::U32(4_000_000_000),
        Value::I64(i64::MIN),
        Value::F32(0.25),
        Value::F64(-0.5),
        Value::Decimal(2, -1234),
        Value::Text(vec![0xFF]),
        Value::Bytes(vec![0, 1]),
        Value::Timestamp(1_700_000_000),
        Value::Table(inner),
    ];
    Table(values.into_iter().enumerate().map(|(at, value)| (at.to_string(), value)).collect())
}

fn conversation() -> Vec<u8> {
    let mut out = Vec::new();
    let declare = Method::QueueDeclare {
        queue: "orders",
        passive: false,
        durable: true,
        exclusive: false,
        auto_delete: true,
        no_wait: false,
        arguments: every_type(),
    };
    put_method(&mut out, 1, &declare);
    let headers = every_type().to_fields();
    let properties = Properties {
        headers: Some(&headers),
        priority: Some(3),
        timestamp: Some(7),
        app_id: Some(b"shop"),
        ..Properties::default()
    };
    put_content(&mut out, 1, &properties.to_bytes(), b"a body", 12);
    put_heartbeat(&mut out);
    out
}

#[test]
fn a_method_has_the_bytes_of_the_specification() {
    let method = Method::BasicConsume {
        queue: "q",
        consumer_tag: "c",
        no_local: false,
        no_ack: true,
        exclusive: false,
        no_wait: true,
        arguments: Table::from([("x", Value::I32(5))]),
    };
    let mut out = Vec::new();
    put_method(&mut out, 2, &method);
    let arguments = b"\0\0\x01q\x01c\x0a\0\0\0\x07\x01xI\0\0\0\x05";
    assert_eq!(out, [&b"\x01\0\x02\0\0\0\x16\0\x3c\0\x14"[..], arguments, b"\xce"].concat());
    assert_eq!(Method::read(id::BASIC_CONSUME, arguments), Ok(method));
}

#[test]
fn every_method_encodes_what_it_decodes() {
    for id in id::ALL {
        let zeros = [0; 32];
        let fits = (0..zeros.len()).filter(|end| Method::read(*id, &zeros[..*end]).is_ok());
        let [end] = fits.collect::<Vec<_>>()[..] else { panic!("{id:?} has no single length") };
        let (method, mut out) = (Method::read(*id, &zeros[..end]).unwrap(), Vec::new());
        method.write(&mut out);
        assert_eq!((method.id(), &*out), (*id, &zeros[..end]));
    }
}

#[test]
fn frames_are_taken_once_they_are_complete() {
    let (mut input, mut payloads) = (BytesMut::new(), Vec::new());
    for byte in conversation() {
        input.put_u8(byte);
        payloads.extend(Frame::take(&mut input, 512).unwrap().map(|frame| frame.payload));
    }
    let [Payload::Method(id, arguments), Payload::Header(6, properties), rest @ ..] = &payloads[..]
    else {
        panic!("{payloads:?}")
    };
    let Ok(Method::QueueDeclare { arguments, .. }) = Method::read(*id, arguments) else { panic!() };
    assert_eq!(arguments, every_type());
    let properties = Properties::read(properties).unwrap();
    assert_eq!(properties.header_table(), Ok(every_type()));
    assert_eq!(properties.header("14"), Some(Value::Timestamp(1_700_000_000)));
    assert_eq!((properties.header("x"), properties.app_id), (None, Some(&b"shop"[..])));
    let body = |bytes| Payload::Body(Bytes::from_static(bytes));
    assert_eq!(rest, [body(b"a bo"), body(b"dy"), Payload::Heartbeat]);
}

#[test]
fn invalid_frames_are_rejected() {
    for wrong in [&b"HTTP/1.1 400"[..], b"\x01\0\0\xff\xff\xff\xff", b"\x08\0\0\0\0\0\0\0"] {
        assert!(Frame::take(&mut BytesMut::from(wrong), 4_096).is_err(), "{wrong:?}");
    }
}

#[test]
fn nesting_is_limited() {
    let nested = |depth| {
        let value = (1..depth).fold(Value::Void, |inner, _| Value::Array(vec![inner]));
        let fields = Table::from([("a", value)]).to_fields();
        let bytes = Properties { headers: Some(&fields), ..Properties::default() }.to_bytes();
        (Table::from_fields(&fields).is_ok(), Properties::read(&bytes).is_ok())
    };
    assert_eq!((nested(DEPTH_MAX), nested(DEPTH_MAX + 1)), ((true, true), (false, false)));
}

#[test]
fn a_long_text_is_cut_between_characters() {
    let mut out = Vec::new();
    put_short(&mut out, "ä".repeat(200));
    assert_eq!(Reader(&out).text(), Ok(&*"ä".repeat(127)));
}

#[test]
fn damaged_input_is_rejected_or_decodes_consistently() {
    let (bytes, random) = (conversation(), env::Random::seeded(1));
    assert_eq!(check_stream(&bytes), 5);
    for _ in 0..5_000 {
        let mut changed = bytes.clone();
        for _ in 0..=random.below(3) {
            changed[random.below(bytes.len() as u64) as usize] = random.u64() as u8;
        }
        changed.truncate(random.below(4 * bytes.len() as u64) as usize);
        check_stream(&changed);
    }
}
