//! Debezium's router and CloudEvents converter. The expected results are what Debezium 3.6 gives for the
//! same event.

use bytes::Bytes;
use connector::{Data, Record, Settings};
use convert::{ConverterPlugin, JsonCodec, Part, Side, TRANSFORMS};

const KEY: &str = r#"{"schema":{"type":"struct","fields":[{"type":"int32","optional":false,"field":"id"}],
"optional":false,"name":"shop.eu.t.Key"},"payload":{"id":1}}"#;
const ROW: &str = r#""type":"struct","optional":true,"name":"shop.eu.t.Value",
"fields":[{"type":"int32","optional":false,"field":"id"}]"#;

fn change() -> String {
    let source = [
        ("connector", "string", r#""postgresql""#),
        ("name", "string", r#""shop""#),
        ("ts_ms", "int64", "1700000000123"),
        ("db", "string", r#""my-db""#),
        ("sequence", "string", "null"),
        ("txId", "int64", "7"),
        ("lsn", "int64", "99"),
    ];
    let fields = source
        .map(|(name, kind, _)| format!(r#"{{"type":"{kind}","optional":true,"field":"{name}"}}"#));
    let values = source.map(|(name, _, value)| format!(r#""{name}":{value}"#));
    let (fields, values) = (fields.join(","), values.join(","));
    format!(
        r#"{{"schema":{{"type":"struct","name":"shop.eu.t.Envelope","version":2,"fields":[
        {{{ROW},"field":"before"}},{{{ROW},"field":"after"}},
        {{"type":"struct","fields":[{fields}],"field":"source"}},{{"type":"string","field":"op"}}]}},
        "payload":{{"before":null,"after":{{"id":1}},"source":{{{values}}},"op":"c"}}}}"#
    )
}

fn read(json: &str) -> Data {
    JsonCodec::new(true).read(&Bytes::copy_from_slice(json.as_bytes())).expect("valid")
}

fn cloud_event(settings: &[(&str, &str)], data: &Data) -> Option<String> {
    let plugin = ConverterPlugin::find("CloudEventsConverter").expect("built in");
    let converter = (plugin.make)(&settings.iter().copied().collect(), Side::Value);
    let bytes = converter.expect("valid settings").write("t", data).expect("an event")?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

#[test]
fn shards_share_a_topic_and_their_keys_stay_unique() {
    let plugin = TRANSFORMS.iter().find(|plugin| plugin.part_of("ByLogicalTableRouter").is_some());
    let settings = Settings::from_iter([
        ("topic.regex", r"shop\.\w+\.(.*)"),
        ("topic.replacement", "all-$1"),
        ("key.field.name", "shard"),
        ("key.field.regex", r"shop\.(\w+)\..*"),
        ("key.field.replacement", "$1"),
        ("schema.name.adjustment.mode", "avro"),
    ]);
    let mut router = (plugin.expect("built in").make)(&settings, Part::Whole).expect("valid");
    let record = Record {
        topic: "shop.eu.t".into(),
        partition: None,
        key: read(KEY),
        value: read(&change()),
        headers: Vec::new(),
        timestamp: None,
    };
    let other = Record { topic: "other".into(), ..record.clone() };
    assert_eq!(router.apply(other.clone(), None), Ok(Some(other)));
    let routed = router.apply(record, None).expect("routed").expect("kept");
    assert_eq!(&*routed.topic, "all-t");
    assert_eq!(routed.value, read(&change().replace("shop.eu.t", "all_t")));
    let key = JsonCodec::new(true).write(&routed.key).expect("valid");
    assert_eq!(
        key,
        concat!(
            r#"{"schema":{"type":"struct","fields":[{"type":"int32","optional":false,"field":"i"#,
            r#"d"},{"type":"string","optional":false,"field":"shard"}],"optional":false,"name":"#,
            r#""all_t.Key"},"payload":{"id":1,"shard":"eu"}}"#,
        )
    );
}

#[test]
fn a_change_becomes_a_cloud_event() {
    let change = read(&change());
    assert_eq!(
        cloud_event(&[("json.schemas.enable", "false")], &change).expect("an event"),
        concat!(
            r#"{"id":"name:shop;lsn:99;txId:7;sequence:null","source":"/debezium/postgresql/sho"#,
            r#"p","specversion":"1.0","type":"io.debezium.connector.postgresql.DataChangeEvent""#,
            r#","time":"2023-11-14T22:13:20.123Z","datacontenttype":"application/json","iodebez"#,
            r#"iumop":"c","iodebeziumconnector":"postgresql","iodebeziumname":"shop","iodebeziu"#,
            r#"mtsms":"1700000000123","iodebeziumdb":"my-db","iodebeziumsequence":null,"iodebez"#,
            r#"iumtxId":"7","iodebeziumlsn":"99","iodebeziumtxid":null,"iodebeziumtxtotalorder""#,
            r#":null,"iodebeziumtxdatacollectionorder":null,"data":{"before":null,"after":{"id""#,
            r#":1}}}"#,
        )
    );
    assert_eq!(
        cloud_event(&[("extension.attributes.enable", "false")], &change).expect("an event"),
        concat!(
            r#"{"id":"name:shop;lsn:99;txId:7;sequence:null","source":"/debezium/postgresql/sho"#,
            r#"p","specversion":"1.0","type":"io.debezium.connector.postgresql.DataChangeEvent""#,
            r#","time":"2023-11-14T22:13:20.123Z","datacontenttype":"application/json","data":{"#,
            r#""schema":{"type":"struct","fields":[{"type":"struct","fields":[{"type":"int32",""#,
            r#"optional":false,"field":"id"}],"optional":true,"name":"shop.eu.t.Value","field":"#,
            r#""before"},{"type":"struct","fields":[{"type":"int32","optional":false,"field":"i"#,
            r#"d"}],"optional":true,"name":"shop.eu.t.Value","field":"after"}],"optional":false"#,
            r#","name":"io.debezium.connector.postgresql.Data"},"payload":{"before":null,"after"#,
            r#"":{"id":1}}}}"#,
        )
    );
    assert_eq!(cloud_event(&[], &read(KEY)), None);
}

#[test]
fn cloud_events_of_one_schema_are_named_after_their_own_source() {
    let plugin = ConverterPlugin::find("CloudEventsConverter").expect("built in");
    let mut converter = (plugin.make)(&Settings::default(), Side::Value).expect("valid settings");
    let mut codec = JsonCodec::new(true);
    for connector in ["postgresql", "mysql"] {
        let change = codec.read(&change().replace("postgresql", connector).into()).expect("valid");
        let event = converter.write("t", &change).expect("an event").expect("a value");
        let event = String::from_utf8_lossy(&event);
        assert!(event.contains(&format!("io.debezium.connector.{connector}.Data\"")), "{event}");
    }
}
