//! Writes a corpus for `connect_json`: a value of each kind, alone, in an array and in a struct.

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

pub(crate) fn write_corpus() -> std::io::Result<()> {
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
        write("struct", row, format!(r#"{{"a":{payload},"b":{payload}}}"#))?;
    }
    Ok(())
}
