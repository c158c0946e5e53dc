//! The series that dashboards for Apache Kafka query, also under the names of a user's own rules.

use std::time::Duration;

use env::Env;
use node::PendingMetrics;

use crate::metrics::{assert_metrics, metric_sum};
use crate::support::{client, create_topic, http, on_a_node, produce, start_with, try_to_start};

const SETTING: (&str, &str) = ("metrics.jmx.exporter.config", "/etc/jmx.yml");
const RULES: &str = "\u{feff}rules:\r\n\
    - {pattern: 'MessagesInPerSec(.*)><>Count', name: in$1_total}\r\n\
    - {pattern: 'TotalTimeMs, request=Produce><>Max', name: slowest}\r\n";

fn save(env: &Env, rules: &str) {
    env.files().create_dir_all("/etc").expect("a directory");
    env.files().write_atomically(SETTING.1, rules.as_bytes()).expect("a file");
}

#[test]
fn rules_add_series_but_reveal_no_hidden_name() {
    for shows_names in ["true", "false"] {
        on_a_node(1, async move |broker, _| {
            let env = broker.start();
            save(&env, RULES);
            let version = ("metrics.jmx.exporter.version", "0");
            let names = ("metrics.anonymous.names", shows_names);
            let _node = start_with(&env, &[SETTING, version, names]).await;
            create_topic(&client(&env), "1").await;
            produce(&client(&env), "one").await;
            let (_, page) = http::get(&env, ([127, 0, 0, 1], 9404).into(), "/metrics").await;
            for part in ["\nin_total 1\n", "\nslowest ", "_messagesin_total 1\n"] {
                assert!(page.contains(part), "{part}: {page}");
            }
            assert_eq!(page.contains("\nin_topic_t_total 1\n"), shows_names == "true");
            assert!(!page.contains("quantile=\"Max\""));
        });
    }
}

#[test]
fn a_mistake_in_the_rules_fails_the_start() {
    on_a_node(1, async |broker, _| {
        let env = broker.start();
        save(&env, "rule: []");
        let Err(error) = try_to_start(&env, &[SETTING]).await else { panic!("it has started") };
        assert!(error.to_string().contains("/etc/jmx.yml: the key rule is"), "{error}");
    });
}

#[test]
fn errors_and_clients_are_counted_although_a_service_hangs() {
    on_a_node(1, async |broker, _| {
        let env = broker.start();
        let node = start_with(&env, &[("auto.create.topics.enable", "false")]).await;
        let hanging =
            || vec![PendingMetrics { tenant: None, page: Box::pin(std::future::pending()) }];
        node.broker_view().expect("a broker").metrics.add_source(hanging);
        let cluster = client(&env);
        _ = cluster.metadata(Some(&["missing".into()])).await;
        for series in [
            "kafka_network_requestmetrics_errors_total{request=\"Metadata\",error=\"UNKNOWN_TOPIC_OR",
            "kafka_network_requestmetrics_errors_total{request=\"ApiVersions\",error=\"NONE\"}",
            "kafka_server_socket_server_metrics_connections_software{clientSoftwareName=\"ottla\"",
            "kafka_controller_controllereventmanager_eventqueuetimems_count",
            "ottla_metrics_unanswered_sources",
        ] {
            assert!(metric_sum(&env, series).await > 0, "{series}");
        }
    });
}

#[test]
fn a_node_that_is_only_a_controller_has_the_metrics_of_one() {
    on_a_node(1, async |host, _| {
        let env = host.start();
        let settings = [
            ("process.roles", "controller"),
            ("listeners", "CONTROLLER://:9093"),
            ("advertised.listeners", "CONTROLLER://broker:9093"),
        ];
        let _node = start_with(&env, &settings).await;
        env.sleep(Duration::from_secs(5)).await;
        let active = "kafka_controller_kafkacontroller_activecontrollercount 1";
        assert_metrics(&env, "kafka_controller_", &[active]).await;
        assert_metrics(&env, "kafka_server_raft", &["kafka_server_raftmetrics_current_vote 1"])
            .await;
    });
}
