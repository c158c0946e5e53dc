//! One scrape covers a node's services.

use std::collections::BTreeSet;

use env::Sim;
use web::Method;

use super::{LIMIT, OF_USERS, PLAINTEXT, start};

#[test]
fn names_that_need_a_login_at_their_service_need_one_here() {
    let sim = Sim::new(1);
    let env = sim.node("broker").start();
    sim.block_on(async {
        let (world, admin) = (start(env, &OF_USERS, None).await, Some("node:of node"));
        let connector = r#"{"connector.class": "FileStreamSource", "file": "/in", "topic": "t"}"#;
        let put = (Method::PUT, "/connectors/payroll/config");
        let (status, body) = world.ask(world.port("connect"), admin, put, connector).await;
        assert_eq!(status, 201, "{body}");
        world.env.sleep(LIMIT).await;
        for user in [admin, None, Some("bob:of bob"), Some("bob:mistyped")] {
            let (_, page) = world.ask(9404, user, (Method::GET, "/metrics"), "").await;
            assert_eq!(page.contains("{topic="), user == admin, "{user:?}: {page}");
            assert_eq!(page.contains("payroll"), user == admin, "{user:?}: {page}");
        }
    });
}

#[test]
fn the_node_has_the_metrics_of_its_services_once() {
    let sim = Sim::new(1);
    let env = sim.node("broker").start();
    sim.block_on(async {
        let world = start(env, &[PLAINTEXT], None).await;
        world.ask(world.port("schemas"), None, (Method::GET, "/subjects/none/versions"), "").await;
        let connector = r#"{"connector.class": "FileStreamSource", "file": "/in", "topic": "t"}"#;
        let put = (Method::PUT, "/connectors/c/config");
        let (status, body) = world.ask(world.port("connect"), None, put, connector).await;
        assert_eq!(status, 201, "{body}");
        world.env.sleep(LIMIT).await;
        let (_, page) = world.ask(9404, None, (Method::GET, "/metrics"), "").await;
        for line in [
            "ottla_http_requests_total{service=\"schemas\",code=\"4xx\"} 1",
            "kafka_connect_worker_connector_count 1",
            "kafka_connect_worker_connector_startup_success_total 1",
            "kafka_connect_worker_connector_total_task_count{connector=\"c\"} 1",
            "ottla_sql_push_queries 0",
            "ottla_console_assistant_request_seconds_total 0",
            "ottla_metrics_unanswered_sources 0",
        ] {
            assert!(page.lines().any(|it| it == line), "{line}: {page}");
        }
        for name in [
            "kafka_connect_response_total ",
            "kafka_connect_worker_rebalance_completed_rebalances_total ",
        ] {
            let value = page.lines().find_map(|it| it.strip_prefix(name));
            assert!(value.is_some_and(|it| it != "0"), "{name}: {page}");
        }
        let mut seen = BTreeSet::new();
        assert_eq!(page.lines().find(|line| !seen.insert(*line)), None);
    });
}
