//! The requests that the sinks send to a mock store, and what they make of its errors.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use connector::{
    Data, Error, Header, Kind, Outcome, Review, Schema, Settings, Sink, SinkRecord, SinkTask, Value,
};
use connector_testkit::{Reported, Seen, Server, record, settings};
use env::Env;

const S3: usize = 0;
const AIVEN_GCS: usize = 3;
const BYTES: (&str, &str) = ("format.class", "ByteArrayFormat");
const OWN: &str = "x-amz-meta-kafkaorigin: t//0/0/1577836800000\r\n";
const PART: usize = 5 << 20;

fn sink(env: &Env, class: usize) -> Box<dyn Sink> {
    connector_s3::plugins(env).remove(class).into_sink().expect("a sink")
}

fn config(more: &[(&str, &str)]) -> Settings {
    let usual = [
        ("store.url", "http://server"),
        ("s3.bucket.name", "lake"),
        ("s3.part.size", "5242880"),
        ("aws.access.key.id", "ID"),
        ("aws.secret.access.key", "secret"),
        ("flush.size", "1"),
    ];
    settings(&[&usual, more].concat())
}

async fn start(env: &Env, more: &[(&str, &str)]) -> (Box<dyn SinkTask>, Arc<Reported>) {
    let errors = Arc::<Reported>::default();
    (sink(env, S3).start(config(more), errors.clone()).await.expect("valid settings"), errors)
}

fn text(offset: i64, value: &str) -> SinkRecord {
    let mut record = record("t", offset, "{}");
    record.record.value = Data::plain(Value::text(value));
    record
}

fn error(status: u16, code: &str) -> (u16, String) {
    (status, format!("<Error><Code>{code}</Code><Message>because</Message></Error>"))
}

/// An empty bucket.
fn accept(request: &Seen) -> (u16, String) {
    match &request.line {
        line if line.starts_with("HEAD") => (404, String::new()),
        line if line.ends_with("?uploads=") => (200, "<R><UploadId>u</UploadId></R>".to_owned()),
        line if line.starts_with("POST") => {
            (200, "<R><Key>SlowDown</Key><ETag>2</ETag></R>".into())
        }
        _ => (200, String::new()),
    }
}

/// The bodies of the requests, by the file names in their paths.
fn objects(server: &Server) -> Vec<(String, String)> {
    let name =
        |line: &str| line.replace("PUT /lake/topics/t/", "").replace("t%2B0%2B000000000", "");
    server.seen().into_iter().map(|seen| (name(&seen.line), seen.body)).collect()
}

fn pairs(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs.iter().map(|(name, body)| ((*name).to_owned(), (*body).to_owned())).collect()
}

#[test]
fn an_object_has_its_exact_name_a_checksum_and_the_separator() {
    let server = Server::new(accept);
    server.run(async |env| {
        let more =
            [BYTES, ("topics.dir", "/a\t\u{E000}/"), ("format.bytearray.separator", r"\u007c\n\x")];
        start(&env, &more).await.0.put(&[text(0, "v")]).await.unwrap();
    });
    let [seen] = &*server.seen() else { panic!("one request") };
    assert_eq!(seen.line, "PUT /lake//a%09%EE%80%80//t/partition%3D0/t%2B0%2B0000000000.bin");
    assert_eq!(seen.body, "v|\n\\x");
    assert_eq!(seen.headers["content-md5"].len(), 24);
    assert_eq!(seen.headers["if-none-match"], "*");
    assert!(seen.headers["authorization"].starts_with("AWS4-HMAC-SHA256 Credential=ID/"));
}

#[test]
fn parts_have_equal_sizes_and_each_request_its_own_headers() {
    let server = Server::new(accept);
    let key = "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=";
    server.run(async |env| {
        let encryption = [("s3.ssea.name", "AES256"), ("s3.sse.customer.key", key)];
        let more = [BYTES, ("flush.size", "3"), ("s3.acl.canned", "private")];
        let records = [0, 1, 2].map(|offset| text(offset, &"x".repeat(4_000_000)));
        start(&env, &[&more[..], &encryption].concat()).await.0.put(&records).await.unwrap();
    });
    let seen = server.seen();
    let [_, begin, parts @ .., complete] = &*seen else { panic!("a multipart upload") };
    let sizes: Vec<_> = parts.iter().map(|part| part.body.len()).collect();
    assert_eq!(sizes, [PART, PART, 12_000_003 - 2 * PART]);
    for request in parts.iter().chain([begin]) {
        assert_eq!(request.headers["x-amz-server-side-encryption-customer-key"], key);
        assert_eq!(request.headers.contains_key("x-amz-acl"), request.line == begin.line);
    }
    assert_eq!(begin.headers["content-length"], "0");
    assert_eq!(complete.headers["if-none-match"], "*");
}

