//! Leaves `Content-MD5` out of the parts of an upload where it adds nothing: S3 verifies the SHA-256
//! of a signed request, and MD5 costs more than twice as much CPU. A bucket with Object Lock requires
//! it anyway, which a writer without further permissions learns only from a rejection.

use std::sync::Arc;

use object_store::client::{HttpError, HttpResponse};
use parking_lot::Mutex;

/// After a part has failed without the header, this many are sent with it.
const PARTS_AFTER_FAILURE: u32 = 1_000;

/// The number of parts that are still to be sent with `Content-MD5`. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct PartChecksum(Arc<Mutex<u32>>);

impl PartChecksum {
    /// Uploads a part with `send`, whose argument says whether to add `Content-MD5`.
    pub(super) async fn send<F>(&self, send: impl Fn(bool) -> F) -> Result<HttpResponse, HttpError>
    where
        F: Future<Output = Result<HttpResponse, HttpError>>,
    {
        if !self.take_one() {
            match send(false).await {
                Ok(response) if !response.status().is_client_error() => return Ok(response),
                failed => {
                    *self.0.lock() = PARTS_AFTER_FAILURE;
                    // A rejection can also close the connection. The caller retries that error.
                    failed?;
                }
            }
        }
        send(true).await
    }

    fn take_one(&self) -> bool {
        let mut left = self.0.lock();
        let has_one = *left > 0;
        *left = left.saturating_sub(1);
        has_one
    }
}

#[cfg(test)]
mod tests {
    use env::Env;
    use hyper::StatusCode;

    use super::*;
    use crate::cloud::transport::failed;

    /// Uploads a part to a server that responds with `without_md5`, or hangs up, if the header is
    /// missing. Returns whether that succeeded, and which requests had the header.
    fn upload(checksum: &PartChecksum, without_md5: Option<StatusCode>) -> (bool, Vec<bool>) {
        let requests = Mutex::new(Vec::new());
        let result = Env::sim(1).block_on(checksum.send(|with_md5| {
            requests.lock().push(with_md5);
            let status = if with_md5 { Some(StatusCode::OK) } else { without_md5 };
            std::future::ready(status.ok_or_else(|| failed("closed")).map(|status| {
                let mut response = HttpResponse::new(String::new().into());
                *response.status_mut() = status;
                response
            }))
        }));
        (result.is_ok_and(|response| response.status().is_success()), requests.into_inner())
    }

    #[test]
    fn md5_is_sent_only_after_a_rejection() {
        let checksum = PartChecksum::default();
        assert_eq!(upload(&checksum, Some(StatusCode::OK)), (true, vec![false]));
        assert_eq!(upload(&checksum, Some(StatusCode::SERVICE_UNAVAILABLE)), (false, vec![false]));
        assert_eq!(upload(&checksum, Some(StatusCode::BAD_REQUEST)), (true, vec![false, true]));
        assert_eq!(upload(&checksum, Some(StatusCode::BAD_REQUEST)), (true, vec![true]));
    }

    #[test]
    fn a_closed_connection_counts_as_a_rejection_for_a_while() {
        let checksum = PartChecksum::default();
        assert_eq!(upload(&checksum, None), (false, vec![false]));
        assert_eq!(upload(&checksum, None), (true, vec![true]));
        assert!((1..PARTS_AFTER_FAILURE).all(|_| checksum.take_one()));
        assert_eq!(upload(&checksum, Some(StatusCode::OK)), (true, vec![false]));
    }
}
