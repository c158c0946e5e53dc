//! The pages of the running executable.

/// Leaves them to the operating system.
pub(crate) fn release_pages() -> std::io::Result<()> {
    Ok(())
}
