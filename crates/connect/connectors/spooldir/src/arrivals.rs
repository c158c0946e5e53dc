//! Decides when a file in the input directory is complete: no process writes to it, and its size
//! and time have stood still. The less is known of its writer, the longer they must.

use std::collections::BTreeMap;
use std::time::Duration;

use connector::Warnings;
use env::{Env, Instant, Metadata};

use crate::config::Config;
use crate::writers::{Writers, open_for_writing};

/// A script may open the file again for each line.
const QUIET_AFTER_CLOSE: Duration = Duration::from_secs(2);
/// The writer began before the task, and may be another user.
const QUIET_UNOBSERVED: Duration = Duration::from_secs(10);
/// An NFS client may keep a file's size and time in its cache for this long.
const QUIET_ON_NETWORK: Duration = Duration::from_secs(60);
/// After this long, the status names a file that its writer keeps open.
const STALL_WARNING_AFTER: Duration = Duration::from_secs(60);
const STALLED: &str = "open-file";

/// How the types of file systems begin that other hosts write to.
const NETWORK_FILE_SYSTEMS: &[&str] =
    &["nfs", "cifs", "smb", "fuse", "9p", "virtiofs", "ceph", "lustre", "gpfs", "afs"];
/// How browsers, editors, and FTP and Hadoop clients end the name of an incomplete file.
const TEMPORARY_SUFFIXES: &[&str] = &[
    ".tmp",
    ".temp",
    ".part",
    ".partial",
    ".filepart",
    ".crdownload",
    ".download",
    ".uploading",
    ".inprogress",
    "._copying_",
    ".swp",
    "~",
];

/// What was last done to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only Linux reports these"))]
pub(crate) enum Activity {
    Created,
    Written,
    Closed,
    Renamed,
}

/// A file that was not complete at the last look.
struct Waiting {
    metadata: Metadata,
    unchanged_since: Instant,
}

pub(crate) struct Arrivals {
    env: Env,
    writers: Writers,
    waiting: BTreeMap<String, Waiting>,
    pub(crate) warnings: Warnings,
}

/// Whether a name is that of an incomplete or hidden file. A pattern may ask for such names.
pub(crate) fn is_temporary(name: &str, pattern: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let pattern = pattern.to_ascii_lowercase();
    let is_unwanted = |suffix: &&str| name.ends_with(suffix) && !names_suffix(&pattern, suffix);
    let wants_hidden = pattern.trim_start_matches('^').starts_with("\\.");
    name.starts_with('.') && !wants_hidden
        || name.starts_with("~$")
        || TEMPORARY_SUFFIXES.iter().any(is_unwanted)
}

/// Whether a pattern has the suffix as `.*\.part` or `.*\.(csv|part)` do, and `part-.*` does not.
fn names_suffix(pattern: &str, suffix: &str) -> bool {
    let word = suffix.trim_start_matches('.');
    pattern.match_indices(word).any(|(at, _)| {
        let begins = word == suffix || pattern[..at].ends_with(['.', '(', '|', ':', ']']);
        let rest = &pattern[at + word.len()..];
        begins && (rest.is_empty() || rest.starts_with([')', '|', '$', '?']))
    })
}

pub(crate) fn is_same(left: &Metadata, right: &Metadata) -> bool {
    left.len == right.len
        && left.modified_ms == right.modified_ms
        && left.created_ns == right.created_ns
}

impl Arrivals {
    pub(crate) fn new(env: &Env, config: &Config) -> Self {
        let mut writers = Writers::new(env);
        writers.update(&config.input);
        let warnings = Warnings::default();
        Arrivals { env: env.clone(), writers, waiting: BTreeMap::new(), warnings }
    }

    /// Returns those of the unread files that are complete.
    pub(crate) fn complete(
        &mut self,
        config: &Config,
        files: Vec<(String, Metadata)>,
    ) -> Vec<(String, Metadata)> {
        self.writers.update(&config.input);
        let mut before = std::mem::take(&mut self.waiting);
        let now = self.env.now();
        let is_network = !files.is_empty() && self.is_network(config);
        // Looking through all processes is slow, so it is done once, and only if necessary.
        let mut open = None;
        let mut complete = Vec::new();
        let mut stalled = None;
        for (name, metadata) in files {
            let known = before.remove(&name).filter(|it| is_same(&it.metadata, &metadata));
            let unchanged_since = known.map_or(now, |it| it.unchanged_since);
            let unchanged = now.saturating_duration_since(unchanged_since);
            let activity = self.writers.last_activity(&name);
            let is_quiet = self.is_quiet(config, &metadata, activity, unchanged, is_network);
            let is_open = match activity {
                Some(Activity::Written) => true,
                // A new hard link is never closed, but is not empty either.
                Some(Activity::Created) if metadata.len == 0 => true,
                _ if !is_quiet => false,
                _ => open
                    .get_or_insert_with(|| open_for_writing(&self.env, &config.input))
                    .contains(&name),
            };
            if is_quiet && !is_open {
                complete.push((name, metadata));
                continue;
            }
            if is_open && unchanged >= STALL_WARNING_AFTER {
                stalled.get_or_insert_with(|| name.clone());
            }
            self.waiting.insert(name, Waiting { metadata, unchanged_since });
        }
        match stalled {
            Some(name) => {
                let text = format!("{name} is not read until its writer closes it");
                self.warnings.set(STALLED, &text);
            }
            None => self.warnings.clear(STALLED),
        }
        complete
    }

    fn is_network(&self, config: &Config) -> bool {
        let kind = self.env.files().file_system_type(&config.input).unwrap_or_default();
        NETWORK_FILE_SYSTEMS.iter().any(|it| kind.starts_with(it))
    }

    /// `unchanged` is for how long the task has seen the file as it is.
    fn is_quiet(
        &self,
        config: &Config,
        file: &Metadata,
        activity: Option<Activity>,
        unchanged: Duration,
        is_network: bool,
    ) -> bool {
        let age_ms = self.env.clock().wall_ms().saturating_sub(file.modified_ms);
        let age = Duration::from_millis(age_ms.try_into().unwrap_or(0));
        let needed = match (config.minimum_age, activity) {
            (Some(given), _) => given,
            (None, Some(Activity::Renamed)) => Duration::ZERO,
            (None, Some(Activity::Closed)) => QUIET_AFTER_CLOSE,
            // The file's time is that of the server's clock.
            (None, _) if is_network => return unchanged >= QUIET_ON_NETWORK,
            (None, _) => QUIET_UNOBSERVED,
        };
        age.max(unchanged) >= needed
    }
}
