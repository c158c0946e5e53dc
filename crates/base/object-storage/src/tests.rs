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
    store.copy("xy", "z/copy").await.unwrap();
    store.delete("xy").await.unwrap();
    store.delete("xy").await.unwrap();
    assert_eq!(store.get("z/copy").await.unwrap(), "abcdefghijkl");
    store.delete("z/copy").await.unwrap();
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
    env.block_on(conformance(&open(&env, "file:///backups/two", &[]).unwrap().uncached()));
}

#[test]
fn a_private_directory_keeps_other_users_out_also_of_its_earlier_objects() {
    use std::os::unix::fs::PermissionsExt as _;
    let (env, dir) = (Env::os(&env::OsOptions::default()).unwrap(), env::TempDir::new().unwrap());
    let at = |name: &str| open(&env, &format!("file://{}/{name}", dir.path().display()), &[]);
    env.block_on(async {
        at("old").unwrap().put("data/1", Bytes::new()).await.unwrap();
        for name in ["old", "new"] {
            at(name).unwrap().private().put("data/2", Bytes::new()).await.unwrap();
        }
    });
    for path in ["new", "new/data", "new/data/2", "old/data", "old/data/2"] {
        let mode = std::fs::metadata(dir.path().join(path)).unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "{path}");
    }
}

