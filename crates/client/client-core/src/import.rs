//! Ottla's import extension: appends batches with their offsets.

use wire::ErrorCode;
use wire::extension::Extension as _;
use wire::extensions::{ImportRequest, ImportResponse};
use wire::messages::ProduceRequest;

use crate::{CallFuture, Cluster, Error, check};

impl Cluster {
    /// Sends an import to a partition's leader, and returns the log end offset.
    ///
    /// # Errors
    /// The broker rejects it; with UNSUPPORTED_VERSION if it has no such extension.
    pub fn import<'a>(&'a self, leader: i32, request: &'a ImportRequest) -> CallFuture<'a, i64> {
        Box::pin(async move {
            let unknown_tagged_fields = request.to_tags()?;
            let carrier = ProduceRequest { acks: -1, unknown_tagged_fields, ..Default::default() };
            let response = self.broker(leader).await?.call(&carrier).await?;
            let Some(response) = ImportResponse::from_tags(&response.unknown_tagged_fields) else {
                let text = format!("broker {leader} is Apache Kafka, or an older version of Ottla");
                return Err(Error::refused(ErrorCode::UnsupportedVersion.code(), Some(&text)));
            };
            let response = response?;
            check(response.error_code, response.error_message.as_deref())?;
            Ok(response.log_end_offset)
        })
    }
}
