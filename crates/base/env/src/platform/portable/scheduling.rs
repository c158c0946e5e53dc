//! Does nothing: POSIX's `nice` would lower the priority of the whole process, and only Linux lets a
//! thread choose its time slice.

pub(crate) fn lower_thread_priority() {}

pub(crate) fn shorten_time_slice() {}

pub(crate) fn run_in_background() {}

pub(crate) fn defer_thread() -> bool {
    false
}

pub(crate) fn end_deferral() -> bool {
    false
}