#[test]
fn errors_are_judged_by_their_code_and_blame_no_record() {
    for (fails, status, code, retries) in [
        ("PUT", 400, "RequestTimeout", true),
        ("PUT", 400, "ExpiredToken", true),
        ("PUT", 503, "SlowDown", true),
        ("PUT", 403, "AccessDenied", false),
        ("PUT", 501, "NotImplemented", false),
        ("POST", 200, "InternalError", true),
        ("POST", 200, "InvalidPart", false),
        ("POST", 409, "ConditionalRequestConflict", true),
        ("POST", 404, "NoSuchUpload", false),
    ] {
        let mut failure = Some(error(status, code));
        let server = Server::new(move |request| {
            let is_hit = request.line.starts_with(fails) && request.line.contains("uploadId");
            failure.take_if(|_| is_hit).unwrap_or_else(|| accept(request))
        });
        server.run(async |env| {
            let (mut task, errors) = start(&env, &[BYTES]).await;
            let records = [text(0, &"x".repeat(PART))];
            let error = task.put(&records).await.unwrap_err();
            assert_eq!(matches!(error, Error::Retry(_)), retries, "{code}: {error}");
            if retries {
                task.put(&records).await.unwrap();
            }
            assert_eq!(errors.take(), []);
        });
    }
}

#[test]
fn a_task_that_was_replaced_does_not_shorten_the_object_of_its_successor() {
    let (before, after) = ("Mon, 01 Jan 1990 00:00:00 GMT", "Fri, 01 Jan 2100 00:00:00 GMT");
    let cases = [(after, 2 * PART, false), (after, 1, true), (before, 2 * PART, true)];
    for ((modified, size, overwrites), length) in
        cases.into_iter().flat_map(|it| [(it, 5), (it, PART)])
    {
        let found = format!("last-modified: {modified}\r\ncontent-length: {size}\r\n{OWN}");
        let server = Server::new(move |request| {
            if request.line.starts_with("HEAD") {
                (200, found.clone())
            } else if request.headers.contains_key("if-none-match") {
                error(412, "PreconditionFailed")
            } else {
                accept(request)
            }
        });
        server.run(async |env| {
            start(&env, &[BYTES]).await.0.put(&[text(0, &"x".repeat(length))]).await.unwrap();
        });
        let last = server.seen().pop().unwrap();
        let has_overwritten =
            last.headers.contains_key("if-match") || last.line.starts_with("POST");
        assert_eq!(has_overwritten, overwrites, "{modified} {size} {length}");
    }
}

#[test]
fn an_identical_object_from_before_a_restore_is_not_stored_twice() {
    // The ETag is the MD5 of "v\n".
    const HEAD: &str = "etag: \"e734a88a1110fa3d657454b2dd348822\"\r\ncontent-length: 2\r\n\
                        last-modified: Mon, 01 Jan 1990 00:00:00 GMT\r\n";
    for (value, topic, is_repeat) in [("v", "t", true), ("w", "t", false), ("v", "u", false)] {
        for conditional in ["true", "false"] {
            let found = format!("{HEAD}{}", OWN.replace("t//", &format!("{topic}/former/")));
            let server = Server::new(move |request| match &request.line {
                line if !line.contains("0000000000.bin") => accept(request),
                line if line.starts_with("HEAD") => (200, found.clone()),
                _ if request.headers.contains_key("if-none-match") => {
                    error(412, "PreconditionFailed")
                }
                _ => accept(request),
            });
            server.run(async |env| {
                let (mut task, _) =
                    start(&env, &[BYTES, ("enable.conditional.writes", conditional)]).await;
                task.put(&[text(0, value)]).await.unwrap();
            });
            let has_suffix = server.seen().iter().any(|it| it.line.contains("0000000000-"));
            assert_eq!(has_suffix, !is_repeat, "{value} {topic} {conditional}");
        }
    }
}

