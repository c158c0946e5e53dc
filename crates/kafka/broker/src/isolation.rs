//! What an isolated broker does with clients that need others.

use wire::ErrorCode;

use crate::request::Request;

/// Why the connection has to be closed in place of an answer with these error codes, if it has to.
///
/// Told that this broker does not lead, a client asks for the leader on the connections that it has. A
/// client with no other one asks here, and would hear the old answer again and again. Without the
/// connection it asks other brokers.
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
