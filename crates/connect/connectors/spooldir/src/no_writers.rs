//! Other systems than Linux tell nothing about writers, so only a file's size and time count.

use std::collections::BTreeSet;
use std::path::Path;

use env::Env;

use crate::arrivals::Activity;

pub(crate) struct Writers;

impl Writers {
    pub(crate) fn new(_: &Env) -> Self {
        Writers
    }

    pub(crate) fn update(&mut self, _: &Path) {}

    pub(crate) fn last_activity(&self, _: &str) -> Option<Activity> {
        None
    }
}

pub(crate) fn open_for_writing(_: &Env, _: &Path) -> BTreeSet<String> {
    BTreeSet::new()
}
