//! Loading a shard by replaying its log (kafka-semantics 110).

use std::sync::Arc;

use coordinator::Shard;
use env::Instant;

use super::Context;
use crate::log::LogError;
use crate::replay::{Counts, Replay};
use crate::standby::Standby;
use crate::status::Status;

/// Why a shard is not loaded.
pub(super) enum LoadError {
    /// Another broker leads the partition, or this one in another epoch.
    Moved,
    /// What is wrong, and where.
    Broken(String),
}

impl LoadError {
    fn reading(offset: i64, error: &LogError) -> Self {
        match error {
            LogError::NotLeader => Self::Moved,
            error => Self::Broken(format!("reading from offset {offset}: {error}")),
        }
    }
}

/// Replays the log into a new shard, or the rest of it into the standby's. Then it waits until all
/// of the log is committed: a new leader's high watermark may lag, and the shard would otherwise
/// serve stale state.
pub(super) async fn load<S: Shard>(
    context: &Context<S>,
    standby: Option<Arc<Standby<S>>>,
) -> Result<S, LoadError> {
    let Context { common, log, .. } = context;
    let began = common.env.now();
    let (mut replay, from_offset) = match take_over(context, standby).await {
        Some(taken) => taken,
        None => {
            let replay = Replay::new(common, &**log);
            let from_offset = replay.next_offset;
            (replay_to_end(context, replay).await?, from_offset)
        }
    };
    let committed = log.committed(log.log_end_offset()).await;
    let high_watermark =
        committed.map_err(|error| LoadError::reading(replay.next_offset, &error))?;
    replay.shard.committed(high_watermark);
    replay.shard.set_cluster(common.cluster());
    report(context, &replay.counts, from_offset, began);
    Ok(replay.shard)
}

/// Completes the standby's replay and returns it with the offset at which it resumed. Returns
/// `None` if it is unusable; a full replay may then report the cause.
async fn take_over<S: Shard>(
    context: &Context<S>,
    standby: Option<Arc<Standby<S>>>,
) -> Option<(Replay<S>, i64)> {
    let replay = standby?.take(&*context.log).await?;
    let from_offset = replay.next_offset;
    let replay = replay_to_end(context, replay).await.ok()?;
    replay.has_seen_all_below(context.log.log_end_offset()).then_some((replay, from_offset))
}

async fn replay_to_end<S: Shard>(
    context: &Context<S>,
    mut replay: Replay<S>,
) -> Result<Replay<S>, LoadError> {
    let Context { common, log, status, .. } = context;
    loop {
        let (next_offset, log_end_offset) = (replay.next_offset, log.log_end_offset());
        status.set(Status::Loading { next_offset, log_end_offset });
        if next_offset >= log_end_offset {
            return Ok(replay);
        }
        let read = log.read(next_offset, common.settings.load_buffer_bytes).await;
        let bytes = read.map_err(|error| LoadError::reading(next_offset, &error))?;
        let advanced = replay.advance(common, bytes, log.high_watermark()).await;
        replay = match advanced {
            Ok(replay) => replay,
            Err(failure) if failure.reject(&**log).await => {
                // The next replay waits at the record.
                replay = Replay::new(common, &**log);
                continue;
            }
            Err(failure) => return Err(LoadError::Broken(failure.to_string())),
        };
        if replay.next_offset <= next_offset {
            // Compaction may leave the end of a log without records.
            return Ok(replay);
        }
    }
}

/// Empty shards are logged at debug level, because a new internal topic has many of them.
fn report<S: Shard>(context: &Context<S>, counts: &Counts, from_offset: i64, began: Instant) {
    let Counts { records, skipped, bytes } = counts;
    let Context { name, leader_epoch, common, .. } = context;
    let took_ms = common.env.now().duration_since(began).as_millis() as u64;
    if *bytes == 0 {
        tracing::debug!(shard = name, leader_epoch, "loaded an empty coordinator shard");
    } else {
        tracing::info!(
            shard = name,
            leader_epoch,
            records,
            skipped,
            bytes,
            from_offset,
            took_ms,
            "loaded the coordinator shard"
        );
    }
}
