//! Disconnects clients from an isolated broker, so that they fail over to other brokers.

use wire::ErrorCode;

use crate::request::Request;

/// The reason to close the connection instead of responding with these error codes, if any.
///
/// After NOT_LEADER_OR_FOLLOWER, a client refreshes its metadata over an existing connection. If
/// this is its only one, it keeps getting stale metadata. Disconnecting makes it try other brokers.
pub(crate) fn sends_away(
    request: &Request,
    error_codes: impl Iterator<Item = i16>,
) -> Option<&'static str> {
    if !request.broker.replicas.are_isolated() {
        return None;
    }
    let mut error_codes = error_codes.peekable();
    let is_any = error_codes.peek().is_some();
    let is_refusal = |code| code == ErrorCode::NotLeaderOrFollower.code();
    (is_any && error_codes.all(is_refusal))
        .then_some("this broker is isolated, and its partitions may have new leaders")
}
