//! SaslHandshake and SaslAuthenticate, when no authentication is expected.

use requests::sasl_apis;
use wire::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};

use crate::request::Request;

pub(crate) async fn handshake(_: Request, _: SaslHandshakeRequest) -> SaslHandshakeResponse {
    sasl_apis::refuse_handshake()
}

pub(crate) async fn authenticate(
    _: Request,
    _: SaslAuthenticateRequest,
) -> SaslAuthenticateResponse {
    sasl_apis::refuse_authenticate()
}
