//! Measures how long a disk takes for a flush, which is what `log.flush.before.ack` adds to latency.

use std::io;
use std::path::Path;
use std::time::Duration;

use config::{FlushBeforeAck, ServerConfig};
use env::{Env, File, OpenOptions};
use sorting::SharedSort as _;

use super::Findings;

const BLOCK: [u8; 4096] = [1; 4096];
const SAMPLES_MAX: usize = 25;
/// A slow disk gives fewer samples.
const TIME_MAX: Duration = Duration::from_millis(250);

/// `path` is `dir`, or its closest parent that exists.
pub(super) fn look(
    env: &Env,
    configuration: &ServerConfig,
    dir: &str,
    path: &Path,
    findings: &mut Findings,
) {
    // The other checks report a directory that cannot be written.
    let Ok(median) = measure(env, path) else { return };
    let effect = match configuration.log_manager.flush_before_ack {
        FlushBeforeAck::NoReplica => "which only log.flush.before.ack=leader would add to acks=all",
        _ => "which acks=all adds to its latency",
    };
    let ms = median.as_secs_f64() * 1_000.0;
    findings.good(format!("a flush in {dir} takes {ms:.2} ms, {effect}"));
}

/// Returns the median time to overwrite and sync one block, as the journal does.
fn measure(env: &Env, dir: &Path) -> io::Result<Duration> {
    let path = dir.join(format!(".ottla-doctor-{:016x}", env.random().u64()));
    let file = env.files().open(&path, OpenOptions::create_new())?;
    let times = sample(env, &file);
    env.files().remove_file(&path)?;
    let mut times = times?;
    times.shared_sort();
    Ok(times[times.len() / 2])
}

/// Returns at least one time.
fn sample(env: &Env, file: &File) -> io::Result<Vec<Duration>> {
    let flush = || {
        let began = env.now();
        file.write_all_at(&BLOCK, 0)?;
        file.sync_data().map(|()| env.now() - began)
    };
    // The first write allocates the block.
    flush()?;
    let deadline = env.now() + TIME_MAX;
    let mut times = vec![flush()?];
    while times.len() < SAMPLES_MAX && env.now() < deadline {
        times.push(flush()?);
    }
    Ok(times)
}
