//! What clients with quotas take.

use metrics::table::quotas as table;
use requests::QuotaUse;

use super::page::Page;
use super::sources::Sources;

pub(crate) async fn write(sources: &Sources, page: &mut Page) {
    let uses = sources.parts.broker.quota_uses(sources.selection.entities_max);
    let is_time = |used: &QuotaUse| used.kind == security::quota::QuotaKind::Request;
    page.each(&table::BYTE_RATE, &uses, |used| {
        (!is_time(used)).then(|| (labels(used), used.rate.into()))
    })
    .await;
    page.each(&table::REQUEST_TIME, &uses, |used| {
        is_time(used).then(|| (labels(used), used.rate.into()))
    })
    .await;
    page.each(&table::THROTTLE_TIME, &uses, |used| {
        Some((labels(used), used.throttle_time_ms.into()))
    })
    .await;
}

fn labels(used: &QuotaUse) -> [&str; 3] {
    [used.kind.name(), &used.sharers.user, &used.sharers.client_id]
}
