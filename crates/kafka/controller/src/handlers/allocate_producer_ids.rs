//! AllocateProducerIds: a block of producer ids for a broker.

use requests::error_map;
use wire::messages::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};

use crate::handle::Handle;

impl Handle {
    /// Gives a broker a block of producer ids (kafka-semantics 26).
    pub async fn allocate_producer_ids(
        &self,
        request: AllocateProducerIdsRequest,
    ) -> AllocateProducerIdsResponse {
        let AllocateProducerIdsRequest { broker_id, broker_epoch, .. } = request;
        let allocated = self
            .ask(None, move |ctx| ctx.machine.allocate_producer_ids(broker_id, broker_epoch))
            .await;
        match allocated {
            Ok(block) => AllocateProducerIdsResponse {
                producer_id_start: block.first_id,
                producer_id_len: block.len,
                ..AllocateProducerIdsResponse::default()
            },
            Err(error) => AllocateProducerIdsResponse {
                error_code: error_map::code(error.reason).code(),
                ..AllocateProducerIdsResponse::default()
            },
        }
    }
}
