//! Runs producers and consumers, each on its own thread, and prints their figures.

use std::thread::{self, ScopedJoinHandle};
use std::time::{Duration, Instant};

use crate::batches::Batches;
use crate::consumer::Consumer;
use crate::options::Options;
use crate::producer::{Plan, Producer};
use crate::{Result, topic};

/// Produces, while consumers read the new records. A `rate` of 0 requests per second is full speed.
pub(crate) fn produce(options: &Options) -> Result<()> {
    let (leaders, batches) = (topic::leaders(options)?, Batches::new(options)?);
    let (rate, count): (u32, usize) = (options.get("rate")?, leaders.len());
    let plan = Plan {
        requests: options.get::<usize>("requests")? / count.max(1),
        batches_per_request: options.get("batches_per_request")?,
        interval: Duration::from_secs(count as u64).checked_div(rate),
    };
    let (mut producers, mut consumers, mut records) = (Vec::new(), Vec::new(), 0);
    for (index, leader) in leaders.iter().enumerate() {
        let producer = Producer::open(leader, &batches)?;
        let planned = producer.planned_records(plan);
        records += planned.iter().sum::<i64>();
        producers.push(producer);
        for _ in 0..options.get::<u32>("consumers")? {
            let mut consumer = Consumer::open(leader)?;
            let starts = consumer.high_watermarks()?;
            let ends: Vec<i64> = starts.iter().zip(&planned).map(|(at, more)| at + more).collect();
            consumers.push((index, consumer, starts, ends));
        }
    }
    let began = begin()?;
    let (produced, arrived) = thread::scope(|scope| {
        let consuming = consumers
            .iter_mut()
            .map(|(_, consumer, starts, ends)| scope.spawn(|| consumer.run(starts.clone(), ends)));
        let consuming: Vec<_> = consuming.collect();
        let producing = producers.iter_mut().map(|producer| scope.spawn(|| producer.run(plan)));
        (join(producing.collect()), join(consuming))
    });
    let (took, produced) = (began.elapsed(), produced?);
    let mut end_to_end = Vec::new();
    for ((index, ..), arrivals) in consumers.iter().zip(arrived?) {
        let pairs = arrivals.iter().flatten().zip(produced[*index].sent.iter().flatten());
        end_to_end.extend(pairs.map(|(arrival, sent)| arrival.duration_since(*sent)));
    }
    let acknowledged = produced.into_iter().flat_map(|produced| produced.latencies).collect();
    end(records, took, &(percentiles("ack", acknowledged) + &percentiles("read", end_to_end)))
}

/// Each consumer reads the whole topic.
pub(crate) fn consume(options: &Options) -> Result<()> {
    let (leaders, mut consumers) = (topic::leaders(options)?, Vec::new());
    for leader in &leaders {
        for _ in 0..options.get::<u32>("consumers")? {
            let mut consumer = Consumer::open(leader)?;
            consumers.push((consumer.high_watermarks()?, consumer));
        }
    }
    let records = consumers.iter().flat_map(|(ends, _)| ends).sum();
    let began = begin()?;
    thread::scope(|scope| {
        let consuming = consumers
            .iter_mut()
            .map(|(ends, consumer)| scope.spawn(|| consumer.run(vec![0; ends.len()], ends)));
        join(consuming.collect())
    })?;
    end(records, began.elapsed(), "")
}

fn join<T>(threads: Vec<ScopedJoinHandle<'_, Result<T>>>) -> Result<Vec<T>> {
    threads.into_iter().map(|thread| thread.join().map_err(|_| "a thread panicked")?).collect()
}

fn begin() -> Result<Instant> {
    println!("begin");
    std::io::stdin().read_line(&mut String::new())?;
    Ok(Instant::now())
}

/// Keeps the connections open until the caller has read the broker's CPU time.
fn end(records: i64, took: Duration, more: &str) -> Result<()> {
    println!("end records={records} seconds={}{more}", took.as_secs_f64());
    std::io::stdin().read_line(&mut String::new())?;
    Ok(())
}

/// In milliseconds.
fn percentiles(name: &str, mut latencies: Vec<Duration>) -> String {
    latencies.sort_unstable();
    let figures =
        [("p50", 500), ("p99", 990), ("p999", 999)].into_iter().filter_map(|(at, per)| {
            let latency = latencies.get(latencies.len() * per / 1000)?;
            Some(format!(" {name}_{at}={}", latency.as_secs_f64() * 1e3))
        });
    figures.collect()
}
