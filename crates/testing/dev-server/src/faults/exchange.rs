//! Passes a changed request to the broker, and changes its response.

use std::sync::Arc;

use broker::BrokerHandler;
use net::{Call, Connection, Handler, Outcome, Reply};
use wire::{
    ApiKey, ApiRequest, Bytes, Encode, Frame, Message, Reader, RequestHeader, ResponseHeader,
    request_frame, response_frame,
};

/// A message could not be read or written again. This closes the connection.
#[derive(Debug, thiserror::Error)]
enum CodecError {
    #[error(transparent)]
    Decode(#[from] wire::DecodeError),
    #[error(transparent)]
    Encode(#[from] wire::EncodeError),
    #[error(transparent)]
    Read(#[from] std::io::Error),
}

fn close(error: impl Into<CodecError>) -> Reply {
    Reply::close(format!("cannot inject a fault: {}", error.into()))
}

/// One request on its way to the broker.
pub(super) struct Exchange {
    pub(super) handler: Arc<BrokerHandler>,
    pub(super) connection: Arc<Connection>,
    pub(super) api: ApiKey,
    pub(super) header: RequestHeader,
    /// The request as it was received.
    pub(super) frame: Bytes,
}

impl Exchange {
    /// Lets the broker serve the request as it was received.
    pub(super) fn pass(self) -> Call {
        self.handler.call(&self.connection, self.frame)
    }

    /// Responds without the broker.
    pub(super) fn respond(&self, response: &impl Encode) -> Reply {
        let RequestHeader { request_api_version: version, correlation_id, .. } = self.header;
        response_frame(self.api, version, correlation_id, response).map_or_else(close, Reply::frame)
    }

    /// Lets the broker serve `request` instead.
    pub(super) fn forward(&self, request: &impl Encode) -> Call {
        let RequestHeader { request_api_version: version, correlation_id, .. } = self.header;
        let client_id = self.header.client_id.clone();
        let frame = request_frame(self.api, version, correlation_id, client_id, request);
        match frame.map_err(CodecError::from).and_then(|frame| without_length(&frame)) {
            Ok(frame) => self.handler.call(&self.connection, frame),
            Err(error) => close(error).into(),
        }
    }

    /// Lets the broker serve `request` instead, and adds errors to its response.
    pub(super) fn amend<R: ApiRequest>(
        self,
        request: &R,
        add_errors: impl FnOnce(&mut R::Response) + Send + 'static,
    ) -> Call {
        let call = self.forward(request);
        let amend = move |reply: Reply| match &reply.outcome {
            Outcome::Frame(frame) => self.decode(frame).map_or_else(close, |mut response| {
                add_errors(&mut response);
                self.respond(&response).then_mute(reply.mute)
            }),
            // This is how Kafka tells a producer with acks=0 of an error.
            Outcome::Nothing => Reply::close("an injected error with acks=0"),
            Outcome::Last(..) | Outcome::Close(_) => reply,
        };
        match call {
            Call::Ready(reply) => amend(reply).into(),
            call => Call::exclusive(async move { amend(reply_of(call).await) }),
        }
    }

    fn decode<M: Message>(&self, frame: &Frame) -> Result<M, CodecError> {
        let version = self.header.request_api_version;
        let mut reader = Reader::new(without_length(frame)?);
        ResponseHeader::decode(&mut reader, self.api.response_header_version(version))?;
        Ok(M::decode(&mut reader, version)?)
    }
}

pub(super) async fn reply_of(call: Call) -> Reply {
    match call {
        Call::Ready(reply) => reply,
        Call::Pending(reply) | Call::Exclusive(reply) | Call::Unordered(reply) => reply.await,
    }
}

fn without_length(frame: &Frame) -> Result<Bytes, CodecError> {
    Ok(frame.flatten()?.slice(size_of::<i32>()..))
}
