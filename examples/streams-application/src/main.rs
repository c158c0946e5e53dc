//! Keeps the number and the value of each customer's orders, exactly once.

use ottla_streams::serdes::{JsonSerde, StringSerde};
use ottla_streams::{
    BoxError, Consumed, Grouped, KafkaStreams, Materialized, Produced, StreamsBuilder,
    StreamsConfig, Topology,
};
use serde::{Deserialize, Serialize};
use tokio::signal::unix::{SignalKind, signal};

#[derive(Clone, Serialize, Deserialize)]
struct Order {
    customer: String,
    cents: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Total {
    orders: u64,
    cents: u64,
}

fn topology() -> Result<Topology, BoxError> {
    let builder = StreamsBuilder::new();
    // With explicit names, the internal topics stay the same when the topology changes.
    builder
        .stream::<String, Order>("orders", Consumed::with(StringSerde, JsonSerde))
        .group_by(
            |_key, order| Some(order?.customer.clone()),
            Grouped::with(StringSerde, JsonSerde).with_name("by-customer"),
        )
        .aggregate(
            Total::default,
            |_customer, order, total| Total {
                orders: total.orders + 1,
                cents: total.cents + u64::from(order.cents),
            },
            Materialized::with(StringSerde, JsonSerde).with_name("totals"),
        )
        .to_stream()
        .to("totals", Produced::with(StringSerde, JsonSerde));
    Ok(builder.build()?)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), BoxError> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [bootstrap_servers, state_dir] = &arguments[..] else {
        return Err("usage: customer-totals BOOTSTRAP_SERVERS STATE_DIR".into());
    };
    let mut config = StreamsConfig::new("customer-totals", bootstrap_servers);
    config.set("processing.guarantee", "exactly_once_v2")?.set("state.dir", state_dir)?;

    let mut terminate = signal(SignalKind::terminate())?;
    let streams = KafkaStreams::new(topology()?, config)?;
    streams.start()?;
    tokio::select! {
        biased;
        result = streams.stopped() => result?,
        _ = tokio::signal::ctrl_c() => {}
        _ = terminate.recv() => {}
    }
    Ok(streams.close().await?)
}

#[cfg(test)]
mod tests {
    use ottla_streams::{Headers, Record, TopologyTestDriver};

    use super::*;

    #[test]
    fn orders_add_up_by_customer() -> Result<(), BoxError> {
        let mut driver = TopologyTestDriver::new(&topology()?)?;
        for (customer, cents) in [("ann", 250), ("bob", 99), ("ann", 100)] {
            let value = Some(Order { customer: customer.to_owned(), cents });
            let record = Record { key: None, value, timestamp: 0, headers: Headers::default() };
            driver.pipe("orders", &StringSerde, &JsonSerde, record)?;
        }
        let last = driver.read("totals", &StringSerde, &JsonSerde)?.pop().ok_or("no output")?;
        assert_eq!(last.key.as_deref(), Some("ann"));
        assert_eq!(last.value, Some(Total { orders: 2, cents: 350 }));
        Ok(())
    }
}
