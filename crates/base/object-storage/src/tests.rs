//! The same promises from a directory and from the simulated store, and how stores are opened.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use env::Env;

use crate::{Error, ErrorKind, Fault, Operation, SimStore, Store, self_test};

const KEYS: &[(&str, &str)] = &[("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "hidden")];

fn open(env: &Env, url: &str, variables: &[(&str, &str)]) -> Result<Store, Error> {
    let variable = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
    Store::from_url(env, url, &variable)
}

async fn conformance(root: &Store) {
    let store = root.child("a/b");
    store.put("x/1", Bytes::from("0123456789")).await.unwrap();
    assert_eq!(root.get("a/b/x/1").await.unwrap(), "0123456789");
    assert_eq!(store.get_range("x/1", 2..5).await.unwrap(), "234");
    assert_eq!(store.get_range("x/1", 8..11).await.unwrap_err().kind, ErrorKind::Truncated);
    assert_eq!(store.get_range("x/1", 20..21).await.unwrap_err().kind, ErrorKind::Truncated);
    assert!(store.get("x/2").await.unwrap_err().is_not_found());
    assert!(store.size("x").await.unwrap_err().is_not_found());
    let taken = store.create("x/1", Bytes::from("other")).await.unwrap_err();
    assert_eq!(taken.kind, ErrorKind::AlreadyExists);
    for key in ["../x", "x//1", "", "/x", "x\n"] {
        assert_eq!(store.get(key).await.unwrap_err().kind, ErrorKind::Invalid, "{key:?}");
    }

    let mut upload = store.upload("xy").with_part_bytes(4);
    upload.write(b"abcdefghi").await.unwrap();
    upload.write(b"jkl").await.unwrap();
    assert!(store.size("xy").await.unwrap_err().is_not_found());
    assert_eq!(upload.finish().await.unwrap(), 12);
    assert_eq!(store.get("xy").await.unwrap(), "abcdefghijkl");

    for number in 0..120 {
        store.create(&format!("x/many/{number:03}"), Bytes::new()).await.unwrap();
    }
    let listed = store.list("x").await.unwrap();
    assert_eq!((listed.len(), listed[0].key.as_str(), listed[0].size), (121, "x/1", 10));
    assert_eq!(root.list("").await.unwrap().len(), 122);
    assert_eq!(store.list("none").await.unwrap(), []);
    store.delete("xy").await.unwrap();
    store.delete("xy").await.unwrap();
    for step in self_test(&store).await {
        step.result.unwrap();
    }
    assert_eq!(root.list("").await.unwrap().len(), 121);
}

#[test]
fn a_directory_and_the_simulated_store_behave_alike() {
    let env = Env::sim(1);
    env.block_on(conformance(&SimStore::new().store(&env)));
    env.block_on(conformance(&open(&env, "file:///backups/one", &[]).unwrap()));
}

#[test]
fn a_request_that_hangs_ends_at_its_deadline() {
    let (env, sim) = (Env::sim(1), SimStore::new());
    let store = sim.store(&env).with_timeout(Duration::from_secs(2)).with_attempts(3);
    sim.inject(Operation::Write, Fault::Hang, 100);
    let started = env.now();
    let error = env.block_on(store.put("a", Bytes::new())).unwrap_err();
    assert_eq!(error.to_string(), "cannot write sim://store/a: no response within 2s");
    assert_eq!((store.requests().writes, (env.now() - started).as_secs()), (3, 6));
}

#[test]
fn only_transient_errors_are_retried() {
    let (env, sim) = (Env::sim(1), SimStore::new());
    let store = sim.store(&env).with_attempts(30);
    sim.inject(Operation::Write, Fault::LostResponse, 50);
    sim.inject(Operation::Any, Fault::Fail(ErrorKind::Throttled), 30);
    for number in 0..20 {
        env.block_on(store.create(&number.to_string(), Bytes::from("mine"))).unwrap();
    }
    sim.heal();
    sim.inject(Operation::Write, Fault::Fail(ErrorKind::Full), 100);
    let before = store.requests().writes;
    assert_eq!(env.block_on(store.put("a", Bytes::new())).unwrap_err().kind, ErrorKind::Full);
    assert_eq!(store.requests().writes, before + 1);
}

#[test]
fn an_upload_with_a_failed_part_never_completes() {
    let (env, sim) = (Env::sim(1), SimStore::new());
    env.block_on(async {
        let mut upload = sim.store(&env).upload("a").with_part_bytes(2);
        upload.write(b"abcd").await.unwrap();
        sim.inject(Operation::Write, Fault::Fail(ErrorKind::Full), 100);
        upload.write(b"ef").await.unwrap_err();
        sim.heal();
        upload.finish().await.unwrap_err();
    });
    assert_eq!((sim.keys().len(), sim.open_uploads()), (0, 0));
}

#[test]
fn urls_are_checked_and_instance_credentials_are_never_a_default() {
    let env = Env::sim(1);
    let store = open(&env, "s3://b/p/q/?endpoint=http://127.0.0.1:1&region=r", KEYS).unwrap();
    assert_eq!(store.to_string(), "s3://b/p/q");
    for (url, variables, reason) in [
        ("s3://b", &[][..], "?credentials=instance"),
        ("gs://b", &[], "GOOGLE_APPLICATION_CREDENTIALS"),
        ("az://b", &[], "AZURE_STORAGE_CONNECTION_STRING"),
        ("/backups", KEYS, "must start with"),
        ("file://backups", KEYS, "must start with"),
        ("s3://?endpoint=http://127.0.0.1:1", KEYS, "bucket name"),
        ("s3://id:hidden@b", KEYS, "environment variables"),
        ("s3://b/../p", KEYS, "not a valid object key"),
        ("s3://b?regoin=x", KEYS, "no option \"regoin\""),
        ("s3://b?endpoint=ftp://x", KEYS, "http://"),
        ("s3://b c?endpoint=http://127.0.0.1:1", KEYS, "bucket name"),
    ] {
        let error = open(&env, url, variables).map(drop);
        let error = error.expect_err(url).to_string();
        assert!(error.contains(reason), "{url}: {error}");
        assert!(!error.contains("hidden"), "{error}");
    }
}

#[test]
fn settings_of_aivens_plug_in_work_or_are_rejected_by_name() {
    let env = Env::sim(1);
    let open = |more: &[(&str, &str)]| {
        let settings = [
            ("storage.backend.class", "io.aiven.kafka.tieredstorage.storage.s3.S3Storage"),
            ("storage.s3.bucket.name", "b"),
            ("storage.s3.endpoint.url", "http://127.0.0.1:1"),
            ("storage.aws.access.key.id", "id"),
            ("storage.aws.secret.access.key", "hidden"),
            ("storage.s3.multipart.upload.part.size", "5242880"),
            ("chunk.size", "4194304"),
        ];
        let settings = settings.iter().chain(more).map(|it| (it.0.to_owned(), it.1.to_owned()));
        let settings: BTreeMap<_, _> = settings.collect();
        Store::from_aiven(&env, &settings, &|_| None)
            .map(|it| it.to_string())
            .map_err(|it| it.message)
    };
    assert_eq!(open(&[("storage.s3.storage.class", "STANDARD")]).unwrap(), "s3://b");
    let error = open(&[("storage.s3.storage.class", "GLACIER")]).unwrap_err();
    assert_eq!(error, "storage.s3.storage.class is not supported");
    assert_eq!(
        open(&[("storage.s3.bucket.name", "")]).unwrap_err(),
        "storage.s3.bucket.name is required"
    );
}

#[test]
fn no_error_of_s3_passes_for_a_complete_upload() {
    for (fails, status, code, kind) in [
        ("POST", 200, "InternalError", ErrorKind::Unavailable),
        ("POST", 200, "SlowDown", ErrorKind::Throttled),
        ("POST", 200, "InvalidPart", ErrorKind::Invalid),
        ("PUT", 400, "ExpiredToken", ErrorKind::Unavailable),
        ("PUT", 503, "SlowDown", ErrorKind::Throttled),
        ("PUT", 507, "XMinioStorageFull", ErrorKind::Full),
        ("PUT", 403, "AccessDenied", ErrorKind::Denied),
    ] {
        // As often as a request is sent, and then once.
        let mut failures = if Error::new(kind, "").is_transient() { 5 } else { 1 };
        let server = connector_testkit::Server::new(move |request| match &request.line {
            line if line.ends_with("?uploads=") => (200, "<R><UploadId>u</UploadId></R>".into()),
            line if line.starts_with(fails) && failures > 0 => {
                failures -= 1;
                (status, format!("<Error><Code>{code}</Code><Message>because</Message></Error>"))
            }
            _ => (200, "<R><ETag>2</ETag></R>".to_owned()),
        });
        server.run(async |env| {
            let store = open(&env, "s3://lake/a?endpoint=http://server", KEYS).unwrap();
            let upload = async || {
                let mut upload = store.upload("key").with_part_bytes(2);
                upload.write(b"abc").await?;
                upload.finish().await
            };
            assert_eq!(upload().await.map_err(|error| error.kind), Err(kind), "{code}");
            assert_eq!(upload().await, Ok(3), "{code}");
        });
    }
}
