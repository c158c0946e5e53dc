//! Finds out how much memory this process may use.

use std::sync::LazyLock;

/// The assumed memory in bytes if the system does not report it.
const UNKNOWN: u64 = 1 << 30;

/// With this much memory or more, budgets have their full size. Together they are about half of it.
const AMPLE: u64 = 2 << 30;
/// Budgets shrink no further than for this much memory.
const SCARCE: u64 = 128 << 20;

/// Returns the machine's memory, or the limit of this process's control group (version 2 or 1).
pub(crate) fn os() -> u64 {
    static BYTES: LazyLock<u64> =
        LazyLock::new(|| crate::platform::memory::total().unwrap_or(UNKNOWN));
    *BYTES
}

pub(crate) fn budget(full_bytes: usize, memory: u64) -> usize {
    (full_bytes as u128 * u128::from(memory.clamp(SCARCE, AMPLE)) / u128::from(AMPLE)) as usize
}

#[cfg(test)]
mod tests {
    use super::{budget, os};

    #[test]
    fn budgets_shrink_in_proportion() {
        assert_eq!([u64::MAX, 2 << 30, 512 << 20, 0].map(|it| budget(256, it)), [256, 256, 64, 16]);
    }

    #[test]
    fn memory_is_told() {
        assert!(os() > 1 << 20);
        assert_eq!(crate::platform::memory::total(), Some(os()));
    }
}
