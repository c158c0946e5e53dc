//! Tells what the trash would not keep if topics or records were deleted.

use std::collections::BTreeSet;

use wire::{ErrorCode, Str};

use super::Admin;
use crate::{CallFuture, Error};

/// The most topics that a warning names.
const NAMED_MAX: usize = 5;
const BOUNDS: &str = "1,000 topics and 20,000 partitions";

/// What a deletion of topics by one request would make final.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeletionForecast {
    /// An administrator has turned the trash off.
    pub is_trash_off: bool,
    /// A broker runs Apache Kafka, or an Ottla without a trash.
    pub lacks_trash: bool,
    /// The topics that exceed the bounds of the trash, or of one request.
    pub too_many: BTreeSet<Str>,
    /// The other topics for which some broker lacks the disk space.
    pub too_large: BTreeSet<Str>,
    /// The remaining topics that some broker would keep only for an hour.
    pub short_lived: BTreeSet<Str>,
    /// How many topics would be evicted from the trash.
    pub displaced_count: usize,
    /// Those of them that the client may describe.
    pub displaced: Vec<Str>,
}

impl Admin {
    /// Asks the brokers what deleting these topics would make final.
    ///
    /// # Errors
    /// No broker responds.
    pub fn forecast_deletion<'a>(&'a self, names: &'a [Str]) -> CallFuture<'a, DeletionForecast> {
        Box::pin(async move {
            let responses = self.trash_of_brokers(names.to_vec()).await?;
            let mut forecast = DeletionForecast::default();
            if responses.iter().any(|it| it.retention_ms == 0) {
                return Ok(DeletionForecast { is_trash_off: true, ..forecast });
            }
            if responses.iter().any(|it| it.retention_ms < 0) {
                return Ok(DeletionForecast { lacks_trash: true, ..forecast });
            }
            for response in responses {
                forecast.too_many.extend(response.too_many);
                forecast.too_large.extend(response.too_large);
                forecast.short_lived.extend(response.short_lived);
                // The brokers agree, unless one has older metadata or an older release.
                let displaced_count = usize::try_from(response.displaced_count).unwrap_or(0);
                if displaced_count > forecast.displaced_count {
                    forecast.displaced_count = displaced_count;
                    forecast.displaced = response.displaced;
                }
            }
            forecast.too_large.retain(|name| !forecast.too_many.contains(name));
            forecast.short_lived.retain(|name| {
                !forecast.too_many.contains(name) && !forecast.too_large.contains(name)
            });
            Ok(forecast)
        })
    }
}

impl DeletionForecast {
    /// Checks that the deletion of the topics could be undone, unless the trash is turned off.
    ///
    /// # Errors
    /// POLICY_VIOLATION with the reasons.
    pub fn check(&self) -> Result<(), Error> {
        let obstacles = self.obstacles();
        if obstacles.is_empty() {
            return Ok(());
        }
        Err(not_kept(&format!("{}. Nothing was deleted", obstacles.join("; "))))
    }

    /// As [`Self::check`], for some of the topics' records. The number of topics is no limit for those.
    pub(super) fn check_records(mut self) -> Result<(), Error> {
        self.too_many.clear();
        self.check()
    }

    fn obstacles(&self) -> Vec<String> {
        let mut obstacles = Vec::new();
        if self.lacks_trash {
            obstacles.push(
                "the deletion would be final: there is no trash while a broker runs Apache Kafka"
                    .to_owned(),
            );
        }
        if !self.too_many.is_empty() {
            obstacles.push(format!(
                "the deletion of {} would be final: the trash holds at most {BOUNDS}, takes 4 MiB of \
                 metadata from one request, and keeps no coordinator's topic",
                abridged(&mut self.too_many.iter(), self.too_many.len())
            ));
        }
        if !self.too_large.is_empty() {
            obstacles.push(format!(
                "the trash has no room for {}: a broker's disk is almost full, or its trash is \
                 limited by trash.max.disk.percent",
                abridged(&mut self.too_large.iter(), self.too_large.len())
            ));
        }
        obstacles
    }

    /// One sentence for each kind of loss, in lower case and without a period.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = self.obstacles();
        if self.is_trash_off {
            warnings.push("the trash is off, so a deletion is final".to_owned());
        }
        if !self.short_lived.is_empty() {
            warnings.push(format!(
                "the trash may keep {} for only an hour: a broker's disk is over 80% full",
                abridged(&mut self.short_lived.iter(), self.short_lived.len())
            ));
        }
        if self.displaced_count > 0 {
            warnings.push(format!(
                "this evicts {} from the trash, which holds at most {BOUNDS}",
                abridged(&mut self.displaced.iter(), self.displaced_count)
            ));
        }
        warnings
    }
}

/// The error for a deletion that could not be undone.
pub(super) fn not_kept(reason: &str) -> Error {
    let text = format!("{reason}. To delete for good, use --erase.");
    Error::refused(ErrorCode::PolicyViolation.code(), Some(&text))
}

/// `count` includes the topics that have no name here.
fn abridged(names: &mut dyn Iterator<Item = &Str>, count: usize) -> String {
    let named: Vec<&str> = names.take(NAMED_MAX).map(Str::as_str).collect();
    match count.saturating_sub(named.len()) {
        0 => named.join(", "),
        1 if named.is_empty() => "1 topic".to_owned(),
        all if named.is_empty() => format!("{all} topics"),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
