//! The pages of the running executable.

use std::io;
use std::ops::Range;

/// Unmaps code and constants. They stay in the page cache, and are mapped again when they are used.
#[allow(unsafe_code, reason = "madvise has no safe wrapper")]
pub(crate) fn release_pages() -> io::Result<()> {
    let smaps = std::fs::read_to_string("/proc/self/smaps")?;
    for range in unmodified(&smaps, (release_pages as *const ()).addr()) {
        let start = std::ptr::without_provenance_mut(range.start);
        // SAFETY: The range is a read-only mapping of the executable, which is never unmapped. It
        // has no private pages, so the next access reads the same bytes from the file.
        if unsafe { libc::madvise(start, range.len(), libc::MADV_DONTNEED) } != 0 {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(())
}

struct Mapping<'a> {
    range: Range<usize>,
    device: &'a str,
    inode: &'a str,
    equals_file: bool,
}

impl<'a> Mapping<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let mut words = line.split_whitespace();
        let (start, end) = words.next()?.split_once('-')?;
        let range = usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?;
        let (permissions, device, inode) = (words.next()?, words.nth(1)?, words.next()?);
        Some(Self { range, device, inode, equals_file: inode != "0" && !permissions.contains('w') })
    }
}

/// Returns the unmodified mappings of the file that has the address `code`, up to that address.
/// Relocated data follows the code, so it is safe even if a sandbox does not count private pages.
fn unmodified(smaps: &str, code: usize) -> Vec<Range<usize>> {
    let mut mappings = Vec::new();
    for line in smaps.lines() {
        if let Some(mapping) = Mapping::parse(line) {
            mappings.push(mapping);
        } else if let Some(("Anonymous" | "Swap", size)) = line.split_once(':')
            && let Some(mapping) = mappings.last_mut()
        {
            // A debugger's breakpoint, for example, makes a page private.
            mapping.equals_file &= size.trim() == "0 kB";
        }
    }
    let own = mappings.iter().find(|it| it.range.contains(&code)).map(|it| (it.device, it.inode));
    mappings.retain(|it| {
        it.equals_file && it.range.start <= code && Some((it.device, it.inode)) == own
    });
    mappings.into_iter().map(|it| it.range).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pages_that_the_executable_can_restore_are_released() {
        let smaps = "\
            10-20 r--p 0 fe:00 8 /another file\n\
            20-30 r--p 0 fe:00 7 /ottla\nAnonymous:  0 kB\nSwap:  0 kB\n\
            30-40 r-xp 0 fe:00 7 /ottla\nAnonymous:  4 kB\nSwap:  0 kB\n\
            40-50 r-xp 0 fe:00 7 /ottla\nAnonymous:  0 kB\nSwap:  4 kB\n\
            50-60 rw-p 0 fe:00 7 /ottla\n\
            60-70 r-xp 0 fe:00 7 /ottla\n\
            70-80 r--p 0 fe:00 7 /ottla\n\
            80-90 r-xp 0 00:00 0\n";
        assert_eq!(unmodified(smaps, 0x65), [0x20..0x30, 0x60..0x70]);
        assert!(unmodified(smaps, 0x85).is_empty());
    }

    #[test]
    fn the_process_runs_on_without_its_pages() {
        release_pages().unwrap();
        let smaps = std::fs::read_to_string("/proc/self/smaps").unwrap();
        assert!(!unmodified(&smaps, (release_pages as *const ()).addr()).is_empty());
    }
}
