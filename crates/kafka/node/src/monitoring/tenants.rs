//! What tenants use.

use broker::TenantUse;
use metrics::table::tenants as table;

use super::page::Page;
use super::sources::Sources;

pub(crate) async fn write(sources: &Sources, page: &mut Page) {
    let uses = sources.parts.broker.tenant_uses(sources.selection.entities_max);
    page.each(&table::CONNECTIONS, &uses, |it| Some((labels(it), it.connections.into()))).await;
    page.each(&table::STORAGE, &uses, |it| Some((labels(it), it.storage_bytes.into()))).await;
    page.each(&table::TOPICS, &uses, |it| Some((labels(it), it.topics.into()))).await;
    page.each(&table::PARTITIONS, &uses, |it| Some((labels(it), it.partitions.into()))).await;
    let limits: Vec<(&str, &str, u64)> = uses.iter().flat_map(limits).collect();
    page.each(&table::LIMIT, &limits, |&(tenant, setting, limit)| {
        Some(([tenant, setting], limit.into()))
    })
    .await;
}

fn labels(used: &TenantUse) -> [&str; 1] {
    [&used.tenant.name]
}

fn limits(used: &TenantUse) -> impl Iterator<Item = (&str, &str, u64)> {
    let (name, limits) = (&*used.tenant.name, &used.tenant.limits);
    let all = [
        ("producer_byte_rate", limits.producer_byte_rate),
        ("consumer_byte_rate", limits.consumer_byte_rate),
        ("max.connections", limits.connections),
        ("max.storage.bytes", limits.storage_bytes),
        ("max.topics", limits.topics),
        ("max.partitions", limits.partitions),
    ];
    all.into_iter().filter_map(move |(setting, limit)| Some((name, setting, limit?)))
}