#[test]
fn an_object_of_another_origin_is_kept() {
    let older_than_the_record = "last-modified: Mon, 01 Jan 1990 00:00:00 GMT\r\n".to_owned();
    let other_topic =
        format!("last-modified: Fri, 01 Jan 2100 00:00:00 GMT\r\n{}", OWN.replace(" t/", " u/"));
    for found in [older_than_the_record, other_topic] {
        for (length, conditional) in [(5, "true"), (5, "false"), (PART, "true"), (PART, "false")] {
            let found = format!("{found}content-length: 1\r\n");
            let server = Server::new(move |request| match &request.line {
                line if !line.contains("0000000000.bin") => accept(request),
                line if line.starts_with("HEAD") => (200, found.clone()),
                _ if request.headers.contains_key("if-none-match") => {
                    error(412, "PreconditionFailed")
                }
                _ => error(403, "TheObjectIsOverwritten"),
            });
            server.run(async |env| {
                let (mut task, _) =
                    start(&env, &[BYTES, ("enable.conditional.writes", conditional)]).await;
                task.put(&[text(0, &"x".repeat(length))]).await.unwrap();
            });
            let last = server.seen().pop().unwrap().line;
            assert!(last.starts_with('P') && last.contains("0000000000-"), "{last}");
        }
    }
}

/// Writes two records with Aiven's class, which has no `enable.conditional.writes`.
fn write_with_aiven(server: &Server, length: usize) {
    server.run(async |env| {
        let given = settings(&[
            ("aws.s3.endpoint", "http://server"),
            ("aws.s3.bucket.name", "lake"),
            ("aws.s3.part.size.bytes", "5242880"),
            ("aws.access.key.id", "ID"),
            ("aws.secret.access.key", "secret"),
            ("file.max.records", "1"),
            ("file.compression.type", "none"),
        ]);
        let mut task =
            sink(&env, 1).start(given, Arc::<Reported>::default()).await.expect("valid settings");
        task.put(&[text(0, &"x".repeat(length)), text(1, "b")]).await.expect("it writes");
    });
}

#[test]
fn an_object_that_appears_after_the_check_is_kept() {
    let other_topic = format!(
        "last-modified: Fri, 01 Jan 2100 00:00:00 GMT\r\ncontent-length: 1\r\n{}",
        OWN.replace(" t/", " u/")
    );
    let mut heads = 0;
    let server = Server::new(move |request| match &request.line {
        line if !line.ends_with("/t-0-0") => accept(request),
        line if line.starts_with("HEAD") => {
            heads += 1;
            if heads == 1 { accept(request) } else { (200, other_topic.clone()) }
        }
        _ if request.headers.contains_key("if-none-match") => error(412, "PreconditionFailed"),
        _ => error(403, "TheObjectIsOverwritten"),
    });
    write_with_aiven(&server, 1);
    assert!(server.seen().iter().any(|it| it.line.starts_with("PUT /lake/t-0-0-")));
}

#[test]
fn a_store_without_conditional_writes_gets_plain_ones() {
    for (status, code) in [(501, "NotImplemented"), (400, "InvalidRequest")] {
        for (length, expected) in
            [(1, &[true, false, false][..]), (PART, &[true, false, true, false][..])]
        {
            let server = Server::new(move |request| {
                let is_conditional = request.headers.contains_key("if-none-match");
                if is_conditional { error(status, code) } else { accept(request) }
            });
            write_with_aiven(&server, length);
            let seen = server.seen();
            let writes = seen.iter().filter(|it| {
                it.line.starts_with(if it.line.contains("uploadId") { "POST" } else { "PUT" })
            });
            let conditions: Vec<_> =
                writes.map(|it| it.headers.contains_key("if-none-match")).collect();
            assert_eq!(conditions, expected, "{code} {length}");
        }
    }
}

