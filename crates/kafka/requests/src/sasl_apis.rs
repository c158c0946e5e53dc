//! SaslHandshake and SaslAuthenticate from a client that does not have to log in, or has done so.

use wire::messages::{SaslAuthenticateResponse, SaslHandshakeResponse};
use wire::{ErrorCode, ErrorResponse, Str};

/// Refuses a handshake.
pub fn refuse_handshake() -> SaslHandshakeResponse {
    SaslHandshakeResponse {
        error_code: ErrorCode::IllegalSaslState.code(),
        ..SaslHandshakeResponse::default()
    }
}

/// Refuses a message of a mechanism.
pub fn refuse_authenticate() -> SaslAuthenticateResponse {
    let text = "SaslAuthenticate request received after successful authentication";
    SaslAuthenticateResponse {
        error_message: Some(Str::from_static(text)),
        ..SaslAuthenticateResponse::of_error(ErrorCode::IllegalSaslState)
    }
}
