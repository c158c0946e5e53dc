//! The audit log: who was denied what, and by which rule, in the words of Apache Kafka's
//! `kafka.authorizer.logger`. The logger is `requests::audit`; with the level `debug` it also has
//! what was allowed.

use security::{Asked, Decision};

use crate::context::RequestContext;

/// Whether the log has what is allowed, too.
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