#[test]
fn a_writer_that_may_not_read_writes_and_is_warned() {
    let server = Server::new(|request| match request.headers.contains_key("if-none-match") {
        _ if request.line.starts_with("HEAD") => (403, String::new()),
        true => error(412, "PreconditionFailed"),
        false => accept(request),
    });
    server.run(async |env| {
        let records = [text(0, "small"), text(1, &"x".repeat(PART))];
        start(&env, &[BYTES]).await.0.put(&records).await.unwrap();
        let report = sink(&env, S3).test(&config(&[])).await;
        let last = report.steps.last().unwrap();
        assert!(report.passed() && last.outcome == Outcome::Warning, "{report:?}");
        assert!(last.detail.contains("s3:ListBucket"));
    });
}

#[test]
fn keys_and_headers_stay_aligned_with_their_values() {
    let server = Server::new(accept);
    server.run(async |env| {
        let more = [
            ("flush.size", "2"),
            ("store.kafka.keys", "true"),
            ("keys.format.class", "JsonFormat"),
            ("store.kafka.headers", "true"),
            ("headers.format.class", "JsonFormat"),
            ("behavior.on.null.values", "write"),
        ];
        let (mut task, errors) = start(&env, &more).await;
        let mut records = [text(0, "a"), text(1, "no headers"), text(2, "")];
        records[2].record.value = Data::NULL;
        for at in [0, 2] {
            let data = Data::plain(Value::Int8(7));
            records[at].record.headers.push(Header { name: "h".into(), data });
        }
        task.put(&records).await.unwrap();
        assert_eq!(errors.take().iter().map(|(offset, _)| *offset).collect::<Vec<_>>(), [1]);
    });
    let headers = "{\"headers\":[{\"key\":\"h\",\"value\":\"7\"}]}\n";
    let wanted = [
        ("partition%3D0/0.json", "\"a\"\n"),
        ("partition%3D0/0.keys.json", "\"k\"\n"),
        ("partition%3D0/0.headers.json", headers),
        ("tombstone/2.keys.json", "\"k\"\n"),
        ("tombstone/2.headers.json", headers),
    ];
    assert_eq!(objects(&server), pairs(&wanted));
}

#[test]
fn avro_gives_bytes_and_strings_their_length_once() {
    let server = Server::new(accept);
    server.run(async |env| {
        let mut record = text(0, "");
        let bytes = Value::Bytes(b"v".to_vec().into());
        record.record.value = Data::new(Schema::new(Kind::Bytes).into(), bytes);
        record.record.key = Data::new(Schema::new(Kind::String).into(), Value::text("k"));
        let more = [("format.class", "AvroFormat"), ("store.kafka.keys", "true")];
        start(&env, &more).await.0.put(&[record]).await.unwrap();
    });
    let [(_, values), (_, keys)] = &*objects(&server) else { panic!("two objects") };
    // One record, two bytes in the block, and a length of one, each in zigzag encoding.
    assert!(values.contains("\x02\x04\x02v") && keys.contains("\x02\x04\x02k"));
}

#[test]
fn a_newer_schema_starts_an_object_and_an_older_one_is_projected() {
    let server = Server::new(accept);
    let id = || ("id", Schema::new(Kind::Int64));
    let city = Schema::new(Kind::String).optional().default_value(Value::text("?"));
    let old = Data::new(
        Schema::of_fields([id()]).version(1).into(),
        Value::Struct(vec![Value::Int64(1)]),
    );
    let new = Schema::of_fields([id(), ("city", city)]).version(2);
    let new = Data::new(new.into(), Value::Struct(vec![Value::Int64(2), Value::Null]));
    server.run(async |env| {
        let mut records = [0, 1, 2].map(|offset| text(offset, ""));
        for (record, value) in records.iter_mut().zip([&old, &new, &old]) {
            record.record.value = value.clone();
        }
        let more = [("flush.size", "2"), ("schema.compatibility", "BACKWARD")];
        start(&env, &more).await.0.put(&records).await.unwrap();
    });
    let second = "{\"id\":2,\"city\":null}\n{\"id\":1,\"city\":\"?\"}\n";
    let wanted = [("partition%3D0/0.json", "{\"id\":1}\n"), ("partition%3D0/1.json", second)];
    assert_eq!(objects(&server), pairs(&wanted));
}

