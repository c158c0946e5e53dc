//! A queue with a producer and workers. When the run stops, the workers empty it, and its topic and
//! its dead letter topic are read.

mod audit;
mod worker;

use std::time::Duration;

use client_core::queue::{DEAD_LETTER_ENABLE, header};
use client_core::{
    Admin, ConfigChange, Error, Header, NewTopic, Producer, ProducerConfig, ProducerRecord,
    TOPIC_RESOURCE,
};
use env::watch;
use wire::{ErrorCode, Str};

use super::Client;
use crate::history::Event;
use crate::queues::QueuePlan;

const GROUP: Str = Str::from_static("q");
const TOPIC: Str = Str::from_static("q");
const DEAD_LETTER_TOPIC: Str = Str::from_static("dlq.q");
const DEAD_LETTER_PARTITIONS: i32 = 2;
const GROUP_RESOURCE: i8 = 32;
const KEYS: u64 = 12;
/// The maximum time for finishing all records.
const DRAIN_MAX: Duration = Duration::from_secs(80);

pub(super) async fn run(client: Client, plan: QueuePlan) {
    while let Err(error) = create(&client, &plan).await {
        client.add(Event::Note(format!("creating the queue: {error}")));
        client.env.sleep(Duration::from_millis(300)).await;
    }
    let (stop, stopped) = watch::channel(false);
    let spawn = |nth| {
        let cluster = super::cluster(&client.plan, &client.env, &format!("worker{nth}"));
        let own = Client { cluster, random: client.random.fork(), ..client.clone() };
        client.env.spawn("worker", Box::pin(worker::run(own, nth, stopped.clone())))
    };
    let workers: Vec<_> = (0..plan.workers).map(spawn).collect();
    Box::pin(produce(&client, &plan)).await;
    if plan.holds_dead_letters_back {
        Box::pin(allow_dead_letters(&client)).await;
    }
    if Box::pin(drain(&client, &plan)).await {
        Box::pin(audit::read_all(&client, &plan)).await;
    }
    stop.send_replace(true);
    for worker in workers {
        // The panic hook reports panics.
        let _ = worker.await;
    }
}

async fn create(client: &Client, plan: &QueuePlan) -> Result<(), Error> {
    let admin = Admin::new(&client.cluster);
    let topic = |name, partitions, (setting, value): (&'static str, &'static str)| NewTopic {
        name,
        partitions: Some(partitions),
        configs: vec![
            (setting.into(), value.into()),
            ("internal.segment.bytes".into(), "5000".into()),
        ],
        ..NewTopic::default()
    };
    let time = if plan.has_append_time { "LogAppendTime" } else { "CreateTime" };
    let topics = vec![
        topic(TOPIC, plan.partitions, ("message.timestamp.type", time)),
        topic(
            DEAD_LETTER_TOPIC,
            DEAD_LETTER_PARTITIONS,
            (DEAD_LETTER_ENABLE, if plan.holds_dead_letters_back { "false" } else { "true" }),
        ),
    ];
    for (_, created) in admin.create_topics(topics).await? {
        match created {
            Ok(_) | Err(Error::Refused { code: ErrorCode::TopicAlreadyExists, .. }) => {}
            Err(error) => return Err(error),
        }
    }
    let target = if plan.has_dead_letters { DEAD_LETTER_TOPIC } else { Str::new() };
    let settings = [
        ("share.auto.offset.reset", "earliest".to_owned()),
        ("errors.deadletterqueue.topic.name", target.to_string()),
        ("errors.deadletterqueue.copy.record.enable", "true".to_owned()),
        ("queue.topics", TOPIC.to_string()),
        ("queue.headers.enable", "true".to_owned()),
        ("queue.order", if plan.has_key_order { "key" } else { "none" }.to_owned()),
        ("queue.priority", plan.priority.to_owned()),
        ("queue.delivery.limit", plan.delivery_limit.to_string()),
        ("queue.backoff.ms", plan.backoff_ms.to_string()),
        ("queue.backoff.max.ms", plan.backoff_max_ms().to_string()),
        ("queue.window.records", plan.small_window.unwrap_or(10_000).to_string()),
        ("queue.delay.ms", plan.delay_ms.to_string()),
        ("queue.ttl.ms", plan.ttl_ms.unwrap_or(-1).to_string()),
    ];
    let changes = settings.map(|(name, value)| (name.into(), ConfigChange::Set(value.into())));
    admin.alter_configs(GROUP_RESOURCE, &GROUP, changes.to_vec()).await
}

