//! AllocateProducerIds (kafka-semantics 26).

use wire::stored::metadata::{MetadataRecord, ProducerIdsRecord};

use super::error::{Error, Reason, Result};
use super::{Controller, Decision};

/// The number of producer ids that a broker gets at once.
pub const PRODUCER_ID_BLOCK_LEN: i32 = 1_000;

/// The epochs that the quorum skips in a recovery (`quorum::verification`).
const RECOVERY_EPOCH_GAP: i32 = 1_000;

/// Producer ids that one broker may assign; no other broker ever gets them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerIdBlock {
    pub first_id: i64,
    pub len: i32,
}

impl Controller {
    /// Allocates a block of producer ids to a broker.
    ///
    /// # Errors
    /// `StaleBrokerEpoch`, and `UnknownServerError` if no ids are left.
    pub fn allocate_producer_ids(
        &self,
        broker_id: i32,
        broker_epoch: i64,
    ) -> Result<Decision<ProducerIdBlock>> {
        self.check_broker_epoch(broker_id, broker_epoch)?;
        // A recovery of the quorum skips epochs, and may have lost allocations. A second producer
        // with the same id would have its records dropped as duplicates, so it skips ids, too.
        let recoveries = i64::from(self.image.provenance.last_contained_epoch / RECOVERY_EPOCH_GAP);
        let first_id = self.image.next_producer_id.unwrap_or(0).max(recoveries << 32);
        let Some(next_producer_id) = first_id.checked_add(PRODUCER_ID_BLOCK_LEN.into()) else {
            return Err(Error::new(
                Reason::UnknownServerError,
                "Exhausted all producerIds as the next block's end producerId has exceeded the \
                 int64 type limit",
            ));
        };
        let record = MetadataRecord::ProducerIds(ProducerIdsRecord {
            broker_id,
            broker_epoch,
            next_producer_id,
            ..ProducerIdsRecord::default()
        });
        let block = ProducerIdBlock { first_id, len: PRODUCER_ID_BLOCK_LEN };
        Ok(Decision::of(vec![record], block))
    }
}