#[test]
fn a_projection_that_drops_a_value_is_a_warning() {
    let id = || ("id", Schema::new(Kind::Int64));
    let old = Arc::new(Schema::of_fields([id()]).version(1));
    let new = Schema::of_fields([id(), ("city", Schema::new(Kind::String).optional())]).version(2);
    let new = Arc::new(new);
    Server::new(accept).run(async |env| {
        let more = [("flush.size", "9"), ("schema.compatibility", "FORWARD")];
        let (mut task, errors) = start(&env, &more).await;
        for (offset, schema, city, count) in [
            (0, &old, None, 0),
            (1, &new, Some(Value::Null), 0),
            (2, &new, Some(Value::text("Oslo")), 1),
        ] {
            let mut record = text(offset, "");
            let values = [Value::Int64(offset)].into_iter().chain(city).collect();
            record.record.value = Data::new(Arc::clone(schema), Value::Struct(values));
            task.put(&[record]).await.unwrap();
            assert_eq!(errors.take_warnings().len(), count, "{offset}");
        }
    });
}

#[test]
fn a_time_field_has_the_unit_of_its_logical_type() {
    let server = Server::new(accept);
    server.run(async |env| {
        let micros = Schema::new(Kind::Int64).named("io.debezium.time.MicroTimestamp");
        let value = Value::Struct(vec![Value::Int64(1_577_836_800_000_000)]);
        let mut record = text(0, "");
        record.record.value = Data::new(Schema::of_fields([("timestamp", micros)]).into(), value);
        let more =
            [("partitioner.class", "DailyPartitioner"), ("timestamp.extractor", "RecordField")];
        start(&env, &more).await.0.put(&[record]).await.unwrap();
    });
    assert_eq!(objects(&server)[0].0, "year%3D2020/month%3D01/day%3D01/0.json");
}

#[test]
fn a_role_is_assumed_again_before_it_expires() {
    let server = Server::new(|request| {
        if request.body.contains("Action=AssumeRole") {
            (
            200,
            "<AccessKeyId>TEMP</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t\
             </SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration>"
                .to_owned(),
        )
        } else {
            accept(request)
        }
    });
    server.run(async |env| {
        let given = settings(&[
            ("aws.s3.endpoint", "http://server"),
            ("aws.sts.config.endpoint", "http://server"),
            ("aws.s3.bucket.name", "lake"),
            ("aws.access.key.id", "ID"),
            ("aws.secret.access.key", "secret"),
            ("aws.sts.role.arn", "arn:role"),
            ("aws.sts.role.external.id", "a&b"),
            ("file.max.records", "1"),
        ]);
        let mut task = sink(&env, 1).start(given, Arc::<Reported>::default()).await.unwrap();
        task.put(&[text(0, "a"), text(1, "b")]).await.unwrap();
        let until_2100 = 4_102_444_800_000 - env.clock().wall_ms().unsigned_abs();
        for _ in 0..100 {
            env.sleep(std::time::Duration::from_millis((until_2100 - 60_000) / 100)).await;
        }
        task.put(&[text(2, "c")]).await.unwrap();
    });
    let seen = server.seen();
    let signer =
        |seen: &Seen| seen.headers["authorization"].split(['=', '/']).nth(1).unwrap().to_owned();
    // Each object takes a HEAD and a PUT. The mock's credentials stay about to expire.
    assert_eq!(
        seen.iter().map(signer).collect::<Vec<_>>().join(" "),
        "ID TEMP TEMP TEMP TEMP ID TEMP ID TEMP"
    );
    assert!(seen[0].body.ends_with("&ExternalId=a%26b"), "{}", seen[0].body);
}

#[test]
fn gcs_gets_an_object_at_each_commit() {
    let server = Server::new(accept);
    server.run(async |env| {
        let given = settings(&[
            ("gcs.endpoint", "http://server"),
            ("gcs.bucket.name", "lake"),
            ("gcs.object.content.encoding", "identity"),
            ("format.output.type", "jsonl"),
        ]);
        let mut task =
            sink(&env, AIVEN_GCS).start(given, Arc::<Reported>::default()).await.unwrap();
        let record = text(0, "a");
        let read = BTreeMap::from([(record.origin.clone(), 1)]);
        task.put(&[record]).await.unwrap();
        assert_eq!(task.flush(&read).await.unwrap(), read);
    });
    let [_, seen] = &*server.seen() else { panic!("a HEAD and a PUT") };
    assert_eq!((&*seen.line, &*seen.body), ("PUT /lake/t%2D0%2D0", "{\"value\":\"a\"}\n"));
    assert_eq!(seen.headers["content-encoding"], "identity");
}

