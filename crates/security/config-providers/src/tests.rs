//! Providers in the settings of a node.

use config::{Change, Operation, Query, ServerConfig, Sources, StaticConfig};
use env::SimDisk;

const DECLARED: [&str; 7] = [
    "config.providers=file,dir,env,unused",
    "config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider",
    "config.providers.file.param.allowed.paths=/run/secrets",
    "config.providers.dir.class=DirectoryConfigProvider",
    "config.providers.env.class=EnvVarConfigProvider",
    "config.providers.env.param.allowlist.pattern=APP_.*",
    "config.providers.unused.class=com.example.Provider",
];

fn load(settings: &[&str]) -> Result<ServerConfig, String> {
    let files = SimDisk::new().files();
    files.create_dir_all("/run/secrets").unwrap();
    files.write_atomically("/run/secrets/node", b"rack=marker-a\nthreads=marker-b\n").unwrap();
    files.write_atomically("/run/secrets/password", b"marker-c").unwrap();
    files.write_atomically("/run/other", b"rack=marker-d").unwrap();
    let variables = [("APP_MS", "987654321"), ("APP_LOOP", "${env:APP_MS}"), ("HOME", "marker-e")];
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let overrides = [&DECLARED[..], settings].concat();
    let sources = Sources { log_dir: "/data", overrides, ..Sources::default() };
    StaticConfig::from_sources_with(sources, &|it| crate::resolve(&files, &variables, it))
        .and_then(ServerConfig::new)
        .map_err(|error| error.to_string())
}

#[test]
fn values_are_resolved_once_and_never_described() {
    let config = load(&[
        "broker.rack=eu-${file:/run/secrets/node:rack}",
        "ssl.key.password=${dir:/run/secrets:password}",
        "log.retention.ms=${env:APP_MS}",
        "plugin.a=${env:APP_LOOP}",
        "plugin.b=${topic}-${other:x}-${",
    ])
    .unwrap();
    assert_eq!(config.node.broker_rack.as_deref(), Some("eu-marker-a"));
    let statics = config.static_config();
    assert_eq!(statics.get("ssl.key.password"), Some("marker-c"));
    assert_eq!(statics.get("log.retention.ms"), Some("987654321"));
    assert_eq!(statics.get("plugin.a"), Some("${env:APP_MS}"));
    assert_eq!(statics.get("plugin.b"), Some("${topic}-${other:x}-${"));
    let query = Query { include_synonyms: true, ..Query::default() };
    let described = config.describe_broker("1", &query).unwrap();
    let text = format!("{described:?}");
    assert!(!text.contains("marker-") && !text.contains("987654321"), "{text}");
    assert!(described.iter().any(|entry| entry.name == "broker.rack" && entry.sensitive));
    assert!(described.iter().any(|entry| entry.name == "node.id" && entry.value.is_some()));
}

#[test]
fn a_placeholder_of_an_undeclared_provider_is_reported_without_its_value() {
    let settings = ["plugin.a=${env:APP_LOOP}", "plugin.b=${topic}", "plugin.c=${flie:/run/a:b}"];
    assert_eq!(
        crate::warnings(load(&settings).unwrap().static_config()),
        ["a placeholder in plugin.c is used literally: its provider is not in config.providers"]
    );
}

#[test]
fn a_misspelled_restriction_is_rejected() {
    let settings = ["broker.rack=${dir:/run:other}", "config.providers.dir.param.allowed.path=/x"];
    assert!(load(&settings).unwrap_err().contains("param.allowed.path is unknown"));
}

#[test]
fn errors_name_the_setting_and_no_value() {
    for (setting, expected) in [
        ("broker.rack=${file:/run/other:rack}", "/run/other is not in allowed.paths"),
        ("broker.rack=${file:/run/secrets/../other:rack}", "is not in allowed.paths"),
        ("broker.rack=${file:/run/secrets/node:none}", "has no key none"),
        ("broker.rack=${dir:/run/secrets:../other}", "is not a valid file name"),
        ("broker.rack=${env:HOME}", "HOME is not allowed by allowlist.pattern"),
        ("broker.rack=${env:APP_NONE}", "cannot resolve broker.rack: environment variable"),
        ("broker.rack=${unused:x}", "config.providers.unused.class is \"com.example.Provider\""),
        ("num.io.threads=${file:/run/secrets/node:threads}", "[hidden] for configuration num.io"),
        ("listeners=${dir:/run/secrets:password}", "[hidden]"),
    ] {
        let error = load(&[setting]).unwrap_err();
        assert!(error.contains(expected) && !error.contains("marker-"), "{setting}: {error}");
    }
}

#[test]
fn a_placeholder_in_a_dynamic_setting_is_rejected() {
    let name = "listener.name.plaintext.ssl.key.password";
    let check = |value| {
        let change = Change { name, operation: Operation::Set, value: Some(value) };
        load(&[]).unwrap().check_broker_changes("1", &[change])
    };
    let error = check("${dir:/run/secrets:password}").unwrap_err();
    assert!(format!("{error:?}").contains("not resolved in dynamic settings"), "{error:?}");
    check("a${b:c}").unwrap();
}
