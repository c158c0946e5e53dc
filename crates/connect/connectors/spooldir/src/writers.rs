//! What Linux tells about the processes that write to a directory.
//!
//! inotify reports the writers of all users and containers, but only from the task's start.
//! `/proc` also has earlier ones, but only those of this user. Neither sees another host.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::Path;

use env::Env;
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::fs::{AtFlags, Dir, Mode, OFlags};

use crate::arrivals::Activity;

/// Further files count as unobserved.
const NAMES_MAX: usize = 100_000;

pub(crate) struct Writers {
    /// `None` in a simulation, or if the user has no inotify instance left.
    events: Option<OwnedFd>,
    last: BTreeMap<String, Activity>,
}

impl Writers {
    pub(crate) fn new(env: &Env) -> Self {
        let flags = CreateFlags::NONBLOCK | CreateFlags::CLOEXEC;
        let events = if env.is_sim() { None } else { inotify::init(flags).ok() };
        Writers { events, last: BTreeMap::new() }
    }

    /// Takes the events since the last call.
    pub(crate) fn update(&mut self, directory: &Path) {
        let Some(events) = &self.events else { return };
        let wanted = WatchFlags::CREATE
            | WatchFlags::MODIFY
            | WatchFlags::CLOSE_WRITE
            | WatchFlags::MOVE
            | WatchFlags::DELETE;
        // This changes nothing unless the directory is new.
        if inotify::add_watch(events, directory, wanted).is_err() {
            self.last.clear();
        }
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut reader = inotify::Reader::new(events, &mut buffer);
        while let Ok(event) = reader.next() {
            let Some(name) = event.file_name() else {
                // The queue has overflowed, or the directory is gone.
                self.last.clear();
                continue;
            };
            let name = name.to_string_lossy().into_owned();
            self.last.remove(&name);
            let activity = match event.events() {
                it if it.contains(ReadFlags::CREATE) => Activity::Created,
                it if it.contains(ReadFlags::MODIFY) => Activity::Written,
                it if it.contains(ReadFlags::CLOSE_WRITE) => Activity::Closed,
                it if it.contains(ReadFlags::MOVED_TO) => Activity::Renamed,
                _ => continue,
            };
            if self.last.len() < NAMES_MAX {
                self.last.insert(name, activity);
            }
        }
    }

    pub(crate) fn last_activity(&self, name: &str) -> Option<Activity> {
        self.last.get(name).copied()
    }
}

/// Returns the names of the files in a directory that a visible process has open for writing.
pub(crate) fn open_for_writing(env: &Env, directory: &Path) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let Some(directory) = real_path(directory).filter(|_| !env.is_sim()) else { return names };
    let processes = env.files().read_dir("/proc").unwrap_or_default();
    for process in processes.iter().filter(|it| it.name.parse::<u32>().is_ok()) {
        let flags = OFlags::DIRECTORY | OFlags::CLOEXEC;
        let path = format!("/proc/{}/fd", process.name);
        let Ok(links) = rustix::fs::open(path, flags, Mode::empty()) else { continue };
        for link in Dir::read_from(&links).into_iter().flatten().map_while(Result::ok) {
            let link = link.file_name();
            let Ok(target) = rustix::fs::readlinkat(&links, link, Vec::new()) else { continue };
            let target = target.to_string_lossy();
            let Some((_, name)) = target.rsplit_once('/').filter(|(it, _)| *it == directory) else {
                continue;
            };
            // The link's own permissions say how the file was opened.
            let status = rustix::fs::statat(&links, link, AtFlags::SYMLINK_NOFOLLOW);
            if status.is_ok_and(|it| Mode::from_raw_mode(it.st_mode).contains(Mode::WUSR)) {
                names.insert(name.to_owned());
            }
        }
    }
    names
}

/// A directory's path as `/proc` shows it.
fn real_path(directory: &Path) -> Option<String> {
    use std::os::fd::AsRawFd as _;
    let opened = rustix::fs::open(directory, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).ok()?;
    let path = rustix::fs::readlink(format!("/proc/self/fd/{}", opened.as_raw_fd()), Vec::new());
    Some(path.ok()?.to_string_lossy().into_owned())
}
