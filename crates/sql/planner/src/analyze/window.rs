//! The WINDOW clause.

use sql_syntax::{Emit, Query, Window, WindowKind};

use super::Mode;
use crate::error::{Result, reject};
use crate::logical::{WindowShape, Windowing};
use crate::{WindowInfo, WindowType};

const DAY_MS: i64 = 86_400_000;
const FOREVER_MS: i64 = i64::MAX / 4;

/// The most hopping windows that one record updates.
const OVERLAP_MAX: i64 = 100_000;

pub(super) fn plan(query: &Query, window: Window, mode: Mode) -> Result<(Windowing, WindowInfo)> {
    let at = query.position;
    let (kind, length, advance_ms) = match window.kind {
        WindowKind::Tumbling { size } => (WindowType::Tumbling, size.millis(), size.millis()),
        WindowKind::Hopping { size, advance } => {
            (WindowType::Hopping, size.millis(), advance.millis())
        }
        WindowKind::Session { gap } => (WindowType::Session, gap.millis(), gap.millis()),
    };
    if length == 0 {
        reject!(at at, "The size or gap of a window must be larger than zero.");
    }
    if advance_ms == 0 || advance_ms > length {
        reject!(at at, "Window advancement interval should be more than zero and not more than the window size.");
    }
    if length / advance_ms > OVERLAP_MAX {
        reject!(at at, "The size of a hopping window can be at most {OVERLAP_MAX} times its advance.");
    }
    let is_final = query.emit == Some(Emit::Final);
    let retention = window.retention.map(|retention| retention.millis());
    let default_grace = match (mode, retention) {
        _ if is_final => 0,
        // Its input is finite, so no record has to be dropped for being late.
        (Mode::AdHoc, None) => FOREVER_MS,
        _ => (retention.unwrap_or(DAY_MS).min(DAY_MS) - length).max(0),
    };
    let grace_ms = window.grace.map_or(default_grace, |grace| grace.millis());
    let open_ms = length.saturating_add(grace_ms);
    let retention_ms = retention.unwrap_or(open_ms);
    if retention_ms < open_ms {
        reject!(
            at at,
            "The retention period of the window must be no smaller than its size plus the grace \
             period. Got size=[{length}], grace=[{grace_ms}], retention=[{retention_ms}]"
        );
    }
    let idle_ms = window.idle.map(|idle| idle.millis());
    if idle_ms == Some(0) {
        reject!(at at, "IDLE TIMEOUT must be larger than zero.");
    }
    let (shape, size_ms) = match kind {
        WindowType::Session => (WindowShape::Session { gap_ms: length }, None),
        _ => (WindowShape::Time { size_ms: length, advance_ms }, Some(length)),
    };
    Ok((
        Windowing { shape, grace_ms, retention_ms, idle_ms, is_final },
        WindowInfo { kind, size_ms },
    ))
}
