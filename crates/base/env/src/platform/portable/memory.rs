//! The memory of the machine.

pub(crate) fn total() -> Option<u64> {
    let mut system = sysinfo::System::new().ok()?;
    system.refresh_memory();
    Some(system.total_memory()).filter(|bytes| *bytes > 0)
}

/// Reports all memory as free, since this platform cannot evict anything from the page cache.
pub(crate) fn free() -> Option<u64> {
    Some(u64::MAX)
}

pub(crate) fn oom_kills() -> Option<(String, u64)> {
    None
}
