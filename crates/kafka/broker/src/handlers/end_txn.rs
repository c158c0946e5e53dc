//! EndTxn: commits or aborts a transaction (kafka-semantics 145 to 147).

use requests::Reply;
use txn::{EndTxn, ProducerIdAndEpoch, TransactionVersion};
use wire::ErrorCode;
use wire::messages::{EndTxnRequest, EndTxnResponse};

use crate::error_map;
use crate::request::Request;
use crate::transactions::{rejections, stalled_offsets};

/// The first version whose clients understand PRODUCER_FENCED (kafka-apis 44).
const PRODUCER_FENCED_FROM: i16 = 2;
/// The first version in which every commit or abort bumps the producer epoch.
const EPOCH_BUMP_FROM: i16 = 5;

pub(crate) async fn handle(request: Request, message: EndTxnRequest) -> Reply<EndTxnResponse> {
    stalled_offsets::transaction_ends(&request, message.committed);
    let producer_id = message.producer_id;
    let (code, producer) = match end(&request, message).await {
        Ok(Ok(producer)) => (ErrorCode::None, producer),
        Ok(Err(txn::Error::ProducerFenced)) if request.version < PRODUCER_FENCED_FROM => {
            (ErrorCode::InvalidProducerEpoch, ProducerIdAndEpoch::NONE)
        }
        // An error code would make a client that is still there retry on the same connection.
        Ok(Err(error @ txn::Error::SupersededConnection)) => {
            rejections::log(&request, &format!("an EndTxn of producer {producer_id}"), &error);
            return Reply::Close(
                "an EndTxn arrived after its producer had moved to a newer connection",
            );
        }
        Ok(Err(error)) => (error_map::txn(&error), ProducerIdAndEpoch::NONE),
        Err(code) => (code, ProducerIdAndEpoch::NONE),
    };
    Reply::Send(EndTxnResponse {
        error_code: code.code(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        ..EndTxnResponse::default()
    })
}

/// Returns the coordinator's decision. Tries first without a new producer ID, which is needed only
/// once in 32,766 epochs.
async fn end(
    request: &Request,
    message: EndTxnRequest,
) -> Result<Result<ProducerIdAndEpoch, txn::Error>, ErrorCode> {
    let broker = &request.broker;
    if message.committed {
        broker.holds.commits_allowed(&broker.env).await;
    }
    let _deciding = message.committed.then(|| broker.holds.deciding.enter());
    let client_version = if request.version >= EPOCH_BUMP_FROM {
        TransactionVersion::V2
    } else {
        TransactionVersion::V0
    };
    let mut ask = EndTxn {
        transactional_id: message.transactional_id,
        producer: ProducerIdAndEpoch { id: message.producer_id, epoch: message.producer_epoch },
        commits: message.committed,
        client_version,
        connection: request.connection.id(),
        new_producer_id: None,
    };
    loop {
        let answer = broker.transactions.call(&ask.transactional_id, ask.clone()).await;
        match answer.map_err(error_map::coordination)? {
            Err(txn::Error::ProducerIdNeeded) if ask.new_producer_id.is_none() => {
                ask.new_producer_id = Some(broker.next_producer_id().await?);
            }
            decision => return Ok(decision),
        }
    }
}
