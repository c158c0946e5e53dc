//! The audit log, in the format of Apache Kafka's `kafka.authorizer.logger`. The logger
//! `requests::audit` records denials with their rule, and at level `debug` also allowed operations.

use security::{Asked, Decision};

use crate::context::RequestContext;

/// Whether allowed operations are logged too.
pub(crate) fn has_rights() -> bool {
    tracing::enabled!(tracing::Level::DEBUG)
}

pub(crate) fn log(context: &RequestContext, asked: &Asked<'_>, decision: &Decision<'_>) {
    let Asked { principal, operation, resource, .. } = asked;
    let host = asked.host.to_canonical();
    let api = context.api.map_or("", wire::ApiKey::name);
    if decision.is_allowed() {
        tracing::debug!(
            "Principal = {principal} is Allowed operation = {operation} from host = {host} on \
             resource = {resource} for request = {api} based on rule {decision}"
        );
    } else {
        tracing::info!(
            "Principal = {principal} is Denied operation = {operation} from host = {host} on \
             resource = {resource} for request = {api} based on rule {decision}"
        );
    }
}
