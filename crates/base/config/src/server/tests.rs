use super::*;
use crate::endpoint::SecurityProtocol;
use crate::static_config::Origin;

fn server(settings: &[(&str, &str)]) -> Result<ServerConfig, Error> {
    let mut statics = StaticConfig::new();
    let minimal = [
        ("process.roles", "broker,controller"),
        ("node.id", "1"),
        ("controller.quorum.voters", "1@localhost:9093"),
        ("listeners", "PLAINTEXT://:9092,CONTROLLER://:9093"),
        ("controller.listener.names", "CONTROLLER"),
    ];
    for (name, value) in minimal.iter().chain(settings) {
        statics.set(*name, *value, Origin::CommandLine);
    }
    ServerConfig::new(statics)
}

fn refusal(settings: &[(&str, &str)]) -> String {
    server(settings).expect_err("settings that contradict each other").to_string()
}

#[test]
fn a_minimal_file_yields_kafkas_defaults() {
    let config = server(&[]).unwrap();
    assert_eq!(config.node.process_roles, Roles { broker: true, controller: true });
    assert_eq!(config.network.socket_request_max_bytes, 104_857_600);
    assert_eq!(config.log_manager.dirs(), ["/tmp/kafka-logs"]);
    assert_eq!(config.group_coordinator.offsets_topic_num_partitions, 50);
    let topic = config.topic_defaults.log_config([]).unwrap();
    assert_eq!(topic.retention_ms, 604_800_000);
    assert_eq!(topic.flush_ms, i64::MAX);
    assert_eq!(topic, crate::LogConfig::default());
}

#[test]
fn a_service_listens_if_it_is_named_or_its_listeners_are_set() {
    let urls = |settings: &[(&str, &str)]| {
        let config = server(settings).unwrap();
        let first = system_topics::DECLARATIONS.iter().filter_map(|it| it.listeners.first());
        Vec::from_iter(first.flat_map(|it| match config.value(it.setting) {
            Some(Value::List(urls)) => urls.clone(),
            _ => panic!("{} is not a list setting", it.setting),
        }))
    };
    let released = [8081, 8082, 8080, 8083, 8088, 9404, 8181];
    assert_eq!(urls(&[]), released.map(|port| format!("http://localhost:{port}")));
    assert!(urls(&[("services.enabled", "")]).is_empty());
    assert_eq!(
        urls(&[("services.enabled", "schemas, amqp"), ("console.listeners", "http://:1")]),
        ["http://localhost:8081", "http://:1", "amqp://localhost:5672"]
    );
    assert!(refusal(&[("services.enabled", "push")]).contains("one of: schemas, rest, "));
}

#[test]
fn one_setting_exposes_the_services_with_tls() {
    let values = |more: &[(&str, &str)]| {
        let config = server(&[&[("services.expose", "true")][..], more].concat()).unwrap();
        let settings = config.static_config();
        assert!(crate::services::without_tls(settings).is_empty());
        let all = system_topics::DECLARATIONS.iter().flat_map(|it| it.listeners);
        let set = all.filter_map(|it| settings.get(it.setting)).filter(|it| !it.is_empty());
        Vec::from_iter(set).join(" ")
    };
    let all = values(&[]);
    assert_eq!(all.matches("https://:").count(), 7);
    assert!(all.contains("https://:8088 :5432") && all.contains("amqps://:5671"), "{all}");
    let sql = ("services.enabled", "sql");
    assert_eq!(values(&[sql, ("sql.postgres.listener", "")]), "https://:8088");
    // Its PostgreSQL listener would not require TLS.
    assert_eq!(values(&[sql, ("ksql.listeners", "http://localhost:1")]), "http://localhost:1");
}

#[test]
fn remote_listeners_without_tls_are_found() {
    let config = server(&[
        ("console.listeners", "https://:1, http://localhost:2, http://kafka1:3/"),
        ("sql.postgres.listener", ":4"),
        ("amqp.listeners", "amqps://:5,amqp://[::]:6"),
    ]);
    assert_eq!(
        crate::services::without_tls(config.unwrap().static_config()),
        ["console.listeners (port 3)", "sql.postgres.listener (port 4)", "amqp.listeners (port 6)"]
    );
}

#[test]
fn controller_listeners_are_plaintext_unless_mapped() {
    let config = server(&[]).unwrap();
    assert_eq!(config.listeners.protocol("controller"), Some(SecurityProtocol::Plaintext));
    assert_eq!(config.listeners.advertised.len(), 1);
    assert_eq!(config.listeners.advertised_controllers[0].port, 9093);
    assert_eq!(config.listeners.inter_broker, "PLAINTEXT");
}

