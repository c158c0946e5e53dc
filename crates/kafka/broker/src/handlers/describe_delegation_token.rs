//! DescribeDelegationToken (kafka-semantics 195).

use requests::delegation_tokens;
use wire::messages::{DescribeDelegationTokenRequest, DescribeDelegationTokenResponse};

use crate::request::Request;

pub(crate) async fn handle(
    request: Request,
    message: DescribeDelegationTokenRequest,
) -> DescribeDelegationTokenResponse {
    let secrets = request.broker.logins.token_secrets();
    let tokens = &request.image.delegation_tokens;
    delegation_tokens::describe(&request, tokens, secrets, &message)
}
