//! The requests and responses of the relay topic, for registries whose nodes can carry them directly.
//!
//! The follower has authorized a request, and the leader's node admits only other nodes. A message is
//! a line of JSON, followed by the HTTP body.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use web::client::{ClientRequest, Unreachable};
use web::{Answering, Handler, HeaderMap, Method, Request, Response, Route};

use super::BODY_BYTES_MAX;
use super::forward::outcome_of;
use crate::registry::Registry;
use crate::relay::{Outcome, RelayedRequest};
use crate::stored::to_string;

fn encode(head: &impl Serialize, body: &[u8]) -> Bytes {
    [to_string(head).as_bytes(), b"\n", body].concat().into()
}

fn decode<T: DeserializeOwned>(message: &Bytes) -> Option<(T, Bytes)> {
    let end = message.iter().position(|byte| *byte == b'\n')?;
    Some((serde_json::from_slice(&message[..end]).ok()?, message.slice(end + 1..)))
}

/// Sends a request to the leader of a group. Returns `None` if the response is invalid.
pub(super) async fn send(
    route: &Route,
    group_id: &str,
    request: RelayedRequest,
    body: &[u8],
) -> Result<Option<(Outcome, Bytes)>, Unreachable> {
    let (target, body) = ("/".to_owned(), encode(&(group_id, request), body));
    let request = ClientRequest { method: Method::POST, target, headers: HeaderMap::new(), body };
    Ok(decode(&route.exchange(request).await?.body))
}

/// Executes the writes that other nodes forward. It checks no permissions, so no listener may serve it.
pub struct ForwardedWrites(pub Registry);

impl Handler for ForwardedWrites {
    fn answer(&self, request: Request) -> Answering {
        let registry = self.0.clone();
        Box::pin(async move {
            let message = request.body.read(BODY_BYTES_MAX).await.unwrap_or_default();
            let Some(((group_id, request), body)) = decode::<(String, RelayedRequest)>(&message)
            else {
                return Response::error(400, "invalid forwarded request");
            };
            let (outcome, body) = match registry.in_group(&group_id) {
                Some(registry) => Box::pin(outcome_of(&registry, request, body)).await,
                None => (Outcome::NotLeader, Bytes::new()),
            };
            Response::new(200, "application/octet-stream", encode(&outcome, &body))
        })
    }
}
