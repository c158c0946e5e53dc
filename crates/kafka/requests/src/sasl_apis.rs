//! Rejects SASL requests from a client that is already authenticated or need not be.

use wire::messages::{SaslAuthenticateResponse, SaslHandshakeResponse};
use wire::{ErrorCode, ErrorResponse, Str};

pub fn refuse_handshake() -> SaslHandshakeResponse {
    SaslHandshakeResponse {
        error_code: ErrorCode::IllegalSaslState.code(),
        ..SaslHandshakeResponse::default()
    }
}

pub fn refuse_authenticate() -> SaslAuthenticateResponse {
    let text = "SaslAuthenticate request received after successful authentication";
    SaslAuthenticateResponse {
        error_message: Some(Str::from_static(text)),
        ..SaslAuthenticateResponse::of_error(ErrorCode::IllegalSaslState)
    }
}
