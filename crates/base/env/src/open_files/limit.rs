//! The limit of open files, which includes sockets.

use std::sync::atomic::{AtomicBool, Ordering};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::platform::process::OPEN_FILES_MAX;

static IS_SERVER: AtomicBool = AtomicBool::new(false);

/// Whether the process has [raised](raise) its limit, as servers do. An application that uses the
/// client library has not, and its descriptors are not ours to divide.
pub(super) fn is_server() -> bool {
    IS_SERVER.load(Ordering::Relaxed)
}

/// Returns the limit in effect. It is not cached, since `prlimit` changes it from outside.
pub(crate) fn current() -> usize {
    let limit = getrlimit(Resource::Nofile).current;
    limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)
}

/// Raises the soft limit as far as the system allows, and returns the limit in effect; `u64::MAX`
/// means unlimited.
pub(crate) fn raise() -> u64 {
    IS_SERVER.store(true, Ordering::Relaxed);
    if let Some(limit) = raised(getrlimit(Resource::Nofile), OPEN_FILES_MAX) {
        // If the system refuses, the process continues with its present limit.
        _ = setrlimit(Resource::Nofile, limit);
    }
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Returns `None` if the soft limit is already at or above the hard limit or the cap.
fn raised(Rlimit { current, maximum }: Rlimit, cap: Option<u64>) -> Option<Rlimit> {
    let wanted = maximum.into_iter().chain(cap).min();
    (current? < wanted.unwrap_or(u64::MAX)).then_some(Rlimit { current: wanted, maximum })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_cap_bounds_the_limit_but_never_lowers_it() {
        let raised = |current, maximum, cap| {
            super::raised(super::Rlimit { current: Some(current), maximum }, cap)?.current
        };
        assert_eq!(raised(256, None, Some(10_240)), Some(10_240));
        assert_eq!(raised(256, Some(4_096), Some(10_240)), Some(4_096));
        assert_eq!(raised(65_536, None, Some(10_240)), None);
        assert_eq!(raised(1_024, Some(524_288), None), Some(524_288));
    }

    #[test]
    fn the_limit_is_as_high_as_it_may_be() {
        let raised = super::raise();
        assert!(raised > 0);
        assert_eq!(super::raise(), raised);
    }
}
