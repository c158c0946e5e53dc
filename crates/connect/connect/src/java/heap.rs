//! Chooses the size of the JVM's heap.

const MIB: u64 = 1 << 20;
const HEAP_MIN: u64 = 128 * MIB;
/// A large host's memory is meant for the page cache.
const HEAP_MAX: u64 = 8 << 30;
/// Apache Kafka's default, which a connector may rely on.
const HEAP_OF_KAFKA: u64 = 2 << 30;
/// This process keeps half of its memory for its buffers, up to this much.
const OWN_MAX: u64 = 1 << 30;

/// The heap of a JVM that shares `memory` bytes with this process. It leaves this process its share,
/// unless an earlier JVM has run out of memory with that.
fn size(memory: u64, has_run_out: bool) -> u64 {
    let left = memory - (memory / 2).min(OWN_MAX);
    // The JVM needs the last quarter for classes, code and threads.
    let heap = (left / 4 * 3).min(memory / 2).clamp(HEAP_MIN, HEAP_MAX);
    if has_run_out { heap.max((memory / 4 * 3).min(HEAP_OF_KAFKA)) } else { heap }
}

/// Unlike `-Xmx`, this only sets a default. The JVM raises it to a larger `-Xms`, which may be in a file
/// of options or in `JAVA_TOOL_OPTIONS`, and would otherwise refuse to start. It finds the container's
/// limit by itself.
pub(super) fn option(memory: u64, has_run_out: bool) -> String {
    let memory = memory.max(HEAP_MIN);
    let percentage = size(memory, has_run_out) as f64 * 100.0 / memory as f64;
    format!("-XX:MaxRAMPercentage={percentage:.3}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_heap_leaves_room_for_the_node_until_it_is_too_small() {
        for (memory, first, later) in [
            (256, 128, 192),
            (1_024, 384, 768),
            (2_048, 768, 1_536),
            (3_072, 1_536, 2_048),
            (4_096, 2_048, 2_048),
            (262_144, 8_192, 8_192),
        ] {
            assert_eq!([false, true].map(|it| size(memory * MIB, it) / MIB), [first, later]);
        }
        assert_eq!(option(1 << 30, false), "-XX:MaxRAMPercentage=37.500");
    }
}
