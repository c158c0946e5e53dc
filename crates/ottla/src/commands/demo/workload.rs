//! The shop's producers and consumers.

use std::convert::Infallible;
use std::time::Duration;

use client_core::{
    BoxFuture, Cluster, Consumer, ConsumerConfig, OffsetReset, Producer, ProducerConfig,
    ProducerRecord,
};
use env::{Env, OpenOptions};
use futures_util::future::select_all;
use wire::Str;

use super::records::{SchemaIds, Shop};
use super::setup::{ACCESS_LOG, EARLIER_ORDERS};
use super::{Demo, Error, queue};

pub(super) const TICK: Duration = Duration::from_millis(250);
pub(super) const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// A group, its topics, its member count, and the most records that a member takes in one tick.
const GROUPS: [(&str, &[&str], usize, usize); 3] = [
    ("fulfillment", &["orders"], 3, 500),
    ("billing", &["orders", "payments"], 2, 500),
    // Slower than its topic, so its lag grows.
    ("recommendations", &["page-views"], 1, 40),
];

type Forever<'a> = BoxFuture<'a, Result<Infallible, Error>>;

/// Returns only if a client fails.
pub(super) async fn run(demo: &Demo, env: &Env, schemas: SchemaIds) -> Result<Infallible, Error> {
    let shop = || Shop::new(schemas, env.random().fork(), EARLIER_ORDERS + 1);
    let mut clients: Vec<Forever<'_>> = vec![
        Box::pin(produce(demo.client(env, "checkout")?, shop(), Shop::purchase, 45.0)),
        Box::pin(produce(demo.client(env, "storefront")?, shop(), Shop::visit, 260.0)),
        Box::pin(detect_fraud(demo.client(env, "fraud-detector")?, shop())),
        Box::pin(queue::consume(demo.client(env, queue::NAME)?)),
        Box::pin(write_access_log(demo, env, shop())),
    ];
    for (group, topics, members, records_max) in GROUPS {
        for member in 1..=members {
            let cluster = demo.client(env, &format!("{group}-{member}"))?;
            clients.push(Box::pin(consume(env, consumer(&cluster, group, topics, records_max))));
        }
    }
    select_all(clients).await.0
}

/// The events of one tick, at a rate that swells and ebbs around `per_second`.
fn events(env: &Env, per_second: f64) -> u64 {
    let seconds = env.clock().wall_ms() as f64 / 1_000.0 + per_second;
    let wave = 1.0 + 0.25 * (seconds / 23.0).sin() + 0.1 * (seconds / 6.0).sin();
    let fraction = env.random().below(1_000) as f64 / 1_000.0;
    (per_second * wave * TICK.as_secs_f64() + fraction) as u64
}

/// Visitors may delete topics or change their configs, so errors of single requests do not end the
/// demo.
pub(super) fn tolerate<T>(result: Result<T, impl std::fmt::Display>) -> Option<T> {
    result.inspect_err(|error| tracing::warn!("demo client: {error}")).ok()
}

async fn produce(
    cluster: Cluster,
    mut shop: Shop,
    event: fn(&mut Shop, i64) -> Vec<ProducerRecord>,
    per_second: f64,
) -> Result<Infallible, Error> {
    let (env, producer) = (cluster.env(), Producer::new(&cluster, ProducerConfig::default()));
    loop {
        for _ in 0..events(env, per_second) {
            for record in event(&mut shop, env.clock().wall_ms()) {
                tolerate(producer.send(record).await);
            }
        }
        env.sleep(TICK).await;
    }
}

fn consumer(cluster: &Cluster, group: &str, topics: &[&str], records_max: usize) -> Consumer {
    let config = ConsumerConfig {
        group_id: Some(Str::copy_from(group)),
        offset_reset: OffsetReset::Earliest,
        auto_commit_interval: Some(Duration::from_secs(1)),
        poll_records_max: records_max,
        may_create_topics: false,
        ..ConsumerConfig::default()
    };
    let mut consumer = Consumer::new(cluster, config);
    consumer.subscribe(&topics.iter().map(|topic| Str::copy_from(topic)).collect::<Vec<_>>());
    consumer
}

async fn consume(env: &Env, mut consumer: Consumer) -> Result<Infallible, Error> {
    loop {
        tolerate(consumer.poll(POLL_TIMEOUT).await);
        env.sleep(TICK).await;
    }
}

/// Consumes payments and produces an alert for some. The topology shows it as one application,
/// because its client id is its group id.
async fn detect_fraud(cluster: Cluster, shop: Shop) -> Result<Infallible, Error> {
    let (env, producer) = (cluster.env(), Producer::new(&cluster, ProducerConfig::default()));
    let mut payments = consumer(&cluster, "fraud-detector", &["payments"], 500);
    loop {
        for payment in tolerate(payments.poll(POLL_TIMEOUT).await).unwrap_or_default() {
            if env.random().chance(1, 15) {
                let order = String::from_utf8_lossy(&payment.key.unwrap_or_default()).into_owned();
                tolerate(producer.send(shop.fraud_alert(env.clock().wall_ms(), &order)).await);
            }
        }
        env.sleep(TICK).await;
    }
}

/// Appends to the file that the source connector follows.
async fn write_access_log(demo: &Demo, env: &Env, shop: Shop) -> Result<Infallible, Error> {
    let file = env.files().open(demo.path(ACCESS_LOG), OpenOptions::write())?;
    loop {
        let lines: String = (0..events(env, 12.0)).map(|_| shop.access_log_line()).collect();
        file.write_all_at(lines.as_bytes(), file.len()?)?;
        env.sleep(TICK).await;
    }
}
