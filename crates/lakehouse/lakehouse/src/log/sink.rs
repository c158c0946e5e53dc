//! Finds the offsets up to which Apache Iceberg's sink connector has written its table.
//!
//! A task commits its group's offsets in one transaction with a `DATA_WRITTEN` event in the control
//! topic. The coordinator adds that event's files to the table later. So the group's offsets are the
//! table's only if no such event is still waiting.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::{Admin, Str, committed_offsets};
use wire::offset_spec::LATEST;

use super::Log;
use crate::error::Error;

const DATA_WRITTEN: u64 = 1;
/// Longer than the session of a task that was killed.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(60);
const LEAVE_POLL: Duration = Duration::from_millis(300);

/// Returns the group's offsets once it has no member, so that no task can commit others.
pub(crate) async fn final_offsets(log: Log<'_>, group: &str) -> Result<Vec<i64>, Error> {
    let (env, admin) = (log.cluster.env(), Admin::new(log.cluster));
    let deadline = env.now() + LEAVE_TIMEOUT;
    loop {
        let groups = admin.list_groups(&[], &[]).await?;
        if groups
            .iter()
            .all(|it| it.group_id.as_str() != group || it.group_state.as_str() == "Empty")
        {
            break;
        }
        if env.now() >= deadline {
            return Err(Error::Retry(format!("group {group} still has members")));
        }
        env.sleep(LEAVE_POLL).await;
    }
    let (committed, starts) = (committed(log, group).await?, log.starts().await?);
    if committed.iter().all(Option::is_none) {
        return Err(Error::Stop(format!("group {group} has no offsets for the topic")));
    }
    Ok(committed.into_iter().zip(starts).map(|it| it.0.unwrap_or(it.1)).collect())
}

/// Waits for the offsets of open transactions.
async fn committed(log: Log<'_>, group: &str) -> Result<Vec<Option<i64>>, Error> {
    let (group, partitions) = (Str::copy_from(group), log.partitions());
    let found = committed_offsets(log.cluster, &group, &partitions).await?;
    Ok(partitions
        .iter()
        .map(|at| found.get(at).map(|it| it.offset).filter(|it| *it >= 0))
        .collect())
}

/// Fails if the table lacks files of the group. It has those of the events before `applied`.
pub(crate) async fn check_committed(
    control: Log<'_>,
    group: &str,
    applied: &BTreeMap<i32, i64>,
) -> Result<(), Error> {
    // The coordinator also moves on when there is nothing to commit.
    let handled = committed(control, &format!("{group}-coord")).await?;
    let (starts, ends) = (control.starts().await?, control.offsets(LATEST, false).await?);
    let mut ranges = BTreeMap::new();
    for (at, handled) in handled.into_iter().enumerate() {
        let start = applied.get(&(at as i32)).copied().max(handled).unwrap_or(0).max(starts[at]);
        if start < ends[at] {
            ranges.insert(at as i32, start..ends[at]);
        }
    }
    let mut problem = None;
    control.read(ranges, &mut |fetched| {
        for record in &fetched.records {
            match record.value.as_deref().and_then(parse_event) {
                Some((DATA_WRITTEN, sender)) if sender == group.as_bytes() => {
                    problem = Some("the sink has stopped in the middle of a commit; move it after its next commit");
                }
                Some(_) => {}
                None => problem = Some("iceberg.control.topic: it has a record of an unknown format"),
            }
        }
    })
    .await?;
    problem.map_or(Ok(()), |it| Err(Error::Retry(it.to_owned())))
}

/// Returns an event's type and group. After its Avro schema, it has a UUID, the type, a timestamp and
/// the group.
fn parse_event(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let [0xC2, 0x01, high, low, rest @ ..] = bytes else { return None };
    let mut rest = rest.get(usize::from(u16::from_be_bytes([*high, *low])) + 16..)?;
    let (kind, _, length) = (natural(&mut rest)?, natural(&mut rest)?, natural(&mut rest)?);
    Some((kind, rest.get(..usize::try_from(length).ok()?)?))
}

/// Reads an Avro number that is not negative.
fn natural(bytes: &mut &[u8]) -> Option<u64> {
    let (zigzag, length) = wire::varint::read_unsigned_long(bytes)?;
    *bytes = &bytes[length..];
    zigzag.is_multiple_of(2).then_some(zigzag / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_read_up_to_its_group() {
        let event = b"\xC2\x01\x00\x02{}0123456789abcdef\x02\x80\x80\x01\x06abc";
        assert_eq!(parse_event(event), Some((DATA_WRITTEN, &b"abc"[..])));
        assert!((0..event.len()).all(|length| parse_event(&event[..length]).is_none()));
    }
}
