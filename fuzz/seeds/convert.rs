//! Writes the corpora of `connect_json`, `connect_projection`, `connect_text` and `json_reader`.

use std::fs;

/// The members of a schema, and a payload.
const VALUES: [(&str, &str); 11] = [
    (r#""type":"int8""#, "-128"),
    (r#""type":"int32","optional":true,"default":7"#, "null"),
    (r#""type":"int64""#, "9223372036854775807"),
    (r#""type":"double""#, "-0.5e1"),
    (r#""type":"boolean""#, "true"),
    (r#""type":"string""#, r#""é and \"\u0041""#),
    (r#""type":"bytes""#, r#""AQI=""#),
    (
        r#""type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}"#,
        "1.25",
    ),
    (r#""type":"int32","name":"org.apache.kafka.connect.data.Date""#, "19000"),
    (r#""type":"map","keys":{"type":"string"},"values":{"type":"int16"}"#, r#"{"k}":1}"#),
    (r#""type":"map","keys":{"type":"int8"},"values":{"type":"float"}"#, "[[1,2.5]]"),
];

/// Headers, and patterns with a date.
const TEXTS: [&str; 9] = [
    "-70000",
    "12345678901234567890123",
    r#"[1,300,null,-1.5e3,1e149999,"a\"b"]"#,
    r#"{"at":2024-02-29T12:34:56.007Z,12:34:56.007Z:[2024-02-29,true]}"#,
    "yyyy-MM-dd'T'HH:mm:ss.SSSXXX\x002024-02-29T12:34:56.007+02:00",
    "yyyy-MM-dd HH:mm:ss.SSSXXX\x00292278994-08-17 07:12:55.807-01:00",
    "EEE, dd MMM yy hh:mm a z\0Thu, 29 Feb 24 02:34 PM GMT+02:00",
    "yyyyDDDkkmm u G\x0020240602434 4 AD",
    "YYYY-ww W F K\x002025-01 5 1 0",
];

/// An Avro and a Protobuf schema, each with a record.
const BINARY: [(&str, &[u8]); 2] = [
    (
        r#"{"type":"record","name":"R","fields":[{"name":"a","type":["null","string"]},
            {"name":"b","type":{"type":"map","values":"long"}},{"name":"c","type":["null","R"]}]}"#,
        b"\x02\x02a\x02\x02k\x06\x00\x02\x00\x00\x00",
    ),
    (
        r#"syntax = "proto3"; message R { string a = 1; repeated int32 b = 2; R c = 3; }"#,
        b"\x0a\x01a\x12\x02\x01\x02\x1a\x02\x10\x03",
    ),
];

fn write_seed(target: &str, name: &str, parts: &[&[u8]]) -> std::io::Result<()> {
    let folder = crate::corpus(target);
    fs::create_dir_all(&folder)?;
    fs::write(folder.join(format!("seed-{name}")), parts.concat())
}

pub(crate) fn write_corpus() -> std::io::Result<()> {
    for (format, (schema, record)) in (0_u8..).zip(BINARY) {
        let parts: [&[u8]; 4] = [&[format, 0b101], schema.as_bytes(), b"\0", record];
        write_seed("connect_projection", &format.to_string(), &parts)?;
    }
    write_records()?;
    let folder = crate::corpus("connect_text");
    fs::create_dir_all(&folder)?;
    for (index, text) in TEXTS.into_iter().enumerate() {
        fs::write(folder.join(format!("seed-{index}")), text)?;
    }
    Ok(())
}

/// A value of each kind, alone, in an array and in a struct.
fn write_records() -> std::io::Result<()> {
    let folder = crate::corpus("connect_json");
    fs::create_dir_all(&folder)?;
    for (index, (members, payload)) in VALUES.into_iter().enumerate() {
        let write = |name: &str, schema: String, payload: String| {
            fs::write(folder.join(format!("seed-{name}-{index}")), format!("{schema}\0{payload}"))
        };
        write("value", format!("{{{members}}}"), payload.to_owned())?;
        let array = format!(r#"{{"type":"array","items":{{{members}}}}}"#);
        write("array", array, format!("[{payload},{payload}]"))?;
        let fields = format!(r#"{{"field":"a",{members}}},{{"field":"b",{members}}}"#);
        let row = format!(r#"{{"type":"struct","fields":[{fields}]}}"#);
        let object = format!(r#"{{"a":{payload},"b":{payload}}}"#);
        let name = format!("struct-{index}");
        write_seed(
            "connect_projection",
            &name,
            &[&[2, 0b10], row.as_bytes(), b"\0", object.as_bytes()],
        )?;
        write_seed("json_reader", &name, &[format!("[ {row},\n{object} ]").as_bytes()])?;
        write("struct", row, object)?;
    }
    Ok(())
}