#[test]
fn direct_io_on_a_real_directory_handles_any_alignment() {
    let (env, dir) = (Env::os(&env::OsOptions::default()).unwrap(), env::TempDir::new().unwrap());
    let cached = open(&env, &format!("file://{}", dir.path().display()), &[]).unwrap();
    let content: Vec<u8> = (0..30_001_u32).map(|at| (at % 251) as u8).collect();
    env.block_on(async {
        let store = cached.uncached();
        // With the second size, the file system rejects the positions.
        for part_bytes in [8_192, 5_001] {
            let mut upload = store.upload("a").with_part_bytes(part_bytes);
            upload.write(&content).await.unwrap();
            upload.finish().await.unwrap();
            for (start, end) in [(0, 4_096), (4_095, 4_097), (5, 30_001), (30_000, 30_001)] {
                let found = store.get_range("a", start..end).await.unwrap();
                assert_eq!(found, content[start as usize..end as usize]);
            }
            assert_eq!(cached.get("a").await.unwrap(), content);
        }
    });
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
        ("s3://b?endpoint=http://x&storage_class=DEEP_ARCHIVE", KEYS, "use one of STANDARD"),
        ("s3://b?sse_kms_key_id=", KEYS, "is empty"),
        ("s3://b?external_id=x", KEYS, "needs role_arn"),
        ("s3://b?role_arn=x&credentials=anonymous", KEYS, "needs credentials"),
        ("az://b?account=a", &[("AZURE_CLIENT_SECRET", "hidden")], "AZURE_TENANT_ID"),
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
    assert!(error.starts_with("the storage class \"GLACIER\" is not supported"), "{error}");
    let error = open(&[("storage.aws.certificate.check.enabled", "false")]).unwrap_err();
    assert_eq!(error, "storage.aws.certificate.check.enabled is not supported");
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
        ("PUT", 403, "RetentionPolicyNotMet", ErrorKind::Immutable),
        ("PUT", 409, "BlobImmutableDueToLegalHold", ErrorKind::Immutable),
        ("PUT", 409, "ObjectLockedByBucketPolicy", ErrorKind::Immutable),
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

#[test]
fn a_refused_delete_in_gcs_has_its_cause() {
    for (code, kind) in
        [("AccessDenied", ErrorKind::Denied), ("RetentionPolicyNotMet", ErrorKind::Immutable)]
    {
        let body = format!("<Error><Code>{code}</Code><Message>because</Message></Error>");
        let server = connector_testkit::Server::new(move |_| (403, body.clone()));
        server.run(async |env| {
            let url = "gs://lake?endpoint=http://server&credentials=anonymous";
            let error = open(&env, url, &[]).unwrap().delete("key").await.unwrap_err();
            assert_eq!(error.kind, kind, "{error}");
        });
        let requests = Vec::from_iter(server.seen().into_iter().map(|request| request.line));
        assert_eq!(requests, ["DELETE /lake/key"]);
    }
}

#[test]
fn every_new_object_has_the_storage_class_and_the_kms_key_and_is_signed_by_the_role() {
    let body = "<R><UploadId>u</UploadId><ETag>2</ETag><AccessKeyId>role</AccessKeyId>\
                <SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>\
                <Expiration>2999-01-01T00:00:00Z</Expiration></R>";
    let server = connector_testkit::Server::new(|_| (200, body.to_owned()));
    server.run(async |env| {
        let url = "s3://lake?endpoint=http://server&storage_class=standard_ia\
                   &sse_kms_key_id=alias%2Fk&role_arn=arn:r&external_id=e";
        let variables = [KEYS, &[("AWS_ENDPOINT_URL_STS", "http://server")]].concat();
        let store = open(&env, url, &variables).unwrap();
        store.put("small", Bytes::new()).await.unwrap();
        let mut upload = store.upload("large").with_part_bytes(2);
        upload.write(b"abc").await.unwrap();
        upload.finish().await.unwrap();
    });
    let seen = server.seen();
    assert!(seen[0].body.contains("RoleArn=arn%3Ar") && seen[0].body.ends_with("ExternalId=e"));
    for request in &seen[1..3] {
        assert_eq!(request.headers["x-amz-storage-class"], "STANDARD_IA");
        assert_eq!(request.headers["x-amz-server-side-encryption-aws-kms-key-id"], "alias/k");
        assert!(request.headers["authorization"].contains("Credential=role/"));
    }
    // Without TLS, a part keeps its checksum.
    assert!(seen[3].line.contains("partNumber=1") && seen[3].headers.contains_key("content-md5"));
}

#[test]
fn s3_copies_into_the_storage_class_by_itself_and_the_standard_class_is_named() {
    let server = connector_testkit::Server::new(|_| (200, "<R><ETag>2</ETag></R>".to_owned()));
    server.run(async |env| {
        let store = open(&env, "s3://lake?endpoint=http://server&storage_class=GLACIER_IR", KEYS);
        let store = store.unwrap();
        store.in_standard_class().put("brief", Bytes::new()).await.unwrap();
        store.copy("brief", "lasting").await.unwrap();
    });
    let seen = server.seen();
    assert_eq!(seen.len(), 2);
    assert_eq!(seen[0].headers["x-amz-storage-class"], "STANDARD");
    assert_eq!(seen[1].headers["x-amz-copy-source"], "lake/brief");
    assert_eq!(seen[1].headers["x-amz-storage-class"], "GLACIER_IR");
}

#[test]
fn a_write_once_store_takes_a_repeated_create_and_deletes_only_old_objects() {
    let (env, sim) = (Env::sim(1), SimStore::new());
    sim.make_write_once(Duration::from_secs(60));
    env.block_on(async {
        let store = sim.store(&env);
        let kind = |result: Result<(), Error>| result.unwrap_err().kind;
        for _ in 0..2 {
            store.create("a", Bytes::from("1")).await.unwrap();
            store.copy("a", "b").await.unwrap();
        }
        assert_eq!(kind(store.create("a", Bytes::from("2")).await), ErrorKind::AlreadyExists);
        assert_eq!(kind(store.delete("a").await), ErrorKind::Immutable);
        env.sleep(Duration::from_secs(60)).await;
        assert_eq!(kind(store.put("a", Bytes::from("1")).await), ErrorKind::Immutable);
        store.delete("a").await.unwrap();
        assert_eq!(sim.keys(), ["b"]);
    });
}

#[test]
fn aivens_session_token_is_sent_and_its_credentials_file_is_reloaded() {
    let server = connector_testkit::Server::new(|_| (200, String::new()));
    server.run(async |env| {
        let open = |more: &[(&str, &str)]| {
            let settings = [
                ("backend.class", "io.aiven.kafka.tieredstorage.storage.s3.S3Storage"),
                ("s3.bucket.name", "b"),
                ("s3.endpoint.url", "http://server"),
            ];
            let all = settings.iter().chain(more);
            let all = all.map(|it| (format!("storage.{}", it.0), it.1.to_owned()));
            Store::from_aiven(&env, &all.collect(), &|_| None).unwrap()
        };
        let token = async |store: &Store| {
            store.put("a", Bytes::new()).await.unwrap();
            server.seen()[0].headers["x-amz-security-token"].clone()
        };
        let write = |text: &str| env.files().write_atomically("/keys", text.as_bytes()).unwrap();
        let keys = [
            ("aws.access.key.id", "i"),
            ("aws.secret.access.key", "s"),
            ("aws.session.token", "1"),
        ];
        assert_eq!(token(&open(&keys)).await, "1");
        let text = keys.map(|(name, value)| format!("{name}={value}\n")).concat();
        write(&text);
        let store = open(&[("aws.credentials.file", "/keys")]);
        write("");
        assert_eq!(token(&store).await, "1");
        write(&format!("rsm.config.storage.aws.session.token: 2\n{text}"));
        assert_eq!(token(&store).await, "2");
    });
}

#[test]
fn an_azure_service_principal_gets_a_token() {
    let token = r#"{"access_token":"t","expires_in":3600}"#;
    let server = connector_testkit::Server::new(|_| (200, token.to_owned()));
    server.run(async |env| {
        let variables = [
            ("AZURE_TENANT_ID", "shop"),
            ("AZURE_CLIENT_ID", "app"),
            ("AZURE_CLIENT_SECRET", "hidden"),
            ("AZURE_AUTHORITY_HOST", "http://server/"),
        ];
        let store = open(&env, "az://c?account=a&endpoint=http://server", &variables).unwrap();
        store.put("a", Bytes::new()).await.unwrap();
    });
    let seen = server.seen();
    assert_eq!(seen[0].line, "POST /shop/oauth2/v2.0/token");
    assert!(seen[0].body.contains("client_secret=hidden"));
    assert_eq!(seen[1].headers["authorization"], "Bearer t");
}

/// The simulated server is the metadata service too.
fn managed_identity(name: &str) -> Option<String> {
    match name {
        "AZURE_POD_IDENTITY_AUTHORITY_HOST" => Some("http://server".to_owned()),
        "AZURE_CLIENT_ID" => Some("chosen".to_owned()),
        _ => None,
    }
}

#[test]
fn a_failed_token_request_says_nothing_about_an_object() {
    for (status, kind) in
        [(404, ErrorKind::Unavailable), (410, ErrorKind::Unavailable), (400, ErrorKind::Denied)]
    {
        let server = connector_testkit::Server::new(move |_| (status, String::new()));
        server.run(async |env| {
            let url = "az://c?account=a&endpoint=http://server&credentials=instance";
            let store = Store::from_url(&env, url, &managed_identity).unwrap();
            assert_eq!(store.get("a").await.unwrap_err().kind, kind, "{status}");
            assert_eq!(store.delete("a").await.unwrap_err().kind, kind, "{status}");
        });
    }
}

#[test]
fn aivens_settings_can_choose_a_managed_identity() {
    let token = r#"{"access_token":"t","expires_on":"4102444800"}"#;
    let server = connector_testkit::Server::new(|_| (200, token.to_owned()));
    server.run(async |env| {
        let settings = [
            ("backend.class", "io.aiven.kafka.tieredstorage.storage.azure.AzureBlobStorage"),
            ("azure.container.name", "c"),
            ("azure.account.name", "a"),
            ("azure.endpoint.url", "http://server"),
            ("azure.credentials.default", "true"),
        ];
        let settings = settings.map(|it| (format!("storage.{}", it.0), it.1.to_owned()));
        let store = Store::from_aiven(&env, &BTreeMap::from(settings), &managed_identity).unwrap();
        store.put("a", Bytes::new()).await.unwrap();
    });
    let seen = server.seen();
    assert!(seen[0].line.contains("client_id=chosen"), "{}", seen[0].line);
    assert_eq!(seen[1].headers["authorization"], "Bearer t");
}
