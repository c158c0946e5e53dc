//! Turns the failures of a bucket into the errors of a connector. None is a record's fault.

use connector::Error;
use object_storage::cloud::{Bucket, Failure, Location, Service};

/// Says what a failure to write `key` means, and whether to retry.
pub(crate) fn explain(store: &Bucket, key: &str, failure: &Failure) -> Error {
    let Location { bucket, service, .. } = store.location();
    let text = store.diagnose(failure).unwrap_or_else(|| match (service, failure.code.as_str()) {
        (Service::S3(_), "AccessDenied") => format!(
            "access denied when writing {key}: the user needs s3:PutObject on {bucket}, and with a \
             canned ACL s3:PutObjectAcl ({})",
            failure.message
        ),
        _ => format!("writing {key}: {failure}"),
    });
    if failure.is_transient() { Error::Retry(text) } else { Error::Failed(text) }
}