#[test]
fn settings_that_would_have_no_effect_are_rejected() {
    let sink = sink(&Env::sim(1), S3);
    let months = [
        ("locale", "de-DE"),
        ("partitioner.class", "TimeBasedPartitioner"),
        ("path.format", "MMM"),
        ("partition.duration.ms", "1"),
    ];
    for given in [
        &[("s3.sse.customer.key", "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=")][..],
        &[("s3.sse.customer.key", "short"), ("s3.ssea.name", "AES256")],
        &[("s3.sse.kms.key.id", "key")],
        &[("s3.ssea.name", "ROT13")],
        &[("s3.acl.canned", "secret")],
        &[("s3.credentials.provider.sts.role.arn", "arn")],
        &[("s3.object.tagging", "true")],
        &[("parquet.codec", "brotli"), ("format.class", "ParquetFormat")],
        &[("topics.dir", "a/../b")],
        &[("store.url", "http://300.1.1.1")],
        &[("store.url", "http://a b")],
        &months,
    ] {
        let settings = config(given);
        let mut errors = Review::of(&settings, sink.settings(), sink.description().compat).rejected;
        errors.extend(sink.validate(&settings));
        assert_eq!(errors.iter().map(|error| &*error.name).collect::<Vec<_>>(), [given[0].0]);
    }
}

#[test]
fn a_quiet_partition_is_written_after_ten_minutes_and_committed_before_its_next_record() {
    let server = Server::new(accept);
    server.run(async |env| {
        let (mut task, _) = start(&env, &[BYTES, ("flush.size", "10")]).await;
        let records = [text(0, "a"), text(1, "b")];
        let partition = records[0].origin.clone();
        let read = BTreeMap::from([(partition.clone(), 2)]);
        task.put(&records).await.unwrap();
        env.sleep(Duration::from_secs(599)).await;
        assert!(!task.wants_commit());
        assert_eq!(task.flush(&read).await.unwrap()[&partition], 0);
        env.sleep(Duration::from_secs(1)).await;
        assert!(task.wants_commit());
        assert_eq!(task.flush(&read).await.unwrap()[&partition], 2);
        assert!(task.wants_commit(), "the commit may fail");
        task.committed();
        assert!(!task.wants_commit());
    });
    assert_eq!(objects(&server), pairs(&[("partition%3D0/0.bin", "a\nb\n")]));
}

#[test]
fn no_offset_inside_a_written_object_is_committed() {
    Server::new(accept).run(async |env| {
        let (mut task, _) = start(&env, &[BYTES, ("flush.size", "2")]).await;
        task.put(&[text(0, "a")]).await.unwrap();
        // To the runtime, a batch counts as read only when all of it is taken.
        task.put(&[text(1, "b")]).await.unwrap();
        let read = BTreeMap::from([(text(0, "").origin, 1)]);
        assert_eq!(task.flush(&read).await.unwrap(), BTreeMap::new());
    });
}

#[test]
fn a_partition_that_cannot_be_committed_holds_no_records_back() {
    Server::new(accept).run(async |env| {
        let (mut task, _) = start(&env, &[BYTES, ("flush.size", "10")]).await;
        task.put(&[text(0, "a"), text(1, "b")]).await.unwrap();
        // The runtime has lost the partition, or has gone back in it after a truncation.
        for read in [BTreeMap::new(), BTreeMap::from([(text(0, "").origin, 1)])] {
            env.sleep(Duration::from_secs(600)).await;
            assert!(task.wants_commit());
            assert_eq!(task.flush(&read).await.unwrap(), BTreeMap::new());
            assert!(!task.wants_commit());
        }
    });
}

#[test]
fn a_record_is_filed_under_its_own_day() {
    let server = Server::new(accept);
    server.run(async |env| {
        let (mut task, _) = start(&env, &[BYTES, ("partitioner.class", "DailyPartitioner")]).await;
        task.put(&[text(0, "a")]).await.unwrap();
    });
    assert_eq!(objects(&server), pairs(&[("year%3D2020/month%3D01/day%3D01/0.bin", "a\n")]));
}
