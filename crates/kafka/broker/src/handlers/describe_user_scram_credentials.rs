//! DescribeUserScramCredentials: the mechanisms that users can authenticate with.

use std::collections::BTreeMap;

use metadata::ScramImage;
use wire::messages::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    describe_user_scram_credentials_response::{
        CredentialInfo, DescribeUserScramCredentialsResult,
    },
};
use wire::{ErrorCode, Str};

use crate::request::Request;

/// Describes the requested users, or all users if the request names none.
pub(crate) async fn handle(
    request: Request,
    message: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let image = &request.image.scram;
    let mut users: BTreeMap<Str, usize> = BTreeMap::new();
    match message.users.filter(|users| !users.is_empty()) {
        Some(named) => named.into_iter().for_each(|user| *users.entry(user.name).or_default() += 1),
        None => users.extend(image.credentials.keys().map(|(_, user)| (user.clone(), 1))),
    }
    let results = users.into_iter().map(|(user, count)| describe(image, user, count));
    DescribeUserScramCredentialsResponse {
        results: results.collect(),
        ..DescribeUserScramCredentialsResponse::default()
    }
}

fn describe(image: &ScramImage, user: Str, count: usize) -> DescribeUserScramCredentialsResult {
    let failed = |error: ErrorCode, text: &str| DescribeUserScramCredentialsResult {
        error_code: error.code(),
        error_message: Some(Str::from(format!("{text}: {user}"))),
        user: user.clone(),
        ..DescribeUserScramCredentialsResult::default()
    };
    if count > 1 {
        let text = "Cannot describe SCRAM credentials for the same user twice in a single request";
        return failed(ErrorCode::DuplicateResource, text);
    }
    let credential_infos: Vec<CredentialInfo> = image
        .credentials_of(&user)
        .map(|(mechanism, credential)| CredentialInfo {
            mechanism,
            iterations: credential.iterations,
            ..CredentialInfo::default()
        })
        .collect();
    if credential_infos.is_empty() {
        let text = "Attempt to describe a user credential that does not exist";
        return failed(ErrorCode::ResourceNotFound, text);
    }
    DescribeUserScramCredentialsResult {
        user,
        credential_infos,
        ..DescribeUserScramCredentialsResult::default()
    }
}
