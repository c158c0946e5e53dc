//! Writes a corpus for `amqp_frames`: every method, and a message.

use std::fs;

use amqp_codec::{Method, Properties, Table, Value, id, put_content, put_method};

pub(crate) fn write_corpus() -> std::io::Result<()> {
    let folder = crate::corpus("amqp_frames");
    fs::create_dir_all(&folder)?;
    for (class, number) in id::ALL.iter().copied() {
        // Zeros are valid arguments of every method, at one length.
        let (zeros, mut out) = ([0; 32], Vec::new());
        let methods = (0..32).filter_map(|end| Method::read((class, number), &zeros[..end]).ok());
        methods.for_each(|method| put_method(&mut out, 1, &method));
        fs::write(folder.join(format!("seed-{class}-{number}")), out)?;
    }
    let list = Value::Array(vec![Value::text("a"), Value::Decimal(1, 5), Value::F64(0.5)]);
    let inner = Value::Table([("list", list), ("time", Value::Timestamp(7))].into());
    let headers = Table::from([("table", inner), ("flag", Value::Bool(true))]).to_fields();
    let properties = Properties {
        headers: Some(&headers),
        priority: Some(1),
        app_id: Some(b"app"),
        ..Properties::default()
    };
    let mut out = Vec::new();
    put_content(&mut out, 1, &properties.to_bytes(), b"a body", 12);
    fs::write(folder.join("seed-content"), out)
}
