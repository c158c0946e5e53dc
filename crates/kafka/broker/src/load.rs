//! The report from which the balancer learns the load of each replica.
//!
//! - `produce`: the latency histogram of [`crate::traffic`].
//! - `replicas.N`: `TOPIC_ID PARTITION SIZE BYTES_IN BYTES_OUT`, separated by commas. The size is that
//!   of the local log. The bytes are those of clients since the replica was opened.

use net::Stage;
use wire::ApiKey;

use crate::authorization::VisibleName;
use crate::state::Broker;
use crate::{Entries, traffic};

/// Keeps a value below the protocol's limit of 32,767 bytes.
const REPLICAS_PER_ENTRY: usize = 256;

pub(crate) fn report(broker: &Broker, visible: VisibleName<'_>) -> Entries {
    let mut entries =
        vec![("produce".to_owned(), traffic::histogram(broker, ApiKey::Produce, Stage::Total))];
    let mut replicas = broker.replicas.online();
    replicas.retain(|replica| visible(replica.topic()).is_some());
    for (number, chunk) in replicas.chunks(REPLICAS_PER_ENTRY).enumerate() {
        let rows = chunk.iter().map(|replica| {
            let (id, index, size) =
                (replica.topic_id(), replica.index(), replica.place_and_size().1);
            let counts = replica.traffic_counts();
            format!("{id} {index} {size} {} {}", counts.bytes_in, counts.bytes_out)
        });
        entries.push((format!("replicas.{number}"), Vec::from_iter(rows).join(",")));
    }
    entries
}
