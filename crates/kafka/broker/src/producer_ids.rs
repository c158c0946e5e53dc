//! Producer ids, in blocks from the controller (kafka-semantics 26).

use std::ops::Range;

use requests::{RequestContext, ToController};
use tokio::sync::Mutex;
use wire::messages::AllocateProducerIdsRequest;
use wire::{ErrorCode, Response};

/// The ids this broker may hand out.
#[derive(Debug, Default)]
pub(crate) struct ProducerIds {
    block: Mutex<Range<i64>>,
}

impl ProducerIds {
    /// Returns an unused producer ID, fetching the next block when the current one is exhausted.
    ///
    /// # Errors
    /// `COORDINATOR_LOAD_IN_PROGRESS` if no block can be allocated, so that the client retries.
    pub(crate) async fn next(
        &self,
        controller: &dyn ToController,
        broker_id: i32,
        broker_epoch: i64,
    ) -> Result<i64, ErrorCode> {
        let mut block = self.block.lock().await;
        if let Some(id) = block.next() {
            return Ok(id);
        }
        let request = AllocateProducerIdsRequest { broker_id, broker_epoch, ..Default::default() };
        let answer = controller.send(request.into(), RequestContext::of_this_node(0)).await;
        let Ok(Response::AllocateProducerIds(response)) = answer else {
            return Err(ErrorCode::CoordinatorLoadInProgress);
        };
        if response.error_code != ErrorCode::None.code() {
            tracing::warn!(
                error = ErrorCode::from_code(response.error_code).map(ErrorCode::name),
                "cannot allocate producer IDs from the controller"
            );
            return Err(ErrorCode::CoordinatorLoadInProgress);
        }
        let end = response.producer_id_start + i64::from(response.producer_id_len);
        *block = response.producer_id_start..end;
        block.next().ok_or(ErrorCode::CoordinatorLoadInProgress)
    }
}
