//! A projection of a record has the values that reading all of it gives.

#![cfg_attr(not(test), no_main)]

use bytes::Bytes;
use convert::{Item, JsonPayload, Payload, Projection, SchemaType, finite_payload};
use libfuzzer_sys::fuzz_target;

/// The fields at the first positions, as text, since NaN does not equal itself.
fn project(payload: &dyn Payload, record: &[u8], chosen: u8) -> Option<Vec<Option<String>>> {
    let mut projection = Projection::of_struct();
    let wanted = |at: usize| ((chosen >> at) & 1 == 1).then(|| projection.take(&[at]));
    let wanted: Vec<_> = (0..8).map(wanted).collect();
    let mut items = vec![Item::default(); projection.item_count()];
    payload.project(record, &projection, &mut items).ok()?;
    Some(wanted.into_iter().map(|at| Some(format!("{:?}", items[at?].to_value()))).collect())
}

// A byte for the format, one with a bit for each wanted field, a schema, a NUL, and a record.
fuzz_target!(|data: &[u8]| {
    let [format, chosen, rest @ ..] = data else { return };
    let mut parts = rest.splitn(2, |byte| *byte == 0);
    let Some(Ok(schema)) = parts.next().map(str::from_utf8) else { return };
    let record = parts.next().unwrap_or_default();
    let payload = match format % 3 {
        0 => finite_payload(SchemaType::Avro, schema, &[], &[]),
        1 => finite_payload(SchemaType::Protobuf, schema, &[], &[0]),
        _ => JsonPayload::parse(schema).map(|it| Box::new(it) as Box<dyn Payload>),
    };
    let Ok(payload) = payload else { return };
    let some = project(&*payload, record, *chosen);
    let Ok(whole) = payload.read(&Bytes::copy_from_slice(record)) else { return };
    let mut items = [Item::default()];
    payload.project(record, &Projection::whole(), &mut items).expect("a valid record");
    assert_eq!(format!("{:?}", items[0].to_value()), format!("{whole:?}"));
    let all = project(&*payload, record, u8::MAX).expect("a valid record");
    for (found, expected) in some.expect("a valid record").into_iter().zip(all) {
        assert!(found.is_none() || found == expected);
    }
});