#[test]
fn dynamic_settings_win_broker_over_cluster_over_static() {
    let config = server(&[("log.retention.hours", "1"), ("log.segment.bytes", "2097152")]).unwrap();
    let retention = |config: &ServerConfig| config.topic_defaults.log_config([]).unwrap();
    assert_eq!(retention(&config).retention_ms, 3_600_000);
    let set = |pairs: &[(&str, &str)]| {
        pairs.iter().map(|(n, v)| (n.to_string(), v.to_string())).collect::<DynamicSettings>()
    };
    let cluster = set(&[("log.retention.ms", "5000"), ("log.segment.bytes", "3145728")]);
    let broker = set(&[("log.retention.ms", "7000"), ("node.id", "3"), ("num.io.threads", "x")]);
    let (changed, left_out) = config.with_dynamic(cluster, broker).unwrap();
    assert_eq!(left_out.len(), 2);
    assert_eq!(retention(&changed).retention_ms, 7000);
    assert_eq!(retention(&changed).segment_bytes, 3_145_728);
    let topic = changed.topic_defaults.log_config([("retention.ms", "-1")]).unwrap();
    assert_eq!(topic.retention_ms, -1);
}

#[test]
fn contradictions_are_refused_in_kafkas_words() {
    // kafka-configs §1 item 10
    let cases: &[(&[(&str, &str)], &str)] = &[
        (&[("broker.id", "2")], "You must set `node.id` to the same value as `broker.id`."),
        (
            &[("listeners", "PLAINTEXT://:9092,CONTROLLER://:9092")],
            "Error creating broker listeners from '[PLAINTEXT://:9092, CONTROLLER://:9092]': Each \
             listener must have a different port, listeners: [PLAINTEXT://:9092, \
             CONTROLLER://:9092]",
        ),
        (
            &[("listeners", "FOO://:9092,CONTROLLER://:9093")],
            "Error creating broker listeners from '[FOO://:9092, CONTROLLER://:9093]': No security \
             protocol defined for listener FOO",
        ),
        (
            &[("advertised.listeners", "PLAINTEXT://0.0.0.0:9092")],
            "advertised.listeners cannot use the nonroutable meta-address 0.0.0.0. Use a routable \
             IP address.",
        ),
        (
            &[("queued.max.request.bytes", "5")],
            "queued.max.request.bytes must be larger or equal to socket.request.max.bytes",
        ),
        (
            &[("socket.request.max.bytes", "0")],
            "Invalid value 0 for configuration socket.request.max.bytes: Value must be at least 1",
        ),
    ];
    for (settings, message) in cases {
        assert_eq!(refusal(settings), *message);
    }
}

#[test]
fn one_port_serves_an_ipv4_and_an_ipv6_listener() {
    let map = ("listener.security.protocol.map", "A:PLAINTEXT,B:PLAINTEXT,CONTROLLER:PLAINTEXT");
    let inter = ("inter.broker.listener.name", "a");
    let listeners = |text| server(&[("listeners", text), map, inter]);
    assert!(listeners("A://127.0.0.1:9092,B://[::1]:9092,CONTROLLER://:9093").is_ok());
    assert!(listeners("A://127.0.0.1:9092,B://127.0.0.2:9092,CONTROLLER://:9093").is_err());
}

#[test]
fn a_node_may_have_the_older_name_of_its_id() {
    let mut statics = StaticConfig::new();
    let file = b"process.roles=broker\nbroker.id=7\ncontroller.quorum.voters=1@a:1\n\
                 controller.listener.names=CONTROLLER\n";
    statics.set_file("server.properties", file).unwrap();
    assert_eq!(ServerConfig::new(statics).unwrap().node.node_id, 7);
}

/// Returns a valid value of a setting that is not its default.
fn another_value(row: &crate::Setting) -> Value {
    let words = match row.valid {
        crate::Valid::OneOf(words) | crate::Valid::OneOfAnyCase(words) => words,
        crate::Valid::Items(items) => items.words,
        _ => &[],
    };
    let default = Value::default_of(row);
    let numbers = ["7", "0.25", "2000000", "true", "false", "0:1", "*"];
    let values = words.iter().copied().chain(numbers).filter_map(|text| row.parse(text).ok());
    let mut values = values.filter(|value| Some(value) != default.as_ref());
    values.next().unwrap_or_else(|| panic!("no other value for {}", row.name))
}

#[test]
fn topics_have_what_is_set_for_the_broker() {
    for row in table::rows(table::TOPIC) {
        for synonym in row.synonyms {
            let of_broker = table::find(table::broker(), synonym.name).unwrap();
            let value = another_value(of_broker);
            let config = server(&[(synonym.name, &value.to_string())]);
            let config = config.unwrap_or_else(|error| panic!("{}: {error}", synonym.name));
            let of_topic = config.topic_defaults.with_overrides([]).unwrap();
            let expected = match value {
                Value::Int(number) if synonym.scale > 1 => {
                    Value::Long(i64::from(number) * synonym.scale)
                }
                value => value,
            };
            assert_eq!(of_topic.get(row.name), Some(&expected), "{}", synonym.name);
        }
    }
}

#[test]
fn the_states_of_users_and_brokers_are_cluster_settings_without_a_row() {
    let config = server(&[]).unwrap();
    for name in ["user.id.ann", "broker.demoted.2", "broker.degraded.2"] {
        for operation in [crate::Operation::Set, crate::Operation::Delete] {
            let change = crate::Change { name, operation, value: Some("any text") };
            assert_eq!(config.check_broker_changes("", &[change]), Ok(()), "{name}");
        }
    }
}