async fn allow_dead_letters(client: &Client) {
    let admin = Admin::new(&client.cluster);
    let change = || vec![(DEAD_LETTER_ENABLE.into(), ConfigChange::Set("true".into()))];
    while let Err(error) = admin.alter_configs(TOPIC_RESOURCE, &DEAD_LETTER_TOPIC, change()).await {
        client.add(Event::Note(format!("allowing dead letters: {error}")));
        client.env.sleep(Duration::from_millis(300)).await;
    }
}

/// Sends records until the run stops. The audit finds out which of them were stored.
async fn produce(client: &Client, plan: &QueuePlan) {
    let config =
        ProducerConfig { delivery_timeout: Duration::from_secs(8), ..ProducerConfig::default() };
    let mut number = 0;
    while !client.stopped() {
        let producer = Producer::new(&client.cluster, config.clone());
        let mut is_healthy = true;
        while is_healthy && !client.stopped() {
            let mut deliveries = Vec::new();
            for _ in 0..=client.random.below(6) {
                number += 1;
                deliveries.extend(producer.send(record(client, plan, number)).await.ok());
            }
            is_healthy = !deliveries.is_empty();
            for delivery in deliveries {
                is_healthy &= delivery.settled().await.is_ok();
            }
            if is_healthy {
                client.add(Event::Progress("queued"));
            }
            client.pause(800).await;
        }
    }
}

fn record(client: &Client, plan: &QueuePlan, number: u64) -> ProducerRecord {
    let random = &client.random;
    let now_ms = client.env.clock().wall_ms();
    let mut headers = Vec::new();
    let mut add = |name: &'static str, value: i64| {
        headers.push(Header { key: name.into(), value: Some(value.to_string().into()) });
    };
    let is_timer = plan.small_window.is_some() && random.chance(1, 2);
    match random.below(16) {
        _ if is_timer => add(header::DELAY_MS, random.below(15_000) as i64),
        0 => add(header::DELAY_MS, random.below(4_000) as i64),
        1 => add(header::DELIVER_AT, now_ms + random.below(4_000) as i64),
        2 => add(header::TTL_MS, random.below(3_000) as i64),
        3 => add(header::EXPIRES_AT, now_ms + random.below(3_000) as i64),
        _ => {}
    }
    add(header::PRIORITY, random.below(3) as i64);
    let key = random.below(KEYS);
    ProducerRecord {
        topic: TOPIC,
        partition: Some(key as i32 % plan.partitions),
        // With key order, only records without a key go into the timer index.
        key: (key > 0 && !(is_timer && plan.has_key_order)).then(|| key.to_string().into()),
        value: Some(number.to_string().into()),
        headers,
        timestamp: None,
    }
}

/// Returns whether all records were finished in time.
async fn drain(client: &Client, plan: &QueuePlan) -> bool {
    let (admin, end) = (Admin::new(&client.cluster), client.history.now() + DRAIN_MAX);
    loop {
        client.env.sleep(Duration::from_secs(1)).await;
        let stats = admin.queue_stats(&GROUP, &[TOPIC]).await;
        let empty = stats.iter().flat_map(|all| all.values()).filter(|it| it.depth == 0).count();
        if empty == plan.partitions as usize {
            return true;
        }
        if client.history.now() > end {
            client.wrong("a queue is emptied after the faults", format!("{stats:?}"));
            return false;
        }
    }
}
