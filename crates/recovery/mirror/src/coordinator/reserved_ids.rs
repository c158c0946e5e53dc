//! Gives the registry a new range of IDs at a failover; see [`schema_ids`].
//!
//! A promotion does so too, because the source's registry keeps accepting schemas.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use system_topics::schema_ids::{self, MARGIN};

use super::schemas::{self, Records};
use crate::Error;
use crate::supervisor::Context;

/// A reservation, or the ID of a schema.
#[derive(Serialize, Deserialize)]
struct Used {
    id: i32,
    /// When the failover or promotion that made the reservation began.
    failover_ms: Option<i64>,
}

/// Returns the value of the reservation, unless an earlier attempt has written it.
pub(super) async fn due(context: &Context, topic: &str) -> Result<Option<Bytes>, Error> {
    let switch = context.store.with(&context.name, |state| {
        state.topics.get(topic).and_then(|it| it.switch.as_ref()).or(state.switch.as_ref()).cloned()
    });
    let Some(switch) = switch else { return Ok(None) };
    let (records, _) = schemas::read(&context.local, topic, 0).await?;
    let in_source = context.link.used_schema_ids.get(topic).copied().unwrap_or(0);
    Ok(reservation(&records, in_source, switch.began_ms))
}

/// Returns the highest ID that is assigned or reserved.
pub(crate) fn highest(records: &Records) -> i32 {
    schema_ids::highest(used(records).map(|it| it.id))
}

fn used(records: &Records) -> impl Iterator<Item = Used> {
    records.iter().filter_map(|(_, value)| serde_json::from_slice(value.as_ref()?).ok())
}

fn reservation(records: &Records, in_source: i32, began_ms: i64) -> Option<Bytes> {
    let failover_ms = Some(began_ms);
    if used(records).any(|it| it.failover_ms == failover_ms) {
        return None;
    }
    let id = schema_ids::range_start(began_ms).max(in_source.saturating_add(MARGIN));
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
        let first = r#"{"id":222163200,"failover_ms":1800000000000}"#;
        let values = [r#"{"id":7}"#, r#"{"id":2147483647}"#, r#"{"mode":"IMPORT"}"#, "text"];
        assert_eq!(after(&values, 1_800_000_000_000).unwrap(), first);
        assert_eq!(after(&[first, r#"{"id":1008}"#], 1_800_000_000_000), None);
        assert_eq!(
            after(&[first], 1_800_000_060_000).unwrap(),
            r#"{"id":222163260,"failover_ms":1800000060000}"#
        );
    }
}
