//! Keeps a registry from reusing the IDs of schemas that a failover has left behind.
//!
//! Producers cache such IDs, and copied records can have them. Consumers would decode those records with
//! whichever schema got the ID next.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::schemas::{self, Records};
use crate::Error;
use crate::supervisor::Context;

/// Other registries ignore a `NOOP` record.
pub(super) const KEY: &str = r#"{"keytype":"NOOP","magic":0,"ottla":"reserved-ids"}"#;
/// The source is assumed to have registered at most this many schemas that were not copied.
const COUNT: i32 = 1_000;
/// A reservation applies to all contexts, so one imported ID above this must not use up theirs.
const ID_MAX: i32 = i32::MAX / 2;

/// A reservation, or the ID of a schema.
#[derive(Serialize, Deserialize)]
struct Used {
    id: i32,
    /// When the failover that made the reservation began.
    failover_ms: Option<i64>,
}

/// Returns the value to write under [`KEY`]: none in a promotion, or if an earlier attempt has written it.
pub(super) async fn due(context: &Context, topic: &str) -> Result<Option<Bytes>, Error> {
    let switch = context.store.with(&context.name, |state| {
        state.topics.get(topic).and_then(|it| it.switch.as_ref()).or(state.switch.as_ref()).cloned()
    });
    let Some(switch) = switch.filter(|it| !it.is_planned) else { return Ok(None) };
    let (records, _) = schemas::read(&context.local, topic, 0).await?;
    let in_source = context.link.used_schema_ids.get(topic).copied().unwrap_or(0);
    Ok(reservation(&records, in_source, switch.began_ms))
}

/// Returns the highest ID that is assigned or reserved.
pub(crate) fn highest(records: &Records) -> i32 {
    used(records).map(|it| it.id).filter(|id| *id <= ID_MAX).fold(0, i32::max)
}

fn used(records: &Records) -> impl Iterator<Item = Used> {
    records.iter().filter_map(|(_, value)| serde_json::from_slice(value.as_ref()?).ok())
}

fn reservation(records: &Records, in_source: i32, began_ms: i64) -> Option<Bytes> {
    let failover_ms = Some(began_ms);
    if used(records).any(|it| it.failover_ms == failover_ms) {
        return None;
    }
    let id = highest(records).max(in_source).saturating_add(COUNT);
    serde_json::to_vec(&Used { id, failover_ms }).ok().map(Bytes::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_failover_reserves_ids_once() {
        let after = |values: &[&'static str], began_ms| {
            let records = values.iter().map(|it| (Bytes::new(), Some(Bytes::from(*it))));
            reservation(&records.collect(), 0, began_ms)
        };
        let first = r#"{"id":1007,"failover_ms":5}"#;
        let values = [r#"{"id":7}"#, r#"{"id":2147483647}"#, r#"{"mode":"IMPORT"}"#, "text"];
        assert_eq!(after(&values, 5).unwrap(), first);
        assert_eq!(after(&[first, r#"{"id":1008}"#], 5), None);
        assert_eq!(after(&[first], 6).unwrap(), r#"{"id":2007,"failover_ms":6}"#);
    }
}
