//! Why an account gets no more memory.

use std::fmt;
use std::sync::Arc;

use crate::{SETTING, Service};

/// An account gets no more memory. The message names the cause and the way out.
///
/// It names the service that holds most of the pool, and not the account, whose name the reader may
/// have no permission to see.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exhausted(pub(crate) Refusal);

/// The limit that an account has met.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The pool has too little left for this account.
    Pool,
    /// The account has reached its [cap](crate::Account::capped).
    Cap,
    /// The account was [stopped](crate::Account::stop). It never gets memory again. Or its job is
    /// held.
    Guard,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// `needed` is what the account would hold in all.
    Full {
        needed: usize,
        limit: usize,
        largest: Service,
        largest_bytes: usize,
    },
    TooLarge {
        needed: usize,
        limit: usize,
    },
    Cap {
        limit: usize,
        setting: &'static str,
    },
    Guard {
        allocated: usize,
        memory: usize,
    },
    /// The whole message.
    Held(Arc<str>),
}

impl Exhausted {
    /// Returns the error of an account that had `allocated` bytes when the process came near its
    /// limit of `memory` bytes.
    #[must_use]
    pub fn by_guard(allocated: usize, memory: usize) -> Self {
        Self(Refusal::Guard { allocated, memory })
    }

    #[must_use]
    pub fn cause(&self) -> Cause {
        match self.0 {
            Refusal::Full { .. } | Refusal::TooLarge { .. } => Cause::Pool,
            Refusal::Cap { .. } => Cause::Cap,
            Refusal::Guard { .. } | Refusal::Held(_) => Cause::Guard,
        }
    }

    /// Returns whether the same request can succeed once other accounts have released memory.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        matches!(self.0, Refusal::Full { .. })
    }
}

impl fmt::Display for Exhausted {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Refusal::Full { needed, limit, largest, largest_bytes } => write!(
                formatter,
                "out of memory: the memory pool of {} has no room for {}, and {largest} holds {} \
                 of it; try again later, or raise {SETTING}",
                Size(limit),
                Size(needed),
                Size(largest_bytes)
            ),
            Refusal::TooLarge { needed, limit } => write!(
                formatter,
                "out of memory: {} are needed, and one query, job or request gets at most four \
                 fifths of the memory pool of {}; raise {SETTING}",
                Size(needed),
                Size(limit)
            ),
            Refusal::Cap { limit, setting } => write!(
                formatter,
                "out of memory: more than {limit} bytes are needed, which is the limit of {setting}"
            ),
            Refusal::Guard { allocated, memory } => write!(
                formatter,
                "out of memory: the memory guard stopped it at {}, because the process was near \
                 its limit of {}",
                Size(allocated),
                Size(memory)
            ),
            Refusal::Held(ref text) => formatter.write_str(text),
        }
    }
}

impl std::error::Error for Exhausted {}

/// Displays a number of bytes in a unit that leaves it two to five digits.
#[derive(Clone, Copy, Debug)]
pub struct Size(pub usize);

impl fmt::Display for Size {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let units = [(30, "GiB"), (20, "MiB"), (10, "KiB")];
        match units.into_iter().find(|(shift, _)| self.0 >> shift >= 10) {
            Some((shift, unit)) => write!(formatter, "{} {unit}", self.0 >> shift),
            None => write!(formatter, "{} bytes", self.0),
        }
    }
}
