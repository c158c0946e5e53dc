//! Joins orders with their payments, and writes the revenue of each category every five minutes.
//!
//! ```text
//! cargo run --release -p ottla-streams --example revenue -- BOOTSTRAP ORDERS PAYMENTS OUTPUT STATE_DIR
//! ```
//!
//! Both inputs have the order id as their key, and equal partition counts. An order is
//! `{"category": "books"}`, and a payment `{"cents": 1250}`.

use std::process::ExitCode;
use std::time::Duration;

use ottla_streams::serdes::{JsonSerde, StringSerde};
use ottla_streams::{
    BoxError, Consumed, Grouped, JoinWindows, KafkaStreams, Materialized, Produced, StreamJoined,
    StreamsBuilder, StreamsConfig, Suppressed, TimeWindows, Topology,
};
use serde::{Deserialize, Serialize};

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Clone, Serialize, Deserialize)]
struct Order {
    category: String,
}

#[derive(Clone, Serialize, Deserialize)]
struct Payment {
    cents: i64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Revenue {
    window_start: i64,
    window_end: i64,
    cents: i64,
}

fn topology(orders: &str, payments: &str, output: &str) -> Result<Topology, BoxError> {
    let builder = StreamsBuilder::new();
    let orders = builder.stream(orders, Consumed::with(StringSerde, JsonSerde));
    let payments = builder.stream(payments, Consumed::with(StringSerde, JsonSerde));
    orders
        .join(
            &payments,
            |order: &Order, payment: &Payment| (order.category.clone(), payment.cents),
            JoinWindows::of_time_difference(60 * MINUTE).grace(MINUTE),
            StreamJoined::with(StringSerde, JsonSerde, JsonSerde).with_store_name("paid"),
        )
        .map(|_, paid| paid.unzip())
        .group_by_key(Grouped::default().with_name("by-category"))
        .windowed_by(TimeWindows::of_size(5 * MINUTE).grace(MINUTE))
        .aggregate(
            || 0,
            |_, cents, sum: i64| sum + cents,
            Materialized::default().with_name("revenue"),
        )
        .suppress(Suppressed::until_window_closes())
        .map_values(|at, cents| Revenue {
            window_start: at.window.start,
            window_end: at.window.end,
            cents,
        })
        .to_stream()
        .select_key(|at, _| Some(at?.key.clone()))
        .to(output, Produced::with(StringSerde, JsonSerde));
    Ok(builder.build()?)
}

async fn run() -> Result<(), BoxError> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [bootstrap, orders, payments, output, state_dir] = &arguments[..] else {
        return Err("usage: revenue BOOTSTRAP ORDERS PAYMENTS OUTPUT STATE_DIR".into());
    };
    let mut config = StreamsConfig::new(&format!("revenue-{output}"), bootstrap);
    config.set("processing.guarantee", "exactly_once_v2")?.set("state.dir", state_dir)?;

    let streams = KafkaStreams::new(topology(orders, payments, output)?, config)?;
    streams.start()?;
    tokio::select! {
        failed = streams.stopped() => failed?,
        _ = tokio::signal::ctrl_c() => {}
    }
    Ok(streams.close().await?)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let Err(error) = run().await else { return ExitCode::SUCCESS };
    eprintln!("error: {error}");
    ExitCode::FAILURE
}
